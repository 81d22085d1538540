package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A Call is a call into the workload's state machine. See [Options.OnCall].
type Call struct {
	Replica int // the replica's position
	// Method is "Apply", "Query", "Snapshot", "WriteTo" or "Restore". It is empty when the calls of a task have
	// returned.
	Method string
	Entry  core.Entry // what Apply applies
	Query  []byte
}

// calling announces a call that has no input.
func (m *tracedMachine) calling(method string) {
	if f := m.h.w.options.OnCall; f != nil {
		f(Call{Replica: m.h.index, Method: method})
	}
}

// applying announces that e is about to be applied.
func (m *tracedMachine) applying(e *core.Entry) {
	m.reached = e.Index
	if f := m.h.w.options.OnCall; f != nil {
		f(Call{Replica: m.h.index, Method: "Apply", Entry: *e})
	}
}

// querying announces a query.
func (m *tracedMachine) querying(query []byte) {
	if f := m.h.w.options.OnCall; f != nil {
		f(Call{Replica: m.h.index, Method: "Query", Query: query})
	}
}

// forTask returns the state machine on which a task runs.
func (m *tracedMachine) forTask(fails bool) replica.StateMachine {
	_, entries := m.machine.(replica.EntryApplier)
	switch {
	case entries && fails:
		return failingEntryMachine{entryMachine{m}}
	case entries:
		return entryMachine{m}
	case fails:
		return failingMachine{m}
	}
	return m
}

// entryMachine is the tracedMachine of a replica.EntryApplier.
type entryMachine struct{ *tracedMachine }

// ApplyEntries implements replica.EntryApplier. It passes on one entry at a time, because the checks need the digest
// after each command.
func (m entryMachine) ApplyEntries(entries []core.Entry) [][]byte {
	replies := make([][]byte, len(entries))
	for i := range entries {
		e := &entries[i]
		m.at = i + 1
		m.applying(e)
		own := m.machine.(replica.EntryApplier).ApplyEntries(entries[i : i+1 : i+1])
		if len(own) != 1 {
			m.h.w.failAt(Safety, m.h.index, propertyReplies,
				fmt.Sprintf("ApplyEntries of %T returned %d replies for one entry", m.machine, len(own)))
			break
		}
		if e.Kind == core.EntryCommand {
			replies[i] = m.h.w.memory.keep(own[0])
			m.h.monitor.applied(e, e.Time, replies[i])
		}
	}
	return replies
}

// failingEntryMachine is an entryMachine that has just failed.
type failingEntryMachine struct{ entryMachine }

// Err implements replica.Fallible.
func (failingEntryMachine) Err() error { return errMachine }
