package hosttest

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// machine follows the state machine of one process.
type machine struct {
	// due is the work that the core has delivered and the host has not done yet, in order.
	due []work
	// delivered is the index up to which the state is current once that work is done.
	delivered core.Index
	// ahead is the last entry of a persistent state that was ahead of the log at the start, or zero. The host may keep
	// such a state instead of rolling it back, and then skips all work up to there.
	ahead core.Index

	// ran is set once the host has run a task whose report the core gets. ticks counts the inputs of ticks since then.
	ran   bool
	ticks uint32
}

// work is a command to apply, or a snapshot to restore.
type work struct {
	index   core.Index
	restore bool
	after   core.Index // the state is current up to here while this work is the next
}

func (w work) String() string {
	if w.restore {
		return fmt.Sprintf("the restore of snapshot %d", w.index)
	}
	return fmt.Sprintf("command %d", w.index)
}

// state is the first digest that a host has given for the state after a command.
type state struct {
	digest  uint64
	replica core.ReplicaID
	boot    core.Boot
	after   work
}

func (p *Process) startMachine(applied core.EntryID) {
	p.note(topicMachine, "starts with State.Applied %v", applied)
	p.machine.delivered = applied.Index

	e, known := p.cluster.committed[applied.Index]
	if known && e.EntryID != applied {
		p.fail(sameState, "it starts with State.Applied %v, but the committed entry is %v", applied, e.EntryID)
	}
	if applied.Index > p.raft.Status().Applied {
		p.machine.ahead = applied.Index
	}
}

// Applied announces that the state machine has applied the command at index. Call it after each EntryCommand, and for no
// other entry, before a read or a report can depend on the command. A host that calls it must also call Restored.
//
// digest returns a hash of the whole state, which only commands may change. If digest is nil, this state is not
// compared, so a host that applies batches can pass it only with the last command of each.
func (p *Process) Applied(index core.Index, digest func() uint64) {
	if p != nil {
		p.did(work{index: index}, digest)
	}
}

// Restored announces that the state machine has loaded Ready.Restore, whose Index is index. digest is as in Applied.
func (p *Process) Restored(index core.Index, digest func() uint64) {
	if p != nil {
		p.did(work{index: index, restore: true}, digest)
	}
}

// Ran takes the place of Applied and Restored in a host of package replica. Call it after each t.Run(sm), on the same
// goroutine and before Replica.Applied.
func (p *Process) Ran(t *replica.Task, sm replica.StateMachine) {
	if p == nil {
		return
	}
	p.cluster.noteReplicaHost()
	if t.Err() != nil || t.Skipped() {
		return
	}

	if t.Kind == replica.TaskApply || t.Kind == replica.TaskRestore {
		p.cluster.mu.Lock()
		p.machine.ran = true
		p.cluster.mu.Unlock()
	}

	switch t.Kind {
	case replica.TaskRestore:
		p.Restored(t.Snapshot.Index, sm.Digest)
	case replica.TaskApply:
		commands := p.commandsOf(t)
		for i, index := range commands {
			if i < len(commands)-1 {
				p.Applied(index, nil)
			} else {
				p.Applied(index, sm.Digest)
			}
		}
	}
}

// commandsOf returns the indexes of the commands that a TaskApply has not skipped.
func (p *Process) commandsOf(t *replica.Task) (commands []core.Index) {
	p.cluster.mu.Lock()
	defer p.cluster.mu.Unlock()

	for i := range t.Entries {
		e := &t.Entries[i]
		if e.Kind == core.EntryCommand && e.Index > p.machine.ahead {
			commands = append(commands, e.Index)
		}
	}
	return commands
}

// did checks one piece of work that the host has done.
func (p *Process) did(w work, digest func() uint64) {
	var sum uint64
	if digest != nil {
		sum = digest() // before the lock, because it is the user's code
	}

	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.checked[checkedWork]++

	if w.restore {
		p.checkRestore(w.index)
	} else {
		p.checkCommand(w.index)
	}
	// If this work is wrong in itself, that explains an earlier report too, so it is judged first.
	p.cluster.announce(&p.member.applies)
	if digest != nil {
		p.checkState(w, sum)
	}
	p.note(topicMachine, "the host completes %v", w)
}

