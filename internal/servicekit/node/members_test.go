package node

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica that cannot reach a leader may have an outdated list of members, so it must not refuse an address permanently.
func TestAddressConflictNeedsCurrentMembers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	founders := []core.Member{{ID: 1, Address: "one:1 one:2"}, {ID: 2, Address: "two:1 two:2"}}
	s, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Founding: founders, Listener: l,
		Machine: kv.New(kv.DefaultLimits()),
		Dial:    func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Status(t.Context()); err != nil {
		t.Fatal(err)
	}
	v := New(s, Options{})
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	_, err = v.AddMember(ctx, Caller{}, Member{ID: 3, Address: "two:1", Client: "two:2"})
	if status, _ := StatusOf(ErrorOf(err)); status < 500 {
		t.Errorf("an address that may be free by now: status %d, %v", status, err)
	}
	_, err = v.AddMember(t.Context(), Caller{}, Member{ID: 3, Address: "three", Client: "three:2"})
	if ErrorOf(err).Code != "bad_request" {
		t.Errorf("an address without a port: %v", err)
	}
}
