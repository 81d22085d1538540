package calls

import (
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A Mishap is a part of another library's contract that a simulated cluster does not test. It is for a subject that is
// not Concurrent, and has a subtest of its own so that users can skip it.
type Mishap struct {
	Name  string
	steps func(log []core.Entry) []Step
	// control, if not nil, makes similar calls without the mishap. By default, the mishap's own steps only apply entries.
	control func(log []core.Entry) []Step
}

// Mishaps returns those that apply to s.
func (s *Subject) Mishaps() (all []Mishap) {
	if s.SinkErrors {
		all = append(all,
			Mishap{Name: "write-error", steps: func(log []core.Entry) []Step { return failedSnapshots(log, 1, failedWritesMax) }},
			Mishap{Name: "close-error", steps: func(log []core.Entry) []Step { return failedSnapshots(log, 0, 0) }})
	}
	if s.CloseErrors {
		all = append(all, Mishap{Name: earlyClose, steps: func(log []core.Entry) []Step {
			return []Step{{Op: OpRestart, Replica: 1}, {Op: OpRestart, Replica: 2, Index: Script{Log: log}.last()}}
		}})
	}
	if s.UnwrittenSnapshots {
		all = append(all, unwrittenMishaps()...)
	}
	return all
}

// Try runs the mishap on the beginning of log, and returns the run if that has failed because of it. If the same calls
// also fail without the mishap, it returns those as unrelated instead.
func (m Mishap) Try(s *Subject, dog *watchdog.Dog, log []core.Entry) (failed *Run, unrelated *Script) {
	log = log[:min(len(log), window)]
	script := Script{Log: log, Steps: m.steps(log)}
	r := NewRun(s, dog).play(script)
	for runs := 1; r.failure != nil && r.failure.blocked && runs < blockedRepeats; runs++ {
		r = NewRun(s, dog).play(script)
	}
	if r.failure == nil {
		return nil, nil
	}

	control := script.clone()
	if m.control != nil {
		control.Steps = m.control(log)
	}
	for i, step := range control.Steps {
		if step.Op == OpFailSnapshot || step.Op == OpRestart {
			control.Steps[i] = Step{Op: OpApply, Replica: step.Replica, Index: step.Index}
		}
	}
	if Play(s, dog, control, Tries/4) != nil {
		return nil, &control
	}
	return r, nil
}

// SkipAdvice follows the report of a failure in the subtest with that name.
func SkipAdvice(subtest string) string {
	return "to accept this, skip its subtest:\n  go test -skip /" + subtest
}

// failedWritesMax is enough to reach the last write of a snapshot of a few commands.
const failedWritesMax = 16

// failedSnapshots fails snapshots of a small and of a larger state at each point in a range. The next one gets no sink
// at all, and the one after it must still be right.
func failedSnapshots(log []core.Entry, firstPoint, lastPoint int) (steps []Step) {
	index := func(at int) core.Index { return Script{Log: log[:min(at, len(log))]}.last() }
	for i, at := range []int{len(log) / 4, len(log) * 3 / 4} {
		for point := lastPoint; point >= firstPoint; point-- {
			steps = append(steps, Step{Op: OpFailSnapshot, Replica: 1, Index: index(at), Point: point})
		}
		discarded, written := 2*i+1, 2*i+2
		steps = append(steps,
			Step{Op: OpFailSnapshot, Replica: 1, Point: firstPoint}, // So two in a row are sure to fail.
			Step{Op: OpSnapshot, Replica: 1, Index: index(at + 1), Snapshot: discarded},
			Step{Op: OpDiscard, Replica: 1, Index: index(at + 2), Snapshot: discarded},
			Step{Op: OpSnapshot, Replica: 1, Snapshot: written},
			Step{Op: OpWrite, Replica: 1, Snapshot: written},
			Step{Op: OpRestore, Replica: 2 + i, Snapshot: written})
	}
	return steps
}

// sinkWriter has the further method of the Machine of a subject with SinkErrors. simtest.Adapter describes it.
type sinkWriter interface {
	SnapshotTo(sink io.WriteCloser) error
}

// failSnapshot has c write a snapshot to a sink that fails at the step's point, and checks that the host would know.
func (r *Run) failSnapshot(c *replica, step Step) {
	m, ok := c.Machine.(sinkWriter)
	if !ok || len(c.pending) > 0 || !r.maySnapshot(c) {
		return
	}
	method, what := r.subject.Names.Write, "Close"
	if step.Point > 0 {
		what = fmt.Sprintf("Write number %d", step.Point)
	}
	r.tell(c, fmt.Sprintf("takes a snapshot, and writes it (%s) to a sink that fails at %s.", method, what))

	sink := &failingSink{point: step.Point}
	var err error
	var p *recovered
	r.call(c, method, nil, func() { p = protect(func() { err = m.SnapshotTo(sink) }) })
	switch {
	case p != nil && sink.failed: // The process ends, and keeps its log.
		c.broken = true
		r.Retire(c.id)
	case p != nil:
		c.broken = true
		r.fail(c, &Failure{symptom: panicked, method: method, text: p.value, stack: p.stack})
	case sink.failed && err == nil:
		r.fail(c, &Failure{symptom: failed, method: method, text: fmt.Sprintf("%s returns nil, although %s has failed", method, what)})
	default:
		r.compare(c, method, nil)
	}
}

// A failingSink discards a snapshot. It fails from the write with the number point on, or at Close if that is zero.
type failingSink struct {
	point, writes int
	failed        bool
}

// Write implements io.Writer.
func (s *failingSink) Write(p []byte) (int, error) {
	s.writes++
	s.failed = s.failed || s.writes == s.point
	if s.failed {
		return 0, errDiskFull
	}
	return len(p), nil
}

// Close implements io.Closer.
func (s *failingSink) Close() error {
	s.failed = s.failed || s.point == 0
	if s.failed {
		return errDiskFull
	}
	return nil
}

// errDiskFull names its origin, because a state machine may end the process with it before the test can report anything.
var errDiskFull = errors.New("no space left on device (injected by the subtest write-error or close-error)")
