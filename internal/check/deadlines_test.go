package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// oversleeper is a follower that reports a deadline after its election timeout.
type oversleeper struct{ raft *core.Raft }

func (s oversleeper) NextDeadline() uint32       { return 100 }
func (s oversleeper) Halted() *replica.HaltError { return nil }
func (s oversleeper) Core() *core.Raft           { return s.raft }

var brokenDeadlines = []breakage{
	{
		name: "a follower sleeps through its election timeout", property: PropertyDeadline, replica: 1,
		values: []string{"in 100 ticks", "within 29", "pre-candidate"},
		breaks: func(w *fakeWorld) {
			config := core.Config{ID: 2, Cluster: 1, Boot: 1, ElectionTicks: 10, HeartbeatTicks: 2, Limits: core.DefaultLimits()}
			members := core.Configuration{Voters: []core.ReplicaID{1, 2, 3}}
			raft, err := core.New(config, core.State{Snapshot: core.Snapshot{Configuration: members}})
			if err != nil {
				w.t.Fatal(err)
			}

			w.c.OnWake(1, oversleeper{raft}, 5)
			w.silent()
			w.c.OnWake(1, oversleeper{raft}, 30)
		},
	},
}
