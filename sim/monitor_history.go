package sim

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A ledger maps every entry that was ever proposed, by EntryID, to its operation. Entries of different terms may have
// the same index; at most one of them is applied.
type ledger struct {
	heads   []int32 // by index: 1 + the position in entries of the latest proposal there
	entries []proposed
	applied core.Index // the highest index that any replica has applied
}

type proposed struct {
	id     core.EntryID
	op     linearizability.OpID
	before int32 // 1 + the position of the previous proposal at the same index
	// logTimeBound is the result of clusterMonitor.logTimeBound at the time of the proposal.
	logTimeBound uint64
}

// grow reserves memory for n proposals.
func (l *ledger) grow(n int) {
	l.heads, l.entries = make([]int32, 0, n), make([]proposed, 0, n)
}

func (l *ledger) add(id core.EntryID, op linearizability.OpID, allowed uint64) {
	for len(l.heads) <= int(id.Index) {
		l.heads = append(l.heads, 0)
	}
	l.entries = append(l.entries, proposed{id, op, l.heads[id.Index], allowed})
	l.heads[id.Index] = int32(len(l.entries))
}

// find returns the proposal that became this entry, or nil.
func (l *ledger) find(id core.EntryID) *proposed {
	if int(id.Index) >= len(l.heads) {
		return nil
	}
	for at := l.heads[id.Index]; at != 0; at = l.entries[at-1].before {
		if l.entries[at-1].id == id {
			return &l.entries[at-1]
		}
	}
	return nil
}

// attempts lists the entries that an operation became: one for each time that a leader accepted it.
func (l *ledger) attempts(op linearizability.OpID) string {
	var ids []string
	for i := range l.entries {
		if e := &l.entries[i]; e.op == op {
			ids = append(ids, e.id.String())
		}
	}
	return strings.Join(ids, ", ")
}

// noteApplied records where an operation took effect, when the first replica applies its entry.
func (cm *clusterMonitor) noteApplied(h *host, e *core.Entry, time uint64) {
	if e.Index <= cm.ledger.applied {
		return
	}
	cm.ledger.applied = e.Index
	if m, ok := cm.model.(linearizability.Timed); ok && m.Passes(e.Data) {
		cm.history.Passed(uint64(e.Index), time)
	}
	p := cm.ledger.find(e.EntryID)
	own := p == nil && cm.ownCommands[string(e.Data)]
	cm.inspector.AppliedFirst(h.machine.machine, own)
	if own {
		cm.checkLogTime(h, e, 0)
		return
	}
	if p == nil {
		cm.failAt(Safety, h.index, propertyRequested, fmt.Sprintf(
			"entry %v, %s, was applied, but no client asked for it", e.EntryID, cm.describe(e.Data, nil)))
		return
	}
	cm.checkLogTime(h, e, p.logTimeBound)
	op := p.op
	c := appliedCommand{index: e.Index, time: time, op: op}
	if cm.revisions != nil {
		c.revision = cm.revisions.Revision(h.machine.machine)
	}
	cm.applied = append(cm.applied, c)
	if cm.sessions != nil && cm.sessions.Repeated(h.machine.machine) {
		cm.excuse(exempt.RepeatedCommand) // it has no effect, so it has no place in the history
		cm.repeats++
		return
	}
	cm.history.Wrote(op, uint64(e.Index))
	if again := cm.history.Op(op).Again; again != 0 {
		cm.failAt(Safety, h.index, propertyAppliedOnce, cm.twiceText(op, again))
	}
}

// checkHistory checks that the clients' history is linearizable. The log positions of the operations prove that in
// linear time. For a small history, a search that ignores the positions must agree; if that search takes too long, the
// proof stands alone.
func (cm *clusterMonitor) checkHistory() {
	judge := linearizability.NewChecker(cm.model)
	r, err := judge.Points(&cm.history)
	if err == nil && r.Verdict == linearizability.Ok && cm.scenario.Small {
		var whole linearizability.Result
		if whole, err = judge.Whole(&cm.history,
			cmp.Or(cm.options.searchSteps, linearizability.WholeStepsMax)); whole.Verdict == linearizability.Illegal {
			r = whole
		}
		cm.result.SearchCut = err == nil && whole.Verdict == linearizability.Unknown
	}
	switch {
	case err != nil:
		cm.fail(Panic, propertyModel, err.Error())
	case r.Verdict == linearizability.Illegal:
		cm.fail(Linearizability, PropertyLinearizability, r.Violation.Text+cm.originText(&r.Violation))
		cm.failure.From, cm.failure.To = cm.timeSpan(&r.Violation)
	case r.Verdict != linearizability.Ok:
		cm.fail(Unknown, PropertyLinearizability, fmt.Sprintf("no verdict after %d steps of the model", r.Steps))
	}

}

// timeSpan returns the time from the first call to the last return of the operations in a violation, or the whole run
// if the violation names none.
func (cm *clusterMonitor) timeSpan(v *linearizability.Violation) (from, to uint64) {
	from, to = never, 0
	for _, id := range [...]linearizability.OpID{v.First, v.Second} {
		if id >= 0 {
			op := cm.history.Op(id)
			from, to = min(from, op.Call.Nanos), max(to, op.Call.Nanos, op.Return.Nanos)
		}
	}
	if from > to {
		return 0, cm.now
	}
	return from, to
}
