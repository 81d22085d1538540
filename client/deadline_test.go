package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// answer serves any request of these tests.
func answer(w http.ResponseWriter, q *http.Request) {
	if q.URL.Path == "/v1/watch" {
		_, _ = io.WriteString(w, "id: 2\ndata: [{\"index\":2,\"key\":\"k\",\"version\":1}]\n\n")
	} else if q.URL.Path == "/v1/backup" {
		_, _ = io.WriteString(w, backupOf(q.Host))
	} else {
		reply(w, kv.Reply{Status: kv.StatusOK, Session: 7})
	}
}

// A replica that has been answering hangs, and the deadline is shorter than the timeout of an attempt.
func TestCallsWithADeadlineSurviveAHungReplica(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Client) error{
		"Get": func(ctx context.Context, c *Client) error { _, _, err := c.Get(ctx, "k"); return err },
		"Put": func(ctx context.Context, c *Client) error { _, err := c.Put(ctx, "k", nil); return err },
		"POST": func(ctx context.Context, c *Client) error {
			_, err := c.Call(ctx, http.MethodPost, "/v1/members", nil)
			return err
		},
		"the waiting query of a service": func(ctx context.Context, c *Client) error {
			_, err := c.cluster.Poll(ctx, nil, 5*time.Second, "/v1/call/q", url.Values{}, nil)
			return err
		},
		"Backup": func(ctx context.Context, c *Client) error { _, err := c.Backup(ctx, io.Discard); return err },
		"Watch": func(ctx context.Context, c *Client) error {
			for _, err := range c.watch(ctx, WatchOptions{}, true) {
				return err
			}
			return nil
		},
	} {
		var hung atomic.Bool
		inMemory(t, func(w http.ResponseWriter, q *http.Request, hang func()) {
			_, _ = io.ReadAll(q.Body)
			if q.Host != "a:1" || !hung.Load() {
				answer(w, q)
				return
			}
			if q.URL.Path == "/v1/watch" {
				_, _ = io.WriteString(w, "id: 1\nevent: progress\ndata: []\n\n")
				_ = http.NewResponseController(w).Flush()
			}
			hang()
		}, func(t *testing.T, c *Client) {
			_, _, _ = c.Get(t.Context(), "k")
			hung.Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			if err := call(ctx, c); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

// Turning to the next replica does not give up a slow one, and does not hide that both may have applied a write.
func TestSlowAttemptStaysOpen(t *testing.T) {
	for _, refuse := range []bool{false, true} {
		inMemory(t, func(w http.ResponseWriter, q *http.Request, _ func()) {
			_, _ = io.ReadAll(q.Body)
			if refuse && q.Host == "b:1" {
				http.Error(w, `{"code":"bad_request","applied":"no"}`, http.StatusBadRequest)
				return
			}
			time.Sleep(400 * time.Millisecond)
			answer(w, q)
		}, func(t *testing.T, c *Client) {
			defer time.Sleep(time.Second) // for the handlers
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			defer cancel()
			r, err := c.Do(ctx, &kv.Command{Op: kv.OpPut, Session: 7, Serial: 1})
			if !r.Repeatedly || refuse != errors.Is(err, ErrUnknown) || refuse != (err != nil) {
				t.Errorf("the second replica refuses: %t; repeated: %t; %v", refuse, r.Repeatedly, err)
			}
		})
	}
}
