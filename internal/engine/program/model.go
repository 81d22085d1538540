package program

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

// A Model is what a test's setup has declared. With the seed, it determines a plan.
type Model struct {
	Machines []string
	// With has the optional faults that the test asks for, and Without the faults that it turns off.
	With, Without []engine.Kind
	// Unsupported has those of With that the platform lacks.
	Unsupported []engine.Kind
	// POSIX means that a power loss keeps only the names that POSIX promises.
	POSIX bool
	// TimeScale is the longest timer that faults should outlast, or zero.
	TimeScale time.Duration
	// Skipped means that setup has called t.Skip.
	Skipped bool
}

// TimeScaleMax keeps the longest plans below an hour.
const TimeScaleMax = 5 * time.Minute

// SurveyVariable makes a worker end soon after setup, with the Model in the Survey of its result.
const SurveyVariable = "SEAWORTHY_SIMULATION_SURVEY"

// Survey runs the test's setup to learn its Model. If that fails, so will the seeds, which then report why.
func (t *Test) Survey(ctx context.Context, r *runner.Runner) error {
	p := &Plan{Format: Format, Test: *t, Latency: time.Millisecond, SyncTime: time.Millisecond}
	run, err := r.RunContext(ctx, p, SurveyVariable+"=1")
	if err != nil {
		return err
	}

	t.Model = Model{}
	if run.Survey == "" {
		return nil
	}
	return json.Unmarshal([]byte(run.Survey), &t.Model)
}

// Injects reports whether a kind of fault is on.
func (m Model) Injects(k engine.Kind) bool {
	if slices.Contains(m.Without, k) || slices.Contains(m.Unsupported, k) {
		return false
	}
	return slices.Contains(m.With, k) || !slices.Contains(Optional, k)
}

// HasDiskFaults reports whether a fault that can damage files is on.
func (m Model) HasDiskFaults() bool { return m.Injects(PowerLoss) || m.Injects(DiskError) }

// Requested returns the kinds of fault that the test has asked for and not turned off again, including unsupported ones.
func (m Model) Requested() []engine.Kind {
	return slices.DeleteFunc(slices.Concat(Faults, Optional), func(k engine.Kind) bool {
		return !slices.Contains(m.With, k) || slices.Contains(m.Without, k)
	})
}

// Off returns a sentence about the faults that are off, or "" if there are none.
func (m Model) Off() string {
	var off, optional []string
	for _, k := range slices.Concat(Faults, Optional) {
		switch {
		case m.Injects(k):
		case slices.Contains(m.Unsupported, k):
			off = append(off, string(k)+" (it needs Linux on amd64 or arm64)")
		case slices.Contains(m.Without, k):
			off = append(off, string(k))
		default:
			off = append(off, string(k))
			optional = append(optional, fmt.Sprintf("%q", k))
		}
	}
	if len(off) == 0 {
		return ""
	}

	text := "these faults were off: " + strings.Join(off, ", ")
	if len(optional) > 0 {
		text += "; see w.With(" + strings.Join(optional, ", ") + ")"
	}
	return text
}
