package replica

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// EntryApplier is a StateMachine that applies entries in batches, or needs their terms or the membership changes among
// them. Hosts call ApplyEntries instead of Apply.
type EntryApplier interface {
	StateMachine

	// ApplyEntries applies consecutive committed entries of every kind, and returns one reply for each. The reply to an
	// entry that is not a command is ignored. confchange.Decode reads the data of a configuration entry; the founding
	// configuration is not an entry.
	//
	// Replicas divide the log into batches differently, so states and replies must not depend on where a batch ends.
	// ApplyEntries must not modify or retain entries, but may retain their Data. That shares its memory with other
	// entries, as a command does in Apply. ApplyEntries may reuse the replies' memory in its next call.
	//
	// The simulator expects Digest to change only with commands. simtest.Machine has no such limit.
	ApplyEntries(entries []core.Entry) (replies [][]byte)
}

// ErrSnapshotDeclined may be returned, or wrapped, by a snapshot's WriteTo to say that this snapshot cannot be made
// although the state is intact. The replica tries again later, even if the state machine is Fallible.
var ErrSnapshotDeclined = errors.New("replica: the state machine declined to make a snapshot")

// applyEntries runs a TaskApply on an EntryApplier.
func (t *Task) applyEntries(sm EntryApplier) error {
	entries := t.Entries[t.skipped:]
	replies := sm.ApplyEntries(entries)
	if err := Failure(sm); err != nil {
		return err
	}
	if len(replies) != len(entries) {
		return fmt.Errorf("replica: ApplyEntries of %T returned %d replies for %d entries", sm, len(replies), len(entries))
	}
	for i := range t.waiters {
		w := &t.waiters[i]
		if t.Entries[w.entry].Kind == core.EntryCommand {
			t.replies = append(t.replies, replies[w.entry-t.skipped]...)
		}
		w.end = len(t.replies)
	}
	return nil
}
