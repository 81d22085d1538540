package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

func TestDashNamesNoFile(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"dev --dir", "recover --dir", "recover --snapshot-dir", "refetch --dir", "refetch --snapshot-dir",
		"restore monday --cluster c --member 1=127.0.0.1:1,127.0.0.1:2 --dir", "start --dir", "start --snapshot-dir",
		"start --config", "start --member-file", "start --record", "start --tls-cert", "start --tls-key", "start --tls-ca",
		"start --token-file", "start --admin-token-file",
	} {
		args := strings.Fields(line)
		var out strings.Builder
		code := run(t.Context(), append(args, "-"), io.Discard, &out)
		if code != exitUsage || !strings.Contains(out.String(), args[len(args)-1]+" cannot be standard input") {
			t.Errorf("%s -: exit code %d, with %q", line, code, &out)
		}
	}
}

func TestRestoreFromStandardInput(t *testing.T) {
	servers := servertest.Start(t, kv.New(kv.DefaultLimits()))
	testleader.Hold(t, servers)
	var backup strings.Builder
	if _, err := servers[0].Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	defer func(stdin *os.File) { os.Stdin = stdin }(os.Stdin)

	dir := filepath.Join(t.TempDir(), "data")
	for _, missing := range []int{1, 0} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		go func() {
			defer w.Close()
			_, _ = w.WriteString(backup.String()[:backup.Len()-missing]) // restore reports a failure
		}()
		os.Stdin = r

		var out strings.Builder
		code := run(t.Context(), []string{"restore", "-", "--dir", dir, "--cluster", "c", "--member", "1=" + addresses(t)}, &out, &out)
		if (code == 0) != (missing == 0) {
			t.Errorf("with %d bytes missing: exit code %d, with %q", missing, code, &out)
		}
	}
}
