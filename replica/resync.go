package replica

import "github.com/seaworthy-raft/seaworthy/core"

// Scrubber is a StateMachine that can verify its state against its digest. A digest that is updated with each command
// describes what the state should be, and so misses corrupt memory. A host that compares the states of replicas calls
// Scrub in the background, and treats an error as a divergence.
type Scrubber interface {
	StateMachine

	// Scrub verifies a part of the state, beginning at from, and returns where to continue. from is nil at the start of
	// a pass, and next is empty at its end. Commands are applied between the calls. Scrub must not change the state, and
	// should return within a millisecond.
	Scrub(from []byte) (next []byte, err error)
}

// Resync makes this leader work towards sending a snapshot to a follower whose state is wrong. The follower's host must
// drop all messages that carry entries until it is given a TaskRestore, and this replica's host must call Resync
// periodically until then. The other voters must form a quorum. On a replica that does not lead, Resync does nothing.
func (r *Replica) Resync(follower core.ReplicaID) {
	r.in = core.Input{Kind: core.InputResync, Target: follower}
	_ = r.step()
	due, match := false, core.Index(0)
	r.core.Peers(func(p *core.Progress) {
		if p.ID == follower {
			due, match = r.snapshots.latest <= p.Match && p.Match < r.handed, p.Match
		}
	})
	if due {
		r.RequestSnapshot(SnapshotRequest{Index: match + 1, Data: true})
	}
}
