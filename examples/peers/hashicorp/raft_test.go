package hashicorp

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	bolt "github.com/hashicorp/raft-boltdb/v2"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

type fsm struct {
	raft.MockFSM
	w       *progsim.World
	applied map[int]string // the commands in order, shared by all machines
}

func (f *fsm) Apply(l *raft.Log) any {
	n := f.MockFSM.Apply(l).(int) // counts the commands; unlike the index, it also reveals an extra or missing one
	if other, ok := f.applied[n]; ok && other != string(l.Data) {
		f.w.Failf("Agreement", "command %d is %q at index %d here, and %q elsewhere", n, l.Data, l.Index, other)
	}
	f.applied[n] = string(l.Data)
	return nil
}

func TestRaft(t *testing.T) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		w.AllowExits() // at a disk error, the library panics on purpose, and so does this test
		members := []raft.Server{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
		applied := map[int]string{}
		for i, self := range members {
			w.Machine(string(self.ID), func(dir string) error {
				config, next := raft.DefaultConfig(), members[(i+1)%len(members)]
				config.LocalID = self.ID
				store, snapshots := must(bolt.NewBoltStore(dir+"/raft.db")), must(raft.NewFileSnapshotStore(dir, 1, nil))
				tcp := must(raft.NewTCPTransport(string(self.Address), nil, 3, 10*time.Second, nil))
				r := must(raft.NewRaft(config, &fsm{w: w, applied: applied}, store, store, snapshots, tcp))
				r.BootstrapCluster(raft.Configuration{Servers: members}) // has no effect after the first boot
				write := func(context.Context) error { return r.Apply([]byte(time.Now().String()), time.Second).Error() }
				w.Repeat(50*time.Millisecond, write)
				w.Repeat(time.Second, func(context.Context) error { return r.LeadershipTransferToServer(next.ID, next.Address).Error() })
				w.Eventually("a leader accepts writes", func(ctx context.Context) error {
					if _, leader := r.LeaderWithID(); leader != "" && leader != self.ID {
						return nil
					}
					return write(ctx)
				})
				return nil
			})
		}
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