func (p *Process) checkRestore(index core.Index) {
	m := &p.machine
	p.cluster.seen[sawRestored] = true

	i := slices.IndexFunc(m.due, func(w work) bool { return w.restore && w.index == index })
	if i < 0 {
		p.fail(appliedInOrder, "the host restores snapshot %d, but no Ready.Restore with that index is outstanding", index)
		return
	}
	m.due = m.due[i+1:] // a restore makes earlier work unnecessary
	m.ahead = 0
}

func (p *Process) checkCommand(index core.Index) {
	m := &p.machine
	p.cluster.seen[sawApplied] = true

	next, pending := m.next()
	e, committed := p.cluster.committed[index]
	switch {
	case pending && !next.restore && next.index == index:
	case committed && e.kind != core.EntryCommand:
		p.fail(appliedInOrder, "the host applies entry %v, which is not a command", e.EntryID)
	case index <= m.current():
		p.fail(appliedInOrder, "the host applies command %d, but its state already includes entry %d", index, m.current())
	case pending && index <= m.delivered:
		p.fail(appliedInOrder, "the host applies command %d before %v", index, next)
	default:
		p.fail(appliedInOrder, "the host applies entry %d, which has not been in Ready.Committed", index)
	}
	m.dropUpTo(index)
}

// next returns the first work that the host may not skip.
func (m *machine) next() (w work, pending bool) {
	for _, w := range m.due {
		if m.ahead == 0 || w.index > m.ahead {
			return w, true
		}
	}
	return work{}, false
}

// current returns the index up to which the state includes all commands.
func (m *machine) current() core.Index {
	next, pending := m.next()
	if pending {
		return max(next.after, m.ahead)
	}
	return max(m.delivered, m.ahead)
}

func (m *machine) dropUpTo(index core.Index) {
	for len(m.due) > 0 && m.due[0].index <= index {
		m.due = m.due[1:]
	}
}

// checkState compares the digest after w with that of the first state machine that had the same commands.
func (p *Process) checkState(w work, digest uint64) {
	c := p.cluster
	index := w.index
	for {
		e, known := c.committed[index]
		if !known || e.kind == core.EntryCommand {
			break
		}
		index--
	}

	first, known := c.states[index]
	if !known {
		c.states[index] = state{digest: digest, replica: p.id, boot: p.boot, after: w}
		return
	}
	c.seen[sawDigestsCompared] = true
	if digest != first.digest {
		p.fail(sameState, "after %v the digest is %x, but replica %d, in boot %d, had %x after %v",
			w, digest, first.replica, first.boot, first.digest, first.after)
	}
}

// checkAppliedReport checks Input.Applied.
func (p *Process) checkAppliedReport(index core.Index) {
	if index == 0 {
		return
	}

	// Until the host's first call of Applied, the work stays due, so that this call is checked against all of it.
	next, pending := p.machine.next()
	if pending && next.index <= index {
		p.failIfAnnounced(&p.member.applies, appliedInOrder, "the host reports InputApplied up to %d, but has not completed %v",
			index, next)
	}
	p.note(topicMachine, "the host reports InputApplied up to %d", index)
	if p.member.applies.made {
		p.machine.dropUpTo(index)
	}
}

// awaitReport notes whether the host of a Replica has ever reported a task. A report may be late without being wrong, so
// only Cluster.Checked judges that. It counts inputs and not ticks, because a paused process gets many ticks at once.
func (p *Process) awaitReport(in *core.Input) {
	m, c := &p.machine, p.cluster
	if in.Applied != 0 {
		c.reportedApplied = true
	}
	if m.ran && in.Kind == core.InputTick {
		m.ticks++
		c.reportOverdue = c.reportOverdue || m.ticks > p.electionTicks
	}
}

// noteWork records what the latest step asks of the state machine.
func (p *Process) noteWork() {
	m, out := &p.machine, &p.out
	if out.RestoreSet {
		p.note(topicMachine, "the core asks to restore snapshot %v", out.Restore.EntryID)
		m.due = append(m.due, work{index: out.Restore.Index, restore: true, after: min(m.delivered, out.Restore.Index)})
		m.delivered = out.Restore.Index
	}
	if len(out.Committed) == 0 {
		return
	}

	for i := range out.Committed {
		e := &out.Committed[i]
		if e.Kind == core.EntryCommand {
			m.due = append(m.due, work{index: e.Index, after: e.Index - 1})
		}
		m.delivered = e.Index
	}
	for _, t := range []topic{topicMachine, topicRequests} {
		p.note(t, "the core delivers the committed entries %d to %d", out.Committed[0].Index, m.delivered)
	}
}
