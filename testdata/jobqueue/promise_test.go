package jobqueue

import (
	"context"
	"testing"
)

// The simulator has not found VolatilePromise, so this test shows that it loses an acknowledged job.
func TestVolatilePromiseLosesAJob(t *testing.T) {
	for _, bug := range []Bug{"", VolatilePromise} {
		dir := t.TempDir()
		boot := func() *broker {
			st, err := openStore(dir, bug)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { st.log.Close() })
			return &broker{Config: Config{Bug: bug}, ctx: context.Background(), store: st}
		}

		// The voter elects the primary of epoch 2, restarts, and hears from the primary of epoch 1 first.
		elected := boot().handlePeer(message{Op: "promise", Epoch: 2}).State
		voter := boot()
		old := &change{Pos: position{1, 1}, Job: &Job{ID: 1}}
		acknowledged := voter.follow(message{Epoch: 1, Change: old}) == ""
		elected.Pos = position{2, 1}
		voter.follow(message{Epoch: 2, State: elected})

		if lost := acknowledged && len(voter.store.State.Jobs) == 0; lost != (bug != "") {
			t.Errorf("with the bug %q, lost is %v", bug, lost)
		}
	}
}
