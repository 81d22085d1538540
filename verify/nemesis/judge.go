package nemesis

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Judge returns an error if the recorded history is not linearizable. Call it once, after Run has returned.
//
// It checks the history at its linearization points (see linearizability.Checker.Points). Every write has a distinct
// version, which gives the order of the writes. A read is placed after the last write that it must have seen, which is
// the latest of these:
//
//   - the writes at or below the index of the state that answered it;
//   - the writes that were acknowledged, or seen by a completed read, before it began;
//   - the write whose version it returned.
//
// A later placement could not make more histories pass.
func (w *Workload) Judge() error {
	writes := slices.DeleteFunc(slices.Clone(w.answers), func(a answered) bool { return !a.write })
	slices.SortFunc(writes, func(a, b answered) int { return cmp.Compare(a.reply.Version, b.reply.Version) })
	if err := w.renumber(writes); err != nil {
		return err
	}
	for i := range writes {
		w.History.Wrote(writes[i].id, writes[i].reply.Version)
	}
	// The writes whose log index is known, in index order.
	known := slices.DeleteFunc(slices.Clone(writes), func(a answered) bool { return a.reply.Repeatedly })
	slices.SortFunc(known, func(a, b answered) int { return cmp.Compare(a.reply.Index, b.reply.Index) })
	seen := make([]uint64, len(w.answers)+1) // seen[i] is the highest version that the first i answers prove
	for i := range w.answers {
		a := &w.answers[i]
		if a.write {
			seen[i+1] = max(seen[i], a.reply.Version)
			continue
		}
		at := max(a.reply.Version, seen[a.called])
		n, _ := slices.BinarySearchFunc(known, a.reply.Index+1, func(k answered, index uint64) int { return cmp.Compare(k.reply.Index, index) })
		if n > 0 {
			at = max(at, known[n-1].reply.Version)
		}
		w.History.Read(a.id, at)
		seen[i+1] = max(seen[i], at)
	}
	r, err := linearizability.NewChecker(linearizability.KV{}).Points(&w.History)
	if err == nil && r.Verdict != linearizability.Ok {
		err = errors.New("the history is not linearizable: " + r.Violation.Text)
	}
	return err
}

// renumber makes the versions consecutive, as the model expects. The Redis clients write other keys, and use up
// versions that they never see. writes must be sorted by version.
func (w *Workload) renumber(writes []answered) error {
	numbers := make(map[uint64]uint64, len(writes))
	for i := range writes {
		a := &writes[i]
		if _, twice := numbers[a.reply.Version]; twice || a.reply.Status != kv.StatusOK {
			return errors.New("two writes have the same version, or one has none: something was lost")
		}
		numbers[a.reply.Version] = uint64(i + 1)
	}
	for _, all := range [][]answered{writes, w.answers} {
		for i := range all {
			a := &all[i]
			if a.reply.Version == 0 {
				continue
			}
			n, known := numbers[a.reply.Version]
			if !known {
				return fmt.Errorf("%s has a version that no write has returned: something was applied twice", a.key)
			}
			a.reply.Version = n
			w.History.Op(a.id).Output = kv.AppendReply(nil, &a.reply.Reply)
		}
	}
	return nil
}
