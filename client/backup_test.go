package client

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
)

const backupHead = `{"seaworthy_backup":2,"size":3}` + "\n"

// backupOf returns a backup whose state is the address of a replica of inMemory.
func backupOf(address string) string { return backupHead + address }

// A proxy ends each of these responses cleanly.
func TestBackupFailsUnlessItIsComplete(t *testing.T) {
	whole := backupOf("a:1")
	for _, sent := range []string{whole, whole[:len(whole)-1], backupHead, whole[:9], "", whole + "x", "<html>\n"} {
		inMemory(t, func(w http.ResponseWriter, _ *http.Request, _ func()) {
			_, _ = io.WriteString(w, sent)
		}, func(t *testing.T, c *Client) {
			if _, err := c.Backup(t.Context(), io.Discard); (err == nil) != (sent == whole) {
				t.Errorf("%q: %v", sent, err)
			}
		})
	}
}

func TestBackupPrefersAFitReplica(t *testing.T) {
	for want, unfit := range map[string][]string{"b:1": {"a:1"}, "a:1": {"a:1", "b:1"}} {
		inMemory(t, func(w http.ResponseWriter, q *http.Request, _ func()) {
			if q.URL.RequestURI() == "/readyz" && slices.Contains(unfit, q.Host) {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, backupOf(q.Host))
		}, func(t *testing.T, c *Client) {
			var got strings.Builder
			if _, err := c.Backup(t.Context(), &got); err != nil || got.String() != backupOf(want) {
				t.Errorf("with %v unfit: %q, %v", unfit, got.String(), err)
			}
		})
	}
}
