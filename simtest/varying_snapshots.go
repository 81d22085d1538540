package simtest

import (
	"bytes"
	"io"
	"math/bits"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// passesWithVaryingSnapshots returns the outcome of a passing run if out has failed only because two runs differ, and
// the state machine's snapshots explain that. Otherwise it returns nil. A correct state machine may write one state in
// several ways, as encoding/gob does with a map, and those bytes are part of the trace.
func passesWithVaryingSnapshots(dog *watchdog.Dog, out *hunt.Outcome, again func() *sim.Options) *hunt.Outcome {
	run := again()
	// If the first run has had a violation, the detail begins with that.
	onlyDiffers := out.Property() == sim.PropertyDeterminism.Name && strings.HasPrefix(out.Failure.Detail, "two runs")
	if !onlyDiffers || run.Workload == nil {
		return nil
	}

	r, log, _ := recordCalls(dog, run)
	if r.Failure != nil || !snapshotsVary(run.Workload().Machine(), log) || diagnose(dog, out, again()) != "" {
		return nil
	}
	return hunt.OutcomeOf(r, out.Focus)
}

// snapshotsVary applies log to m, and reports whether snapshots of one of its states have had different bytes.
func snapshotsVary(m replica.StateMachine, log []core.Entry) (vary bool) {
	defer func() { _ = recover() }() // A panic of the user's code explains nothing, so the failure stands.

	const tries = 64 // A map with two keys has its rarer order in one of eight iterations.
	for i, e := range log {
		applyEntry(new(calls.Subject), m, e, false, 0)
		if bits.OnesCount(uint(i)) > 2 { // Large states are expensive, so the samples get rarer.
			continue
		}
		first := snapshotBytes(m)
		for range tries {
			if !bytes.Equal(snapshotBytes(m), first) {
				return true
			}
		}
	}
	return false
}

func snapshotBytes(m replica.StateMachine) []byte {
	var b bytes.Buffer
	s := m.Snapshot()
	_, _ = s.WriteTo(&b) // The simulated run has checked for errors.
	if c, ok := s.(io.Closer); ok {
		_ = c.Close()
	}
	return b.Bytes()
}
