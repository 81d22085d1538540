package compat

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// The hosts were killed, and the last writes of each group are only in their journals.
func TestHosts(t *testing.T) {
	forEachRelease(t, "hosts", func(t *testing.T, f fixture) {
		want := decode[struct {
			Addresses []string
			Sums      map[string]int
		}](t, f, "hosts.json")[0]
		hosts := startHosts(t, f, want.Addresses)

		for name, sum := range want.Sums {
			for _, h := range []*multiraft.Host{hosts[0], hosts[2]} {
				var s *server.Server
				retry(t, func(context.Context) (err error) {
					s, err = h.Group(name)
					return err
				})
				if got := scan(t, s).Items; len(got) != 1 || string(got[0].Value) != fmt.Sprint(sum) {
					t.Errorf("group %s has %+v, want the sum %d", name, got, sum)
				}
			}
		}
		if _, err := hosts[1].Group("moved"); err == nil {
			t.Error("a group runs on the host from which it was moved")
		}

		ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
		defer cancel()
		for name, wantErr := range map[string]error{"logged": nil, "new": nil, "removed": multiraft.ErrRemoved} {
			if err := hosts[0].Create(ctx, name, want.Addresses...); !errors.Is(err, wantErr) {
				t.Errorf("creating the group %s: %v, want %v", name, err, wantErr)
			}
		}
	})
}

func startHosts(t *testing.T, f fixture, addresses []string) (hosts []*multiraft.Host) {
	listeners := listenFor(t, addresses)
	for i, address := range addresses {
		h, err := multiraft.Start(multiraft.Config{
			Cluster: 0x5ea, Dir: f.extract(t, fmt.Sprint("host-", i)),
			Address: address, Listener: listeners[address], Dial: listeners.dial,
			Configure: func(_ string, c *server.Config) error {
				c.Machine = kv.New(kv.DefaultLimits())
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := h.Close(); err != nil {
				t.Error(err)
			}
		})
		hosts = append(hosts, h)
	}
	return hosts
}
