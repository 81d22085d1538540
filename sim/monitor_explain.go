package sim

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
)

// This file explains failures. The first questions about a wrong answer are which replica gave it and from which state,
// and the clients' history does not say.

// returned records where the answer to an operation came from.
func (cm *clusterMonitor) returned(op linearizability.OpID, o origin) {
	for len(cm.origins) <= int(op) {
		cm.origins = append(cm.origins, origin{})
	}
	cm.origins[op] = o
}

// originText says where the answer in a violation came from. It is empty if there was no answer.
func (cm *clusterMonitor) originText(v *linearizability.Violation) string {
	id := v.First
	if v.Kind == linearizability.ViolationOrder {
		id = v.Second // the first answer is correct, and the second does not reflect it
	}
	if id < 0 || int(id) >= len(cm.origins) {
		return ""
	}
	op := cm.history.Op(id)
	if op.Outcome != linearizability.OutcomeKnown {
		return ""
	}
	o := cm.origins[id]
	text := fmt.Sprintf("\nreplica %d answered", o.host+1)
	if entries := cm.ledger.attempts(id); strings.Contains(entries, ",") {
		text += fmt.Sprintf(" with the reply of entry %d; the command was sent more than once, and became entries %s",
			o.index, entries)
	}
	text += ". " + cm.beginningText(o.restored)
	if v.Until > 0 && o.restored > 0 && uint64(cm.restored[o.restored-1].snapshot.Index) >= v.Until {
		text += fmt.Sprintf(
			", which covers entry %d. So the snapshot leaves something out, or Restore keeps something of the previous state",
			v.Until)
	}
	if cm.repeats > 0 && cm.revisions == nil {
		text += fmt.Sprintf("\n%d of the applied commands were repeats. To find out whether a repeat had an effect, "+
			"a workload can implement sim.Revisions", cm.repeats)
	}
	return text
}

// beginningText says whether a state machine started empty or from a snapshot. position is tracedMachine.restored.
func (cm *clusterMonitor) beginningText(position int32) string {
	if position == 0 {
		return "Its state machine had applied all entries itself, from the first one on"
	}
	r := &cm.restored[position-1]
	return fmt.Sprintf("Its state machine was restored from the snapshot of entry %v at %d.%09d s",
		r.snapshot, r.at/1e9, r.at%1e9)
}

// An appliedCommand is recorded when the first state machine applies a command.
type appliedCommand struct {
	index core.Index
	time  uint64
	op    linearizability.OpID
	// revision is the state machine's revision after the command, if the workload implements Revisions.
	revision uint64
}

// betweenMax bounds the commands that twiceText lists.
const betweenMax = 5

// twiceText describes a command that took effect twice, the second time in the entry at index again, which is the last
// one applied. It says what the command changed each time, and which commands of the same client were applied in
// between.
func (cm *clusterMonitor) twiceText(op linearizability.OpID, again uint64) string {
	o := cm.history.Op(op)
	text := fmt.Sprintf("operation %d of c%d, %s, was sent more than once, and became entries %s. "+
		"The state machine did not recognise entry %d as a repeat of entry %d: Repeated returned false",
		op, o.Client, cm.describe(o.Input, nil), cm.ledger.attempts(op), again, o.Point.Index)
	changed := func(i int) string {
		before := uint64(0)
		if i > 0 {
			before = cm.applied[i-1].revision
		}
		if c := &cm.applied[i]; c.revision != before {
			return fmt.Sprintf("took effect (revision %d, then %d)", before, c.revision)
		}
		return fmt.Sprintf("changed nothing (revision %d)", before)
	}
	last := len(cm.applied) - 1
	first := last
	for first > 0 && uint64(cm.applied[first].index) > o.Point.Index {
		first--
	}
	if cm.revisions != nil {
		text += fmt.Sprintf("\nthe first time it %s, the second time it %s", changed(first), changed(last))
	}
	between, n := "", 0
	for _, c := range cm.applied[first+1 : last] {
		if p := cm.history.Op(c.op); p.Client == o.Client {
			n++
			if n <= betweenMax {
				between += fmt.Sprintf("\n  entry %d: %s", c.index, cm.describe(p.Input, nil))
			}
		}
	}
	if n == 0 {
		return text + "\nnothing else of this client was applied in between"
	}
	return text + fmt.Sprintf("\n%d other commands of this client were applied in between:%s", n, between)
}

// differenceText shows how the state machine of h, which has applied all entries up to index, differs from a new one
// that is given the same commands. It is empty if the two print alike or cannot be printed.
func (cm *clusterMonitor) differenceText(h *host, index core.Index) (text string) {
	defer func() {
		if recover() != nil {
			text = ""
		}
	}()
	here, anew, again := show.State(h.machine.machine), cm.appliedAnew(index), cm.appliedAnew(index)
	switch {
	case anew != again:
		a, b := show.Difference(anew, again)
		return fmt.Sprintf(
			"\ntwo new state machines, given the same commands, differ:\n  one has:        %s\n  the other has:  %s",
			a, b)
	case here != anew:
		a, b := show.Difference(here, anew)
		return fmt.Sprintf(
			"\nits state machine has:                    %s\na new one, given the same commands, has:  %s", a, b)
	}
	return ""
}

// appliedAnew applies all commands up to index to a new state machine, and prints it.
func (cm *clusterMonitor) appliedAnew(index core.Index) string {
	m := cm.workload.Machine()
	for _, c := range cm.applied {
		if c.index > index {
			break
		}
		m.Apply(uint64(c.index), c.time, cm.history.Op(c.op).Input, nil)
	}
	return show.State(m)
}
