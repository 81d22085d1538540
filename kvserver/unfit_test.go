package kvserver

import (
	"errors"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

func TestReplicaThatRefusesWritesIsNotReady(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a directory that is in use cannot be removed")
	}
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	snapshots := filepath.Join(t.TempDir(), "snapshots")
	s, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), SnapshotDir: snapshots, LogMemoryBytes: 1 << 20,
		Founding: []core.Member{{ID: 1, Address: l.Addr().String()}}, Machine: kv.New(kv.DefaultLimits()), Listener: l})
	if err := errors.Join(err, os.RemoveAll(snapshots)); err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	web := httptest.NewServer(New(s, Options{}))
	defer web.Close()

	const reason = "cannot save a snapshot"
	for deadline := time.Now().Add(2 * time.Minute); !strings.Contains(s.Unfit(), reason) && time.Now().Before(deadline); {
		testkit.Ask(t, web.URL, "PUT /v1/kv/ship", nil, strings.Repeat("x", 200_000))
	}
	for request, text := range map[string]string{
		"GET /readyz":                 reason,
		"GET /readyz?exclude=fitness": "200 ok",
		"GET /v1/status":              reason,
		"GET /":                       reason,
		"GET /metrics":                "seaworthy_unfit 1",
	} {
		if got := testkit.Ask(t, web.URL, request, nil, ""); !strings.Contains(got, text) {
			t.Errorf("%s: %.300s; want %s", request, got, text)
		}
	}
}
