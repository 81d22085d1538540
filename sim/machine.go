package sim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// tracedMachine is a state machine whose work the world observes.
type tracedMachine struct {
	h       *host
	machine replica.StateMachine
	applied core.EntryID // the last entry, at the end of the last task
	// restored is 1 + the position in world.restored of the snapshot that its state began
	// with; zero: it began as a new state machine.
	restored  int32
	task      *replica.Task // being run
	at        int           // of its entries, the next one to be applied
	replies   replies
	snapshots int  // that are not closed
	failing   bool // with the next task that changes or reads the state
	broken    bool // it has failed
}

// failingMachine is a state machine that has just failed.
type failingMachine struct{ *tracedMachine }

var errMachine = errors.New("sim: the state machine has failed")

// Err implements replica.Fallible.
func (failingMachine) Err() error { return errMachine }

// renew starts over with a new state machine. It reports false if the workload has none.
func (m *tracedMachine) renew() bool {
	w := m.h.w
	m.machine, m.applied, m.restored = w.workload.Machine(), core.EntryID{}, 0
	if m.machine == nil {
		w.misuse(PropertyWorkload, fmt.Sprintf("%T.Machine returns nil", w.workload))
	}
	return m.machine != nil
}

// Apply implements replica.StateMachine.
func (m *tracedMachine) Apply(index, time uint64, command, reply []byte) []byte {
	n := len(reply)
	reply = m.appended("Apply", reply, m.machine.Apply(index, time, command, m.replies.given()))
	for m.at < len(m.task.Entries) && uint64(m.task.Entries[m.at].Index) < index {
		m.at++
	}
	e := &m.task.Entries[m.at]
	m.at++
	w := m.h.w
	w.noteApplied(m.h, e, time)
	m.h.failIf(PropertySessions, w.inspector.CheckApplied(m.machine))
	w.checker.OnApply(m.h.index, e.Index, time, e, reply[n:], m.machine.Digest())
	return reply
}

// Query implements replica.StateMachine.
func (m *tracedMachine) Query(query, reply []byte) []byte {
	return m.appended("Query", reply, m.machine.Query(query, m.replies.given()))
}

// Snapshot implements replica.StateMachine. Those of two replicas in the same state differ, as they may: the chunks of
// one must not be mixed with those of the other.
func (m *tracedMachine) Snapshot() io.WriterTo {
	own := m.machine.Snapshot()
	s := own
	if m.h.w.scenario.StateElsewhere {
		s = elsewhere{m.h.w, m.task.Snapshot.EntryID, s}
	} else {
		s = named{s, byte(m.h.index)}
	}
	if n := m.h.w.scenario.HugeBytes; n > 0 {
		s = huge{s, m.h.w, n}
	}
	m.snapshots++
	return closing{s, own, m}
}

// closing is a snapshot that has to be closed, and then closes the state machine's own, if that has to be.
type closing struct {
	io.WriterTo
	own     io.WriterTo
	machine *tracedMachine
}

