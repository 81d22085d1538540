package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica without a leader is ready only if the others may not be started before it is.
func TestReadinessWithoutALeader(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	silent := os.ErrDeadlineExceeded
	for _, c := range []struct {
		name    string
		founded bool
		dials   [2]error // of replicas 2 and 3
		ready   bool
	}{
		{"the first start", false, [2]error{silent, silent}, true},
		{"the others are stopped", true, [2]error{refused, refused}, true},
		{"the others may run", true, [2]error{silent, silent}, false},
		{"one other is stopped", true, [2]error{refused, silent}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := streams.New(streams.Options{Delay: 100 * time.Microsecond})
				var configs []server.Config
				var founding []core.Member
				var hosts []*streams.Host
				for i := range 3 {
					founding = append(founding, core.Member{ID: core.ReplicaID(i + 1), Address: fmt.Sprintf("10.0.0.%d:7000", i+1)})
					hosts = append(hosts, network.NewHost(streams.Site(i), fmt.Sprint("replica", i+1)))
				}
				for i, m := range founding {
					dial := func(ctx context.Context, address string) (net.Conn, error) {
						conn, err := hosts[i].Dial(ctx, address)
						if err != nil {
							return nil, err
						}
						return conn, nil
					}
					configs = append(configs, server.Config{ID: m.ID, Cluster: 1, Dir: t.TempDir(), Founding: founding, Logger: discard,
						Dial: dial, SegmentBytes: 1 << 20, TrustNetwork: true})
				}
				start := func(i int) *server.Server {
					config := configs[i]
					config.Machine = kv.New(kv.DefaultLimits())
					config.Listener = hosts[i].Listen(founding[i].Address)
					s, err := server.Start(config)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = s.Close() })
					return s
				}
				t.Cleanup(func() { time.Sleep(time.Minute) }) // for connections to end

				if c.founded {
					all := []*server.Server{start(0), start(1), start(2)}
					time.Sleep(10 * time.Second)
					for _, s := range all {
						_ = s.Close()
					}
				}
				dial := configs[0].Dial
				healed := make(chan struct{})
				configs[0].Dial = func(ctx context.Context, address string) (net.Conn, error) {
					select {
					case <-healed:
						return dial(ctx, address)
					default:
						return nil, c.dials[slices.IndexFunc(founding[1:], func(m core.Member) bool { return m.Address == address })]
					}
				}

				p := &Process{Replica: start(0)}
				ready := make(chan bool, 1)
				go func() { ready <- p.awaitReady(t.Context(), discard) }()
				time.Sleep(3 * readyTimeout)
				if got := len(ready) > 0; got != c.ready {
					t.Errorf("ready is %v, want %v", got, c.ready)
				}

				close(healed)
				start(1)
				start(2)
				if !<-ready {
					t.Error("the replica is not ready although all run")
				}
			})
		})
	}
}

// systemd must not kill a replica that waits for its peers, as after a power cut.
func TestWaitForReadinessExtendsTheStart(t *testing.T) {
	name := filepath.Join(t.TempDir(), "n")
	systemd, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Skip(err) // the path may be too long
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", name)

	synctest.Test(t, func(t *testing.T) {
		host := streams.New(streams.Options{}).NewHost(0, "replica")
		joiner, err := server.Start(server.Config{ID: 1, Cluster: 1, Dir: t.TempDir(), Machine: kv.New(kv.DefaultLimits()),
			Logger: discard, Listener: host.Listen(peersAt), SegmentBytes: 1 << 20, TrustNetwork: true})
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(extendInterval+time.Second, func() { _ = joiner.Close() })
		if (&Process{Replica: joiner}).awaitReady(t.Context(), discard) {
			t.Error("a replica that has stopped is ready")
		}
		notify("STOPPING=1")
	})

	b := make([]byte, 100)
	n, _, err := systemd.ReadFrom(b)
	if !strings.HasPrefix(string(b[:n]), "EXTEND_TIMEOUT_USEC=") {
		t.Errorf("systemd gets %q, %v", b[:n], err)
	}
}
