package kvserver

import (
	"net"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// skewed is a store whose digest a test can falsify.
type skewed struct {
	*kv.Machine
	skew atomic.Uint64
}

func (s *skewed) Digest() uint64 { return s.Machine.Digest() + s.skew.Load() }

// A diverged replica refuses reads and watches at once and says why, while the others stay ready.
func TestDivergedReplicaRefusesClients(t *testing.T) {
	t.Parallel()
	var founders []core.Member
	var listeners []net.Listener
	var webs []*httptest.Server
	for i := range 3 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		web := httptest.NewUnstartedServer(nil)
		listeners, webs = append(listeners, l), append(webs, web)
		founders = append(founders, core.Member{ID: core.ReplicaID(i + 1), Address: l.Addr().String() + " " + web.Listener.Addr().String()})
	}
	var last *skewed
	for i, web := range webs {
		last = &skewed{Machine: kv.New(kv.DefaultLimits())}
		changes := NewChanges(last.Machine)
		s, err := server.Start(server.Config{ID: founders[i].ID, Cluster: 1, Dir: t.TempDir(), Founding: founders,
			Machine: last, Listener: listeners[i], CompareInterval: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		web.Config.Handler = New(s, Options{Changes: changes})
		web.Start()
		defer web.Close()
		defer s.Close()
	}
	await := func(replica int, request, text string) {
		t.Helper()
		for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(20 * time.Millisecond) {
			got := testkit.Ask(t, webs[replica-1].URL, request, nil, "")
			if strings.Contains(got, text) {
				return
			} else if time.Now().After(deadline) {
				t.Fatalf("%s at replica %d: %.300s; want %s", request, replica, got, text)
			}
			testkit.Ask(t, webs[0].URL, "PUT /v1/kv/ship", nil, "Fram")
		}
	}
	await(3, "GET /v1/status", `"verified"`)
	last.skew.Store(1)
	const refusal = `503 {"code":"diverged"`
	await(3, "GET /readyz", refusal)
	for _, request := range []string{"GET /v1/kv/ship", "GET /v1/kv/ship?consistency=stale", "GET /v1/watch?from=1", "GET /v1/backup"} {
		wantPrefix(t, request, testkit.Ask(t, webs[2].URL, request, nil, ""), refusal)
	}
	await(3, "GET /metrics", "seaworthy_diverged 1")
	await(3, "GET /metrics", "seaworthy_unfit 1")
	await(3, "GET /v1/status", `"unfit"`)
	await(1, "GET /metrics", "seaworthy_divergence_alarm 1")
	await(1, "GET /readyz", "200 ok\nalarm")
	await(1, "GET /", "Run kvctl repair 3.")
	wantPrefix(t, "a repair at the wrong replica", testkit.Ask(t, webs[0].URL, "POST /v1/members/3/repair", nil, ""), "409")
}
