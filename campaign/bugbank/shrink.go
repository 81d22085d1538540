package bugbank

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/seaworthy-raft/seaworthy/campaign"
)

// SmallReplays is how many times Shrink replays a shrunk run.
const SmallReplays = 100

// Small describes the size of a bug's failing run before and after simrun shrink.
type Small struct {
	Bug      string `json:"row"`
	Property string `json:"property"`
	// The number of non-benign decisions and of steps, in the shrunk run and in the original.
	Decisions       int     `json:"decisions"`
	DecisionsBefore int     `json:"decisions_before"`
	Steps           uint64  `json:"steps"`
	StepsBefore     uint64  `json:"steps_before"`
	CPUSeconds      float64 `json:"cpu_seconds"`
}

// Shrink uses program to shrink the run that it found, writes the result to dir, and replays that SmallReplays times.
// It returns an error if any replay differs.
func (r *Bug) Shrink(ctx context.Context, program string, f *Detection, dir string) (*Small, error) {
	cmd := exec.CommandContext(ctx, program, "shrink", "--json", "--out", dir, f.Folder)
	out, err := cmd.Output()
	if code := new(exec.ExitError); !errors.As(err, &code) || code.ExitCode() != f.ExitCode {
		return nil, fmt.Errorf("%s: shrink %s: %w, want exit code %d\n%s", r.ID, f.Folder, err, f.ExitCode, tail(out))
	}
	before, err1 := campaign.ReadRepro(f.Folder)
	after, err2 := campaign.ReadRepro(dir)
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("%s: %w", r.ID, err)
	}
	small := &Detection{
		Folder: dir, TraceHash: after.TraceHash, Check: Check{Verdict: after.Verdict, Property: after.Property}, ExitCode: f.ExitCode,
	}
	for range SmallReplays {
		if err := r.Replay(ctx, program, small); err != nil {
			return nil, err
		}
	}
	return &Small{
		Bug: r.ID, Property: after.Property, Decisions: after.Tape.Faults(), DecisionsBefore: before.Tape.Faults(),
		Steps: after.Steps, StepsBefore: before.Steps, CPUSeconds: (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(),
	}, nil
}