// Close implements io.Closer.
func (s closing) Close() error {
	s.machine.snapshots--
	if c, ok := s.own.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Restore implements replica.StateMachine.
func (m *tracedMachine) Restore(r io.Reader) error {
	if m.task.Snapshot.IsZero() {
		m.renew()
		return nil
	}
	if m.h.w.scenario.HugeBytes > 0 {
		var front [8]byte
		if _, err := io.ReadFull(r, front[:]); err != nil {
			return err
		}
		if _, err := io.CopyN(io.Discard, r, int64(binary.LittleEndian.Uint64(front[:]))); err != nil {
			return err
		}
	}
	if m.h.w.scenario.StateElsewhere {
		r = bytes.NewReader(m.h.w.states[m.task.Snapshot.EntryID])
	} else if _, err := io.CopyN(io.Discard, r, 1); err != nil {
		return err
	}
	return m.machine.Restore(r)
}

// Digest implements replica.StateMachine.
func (m *tracedMachine) Digest() uint64 { return m.machine.Digest() }

// named is a snapshot with the name of its replica in front: those of the same state need not have the same bytes.
type named struct {
	io.WriterTo
	name byte
}

// WriteTo implements io.WriterTo.
func (s named) WriteTo(w io.Writer) (int64, error) {
	if n, err := w.Write([]byte{s.name}); err != nil {
		return int64(n), err
	}
	n, err := s.WriterTo.WriteTo(w)
	return 1 + n, err
}

// hugeBytes is the size from which a snapshot counts as huge.
const hugeBytes = 64 << 10

// huge is a snapshot that is filled up to a multiple of so many bytes, with meaningless ones in front. Their number comes first.
type huge struct {
	io.WriterTo
	w     *world
	bytes uint64
}

// WriteTo implements io.WriterTo.
func (s huge) WriteTo(w io.Writer) (int64, error) {
	var state bytes.Buffer
	if _, err := s.WriterTo.WriteTo(&state); err != nil {
		return 0, err
	}
	n := s.bytes - (8+uint64(state.Len()))%s.bytes
	all := int64(0)
	for _, b := range [...][]byte{binary.LittleEndian.AppendUint64(nil, n), s.w.filler(n), state.Bytes()} {
		n, err := w.Write(b)
		if all += int64(n); err != nil {
			return all, err
		}
	}
	return all, nil
}

// noiseBytes is how many bytes of a huge snapshot cannot be compressed.
const noiseBytes = 256 << 10

// filler returns n bytes that nobody may change: noise, and then zeros.
func (w *world) filler(n uint64) []byte {
	if uint64(len(w.front)) < n {
		w.front = make([]byte, n)
		for i := 0; i+8 <= min(len(w.front), noiseBytes); i += 8 {
			binary.LittleEndian.PutUint64(w.front[i:], digest.Finish(uint64(i)+1))
		}
	}
	return w.front[:n]
}

// kept is the state machine of a process that has ended, if it keeps its state
// itself. The next process goes on with it.
type kept struct {
	machine replica.StateMachine // nil: none
	applied core.EntryID
	// restored is tracedMachine.restored.
	restored int32
}

// startTask starts the first task, and reports whether it takes no time and may run now.
func (h *host) startTask() bool {
	next := h.work.tasks.front()
	t := h.applier.takes(h.w, next.Bytes())
	h.w.spending.workNanos = max(h.w.spending.workNanos, t)
	if next.Kind == replica.TaskRestore {
		t += h.w.restoreNanos
	}
	if t == 0 {
		return true
	}
	h.work.busy = true
	h.applier.plan(h, eventTask, t)
	return false
}

// runTask runs the first task and reports it.
func (h *host) runTask() {
	t := h.work.tasks.pop()
	h.machine.task, h.machine.at = t, 0
	kind := t.Kind
	fails := h.machine.failing && (kind == replica.TaskApply || kind == replica.TaskQuery)
	if fails {
		h.machine.failing, h.machine.broken = false, true
		t.Run(failingMachine{&h.machine})
	} else {
		t.Run(&h.machine)
	}
	h.machine.task = nil
	h.traceTask(t)
	switch {
	case kind == replica.TaskApply && t.Err() == nil:
		h.machine.applied = t.Entries[len(t.Entries)-1].EntryID
		h.w.invariants.stirred = true
		h.w.watch(h)
	case (fails || kind == replica.TaskRestore) && t.Err() != nil:
		h.machine.applied = core.EntryID{} // its state is unusable
	case kind == replica.TaskRestore:
		h.machine.applied = t.Snapshot.EntryID
		h.machine.noteRestored(t.Snapshot.EntryID)
		h.w.invariants.stirred = true
		if h.w.failure == nil {
			h.w.checker.OnInstall(h.index, t.Snapshot)
		}
	}
	err := t.Err()
	h.replica.Applied(t)
	switch {
	case err == nil || h.lingers:
	case kind == replica.TaskRestore && h.disk.unreadable: // or it has halted for another reason
		h.disk.unreadable = false
		h.tellFailed(replica.HaltRestore, err)
	case fails:
		h.tellFailed(replica.HaltStateMachine, err)
	}
}

func (h *host) traceTask(t *replica.Task) {
	work := uint64(len(t.Entries))
	if t.Kind == replica.TaskQuery {
		work = uint64(t.Queries())
	}
	digest := uint64(0)
	if t.Kind != replica.TaskSave {
		digest = h.machine.machine.Digest()
	}
	h.w.emit(TraceTask, h.index, uint64(t.Kind), uint64(t.Index), work, digest)
}

// work is the pending work of a state machine.
type work struct {
	tasks ring // to be done in order; the first may be under way
	busy  bool // the first one ends with an event
	saves ring // snapshots being saved, beside the others
}

// ring is a queue of tasks.
type ring struct {
	tasks []*replica.Task
	head  int
}

func (r *ring) len() int { return len(r.tasks) - r.head }

func (r *ring) push(t *replica.Task) { r.tasks = append(r.tasks, t) }

func (r *ring) front() *replica.Task { return r.tasks[r.head] }

func (r *ring) pop() *replica.Task {
	t := r.tasks[r.head]
	r.tasks[r.head] = nil
	r.head++
	if r.head == len(r.tasks) {
		r.tasks, r.head = r.tasks[:0], 0
	}
	return t
}

// Due implements replica.Timed, for a state machine that does.
func (m *tracedMachine) Due() (time uint64, command []byte) {
	if timed, ok := m.machine.(replica.Timed); ok {
		time, command = timed.Due()
		if w := m.h.w; command != nil && !w.ownCommands[string(command)] {
			w.ownCommands[string(command)] = true
		}
	}
	return time, command
}
