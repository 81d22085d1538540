package replica

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

var errBroken = errors.New("input/output error")

// brittle is a state machine whose disk fails at a certain call. From then on it talks nonsense.
type brittle struct {
	*ledger
	calls, last int // last is the last that goes well
	open        int // snapshots that were not closed
}

func (b *brittle) call() bool {
	b.calls++
	return b.calls <= b.last
}

func (b *brittle) Err() error {
	if b.calls > b.last {
		return errBroken
	}
	return nil
}

func (b *brittle) Apply(index, time uint64, command, reply []byte) []byte {
	if !b.call() {
		return append(reply, "nonsense"...)
	}
	return b.ledger.Apply(index, time, command, reply)
}

func (b *brittle) Query(query, reply []byte) []byte {
	if !b.call() {
		return append(reply, "nonsense"...)
	}
	return b.ledger.Query(query, reply)
}

func (b *brittle) Restore(r io.Reader) error {
	if !b.call() {
		return errBroken
	}
	return b.ledger.Restore(r)
}

func (b *brittle) Snapshot() io.WriterTo {
	b.call()
	b.open++
	return &brittleSnapshot{b, b.ledger.Snapshot()}
}

type brittleSnapshot struct {
	b *brittle
	io.WriterTo
}

func (s *brittleSnapshot) WriteTo(w io.Writer) (int64, error) {
	if !s.b.call() {
		return 0, errBroken
	}
	return s.WriterTo.WriteTo(w)
}

func (s *brittleSnapshot) Close() error {
	s.b.open--
	return nil
}

// A state machine fails at each of its calls in turn. The replica answers all pending requests, halts with the cause,
// and closes its open snapshots. After a restart, everything that was acknowledged is present.
func TestStateMachineFails(t *testing.T) {
	o := Options{SnapshotBytes: 100}
	kinds := map[TaskKind]bool{}
	for last := 0; ; last++ {
		n := newCluster(t, 1, o).elect(1)
		n.replica.Propose(1000, []byte("before"))
		n.settle()
		n.start(o)
		sm := &brittle{ledger: n.sm, last: last}
		var failed TaskKind
		run := func() {
			for len(n.writes)+len(n.tasks)+len(n.saves) > 0 {
				n.sync(len(n.writes))
				tasks := slices.Concat(n.tasks, n.saves)
				n.tasks, n.saves = nil, nil
				for _, task := range tasks {
					kind := task.Kind
					task.Run(sm)
					if task.Err() != nil && failed == 0 {
						failed = kind
					}
					n.replica.Applied(task)
				}
			}
		}
		for range 40 {
			n.tick()
			run()
		}
		for i := range uint64(12) {
			n.replica.Propose(i, []byte("command"))
			n.replica.Read(i, []byte("?"))
			run()
		}
		for i := range uint64(12) {
			a, read := n.answers[i], n.answers[^i]
			if a.Kind == 0 || read.Kind == 0 || (a.Kind == AnswerApplied && a.reply != "ok command") || (read.Kind == AnswerApplied && !strings.HasSuffix(read.reply, "?")) {
				t.Fatalf("it fails after %d calls, in %v: proposal %d %+v, read %+v", last, failed, i, a, read)
			}
		}
		if sm.open != 0 {
			t.Errorf("it fails after %d calls, in %v: %d snapshots were not closed", last, failed, sm.open)
		}
		h := n.replica.Halted()
		if failed == 0 {
			if h != nil {
				t.Errorf("halted: %v", h)
			}
			break
		}
		kinds[failed] = true
		if want := map[bool]HaltReason{false: HaltStateMachine, true: HaltRestore}[failed == TaskRestore]; h == nil || h.Reason != want || !errors.Is(h, errBroken) {
			t.Errorf("it fails after %d calls, in %v: halted: %v", last, failed, h)
		}
		acknowledged := 1
		for i := range uint64(12) {
			if n.answers[i].Kind == AnswerApplied {
				acknowledged++
			}
		}
		n.start(o)
		for range 40 {
			n.tick()
			n.settle()
		}
		if len(n.sm.commands) < acknowledged {
			t.Errorf("it fails after %d calls, in %v: %d commands of %d after a restart", last, failed, len(n.sm.commands), acknowledged)
		}
	}
	if len(kinds) < 4 { // a restore is tried elsewhere
		t.Errorf("it has failed in %v only", kinds)
	}
}

// A full disk during a snapshot is not a failure of the state machine.
func TestFullDiskIsNoFailureOfTheStateMachine(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.storage = &full{Memory: n.disk, is: true}
	n.replica.Propose(1, []byte("command"))
	n.settle()
	n.replica.TakeSnapshot()
	sm := &brittle{ledger: n.sm, last: 100}
	for len(n.tasks)+len(n.saves) > 0 {
		task := slices.Concat(n.tasks, n.saves)[0]
		n.tasks, n.saves = nil, nil
		task.Run(sm)
		n.replica.Applied(task)
	}
	if h := n.replica.Halted(); h != nil || len(n.saveErrs) != 1 || sm.open != 0 {
		t.Errorf("halted: %v; told of %v; %d snapshots open", h, n.saveErrs, sm.open)
	}
}

// A snapshot that the state machine cannot write, although the disk has space, halts the replica: it could never take
// another one.
func TestSnapshotFails(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.Propose(1, []byte("command"))
	n.settle()
	n.replica.TakeSnapshot()
	sm := &brittle{ledger: n.sm, last: 100}
	task := n.tasks[0]
	task.Run(sm)
	n.replica.Applied(task)
	sm.last = 0
	task.Run(nil)
	sm.last = 100 // it has not noticed
	n.replica.Applied(task)
	if h := n.replica.Halted(); h == nil || h.Reason != HaltStateMachine || !errors.Is(h, errBroken) || sm.open != 0 {
		t.Errorf("halted: %v, %d snapshots open", h, sm.open)
	}
}

// A snapshot that will no longer be saved is closed.
func TestSnapshotOfAHaltedReplicaIsClosed(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.Propose(1, []byte("command"))
	n.settle()
	n.replica.TakeSnapshot()
	sm := &brittle{ledger: n.sm, last: 100}
	n.tasks[0].Run(sm)
	n.replica.Completed(99, errBroken)
	if n.replica.Halted() == nil || sm.open != 1 {
		t.Fatalf("%d snapshots open, halted: %v", sm.open, n.replica.Halted())
	}
	n.replica.Applied(n.tasks[0])
	if sm.open != 0 {
		t.Error("it is open")
	}
}
