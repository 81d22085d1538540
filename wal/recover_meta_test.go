package wal

import (
	"errors"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Whichever file is newer, recovery must not continue with another replica's vote, or overwrite the only copy of its own.
func TestVoteFileOfAnotherDirectoryIsRefused(t *testing.T) {
	voted := func(life Life, vote core.ReplicaID, starts int) *workload {
		w := newWorkload()
		w.options.Life = life
		for range starts {
			w.open(t)
			all(t, w.log.Close)
		}
		w.open(t)
		all(t, func() error {
			return w.write(replica.Write{HardStateSet: true, HardState: core.HardState{Term: 1, Vote: vote}})
		}, w.grow(10), w.sync, w.log.Close)
		return w
	}

	for _, name := range metaNames {
		for _, otherStarts := range []int{0, 2, 5} {
			w := voted(Life{1}, 1, 2)
			foreign, _ := voted(Life{2}, 2, otherStarts).files.Read(name)
			w.files.Put(name, foreign)
			before := hashOf(w.files)

			err := w.begin()
			if !errors.Is(err, replica.ErrCorrupt) || !strings.Contains(err.Error(), "another directory") {
				t.Fatalf("%s after %d starts: the error is %v", name, otherStarts, err)
			}
			if hashOf(w.files) != before {
				t.Errorf("%s after %d starts: the refusal has changed the directory", name, otherStarts)
			}

			// The error's advice ends the refusal.
			must(nil, w.files.Remove(name))
			if state := w.open(t).State; state.HardState.Vote != 1 || len(state.Entries) != 1 {
				t.Errorf("without %s, the log has %+v and %d entries", name, state.HardState, len(state.Entries))
			}
		}
	}
}
