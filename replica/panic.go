package replica

import "github.com/seaworthy-raft/seaworthy/core"

// Applying returns the entries that a TaskApply has passed to sm most recently: one entry, or the whole batch if sm is
// an EntryApplier. A host can call it from a deferred function, to name the cause of a panic.
func (t *Task) Applying(sm StateMachine) []core.Entry {
	if _, batches := sm.(EntryApplier); batches || t.Kind != TaskApply {
		return t.Entries
	}
	return t.Entries[t.applying : t.applying+1]
}
