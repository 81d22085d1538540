package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kvserver"
)

func TestCheckBackup(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	file := filepath.Join(t.TempDir(), "monday")
	c.ok("put ship Fram", anything)
	c.want("", 0, anything, "backup", file)
	if err := c.servers[0].Close(); err != nil {
		t.Fatal(err)
	}
	c.want("", 0, `.*monday is intact: cluster `+kvserver.ClusterText(1)+` up to entry \d+, \d+ bytes of state\n`, "check-backup", file)
	backup, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c.want(string(backup), 0, `{"file":"-","cluster":"\w+","index":\d+,"state_bytes":\d+}\n`, "check-backup", "-", "--json")
	c.want(string(backup[:len(backup)-1]), exitFailed, `kvctl: -: .*damaged, or not complete\n`, "check-backup", "-")
	c.want("text\n", exitFailed, `kvctl: -: .*not a backup file.*\n`, "check-backup", "-")
	c.want("", exitFailed, `kvctl: .*\n`, "check-backup", file+".absent")
}

func TestBackupToStandardOutput(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.ok("put ship Fram", anything)
	var backup string
	for flag, summary := range map[string]string{"--json=false": "bytes written to standard output", "--json": `"file":"-"`} {
		var stdout, stderr strings.Builder
		code := run(t.Context(), slices.Concat(c.flags, []string{"backup", "-", flag}), nil, &stdout, &stderr)
		if code != 0 || !strings.Contains(stderr.String(), summary) {
			t.Fatalf("%s: exit code %d, with %q", flag, code, &stderr)
		}
		backup = stdout.String()
		c.want(backup, 0, `- is intact.*\n`, "check-backup", "-")
	}

	cut := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, backup[:len(backup)-1]) // the client reports a failure
	}))
	defer cut.Close()
	c.want("", exitFailed, anything+`the backup is incomplete.* bytes instead of .*\n`, "backup", "-", "--at", cut.Listener.Addr().String())

	for _, flag := range []string{"--token-file", "--tls-ca"} {
		c.want("", exitUsage, "kvctl: "+flag+" cannot be standard input"+anything, "status", flag, "-")
	}
}

func TestFileNamesCannotControlTheTerminal(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("file names cannot have control characters")
	}
	t.Parallel()
	c := startCluster(t, 1)
	file := filepath.Join(t.TempDir(), "a\x1b[8m")
	c.want("", 0, `\d+ bytes in ".*a\\x1b\[8m"\n`, "backup", file)
	c.want("", 0, `".*a\\x1b\[8m" is intact.*\n`, "check-backup", file)
	c.want("", exitUsage, `kvctl: .*a\x{fffd}\[8m already exists\n.*\n`, "backup", file)
}
