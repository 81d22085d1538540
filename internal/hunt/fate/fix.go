package fate

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Tape is the record of every random decision in a run. It is the same type as hunt.Tape.
type Tape = choice.Tape

// Fix reports the effect of a code change on the runs that branch off a failing run.
type Fix struct {
	Runs   int `json:"runs"`          // the number of nearby runs that were repeated
	Before int `json:"failed_before"` // failed in the same way as the original
	Now    int `json:"failed"`        // fail in any way
}

// OneIn is the sensitivity of TryFix: with 95 % confidence, it detects a bug that affects at least one in OneIn of its
// runs. This is the rule of three (Hanley and Lippman-Hand, JAMA 249, 1983). Runs from different branch points share
// their seeds, so only Tries of them are independent.
const OneIn = Tries / 3

// TryFix uses the current code to repeat the runs from every branch point at which Find saw a failure. tape belongs to
// the run that was given to Find. Each run continues to its end, because a fix may only have delayed the failure.
// TryFix returns nil if ctx is done first.
func TryFix(ctx context.Context, tape *Tape, places []Place, o Options) *Fix {
	f := &Fix{}
	for i, p := range places {
		if p.Failed <= 0 || p.Failed > Tries || p.Decisions < 0 || p.Decisions >= tape.Len() { // The last point is the original run.
			continue
		}
		f.Runs, f.Before = f.Runs+Tries, f.Before+p.Failed
		f.Now += branch(ctx, o.Run, tape, p.Decisions, func(r *sim.Result) bool { return r.Failure != nil })
		if ctx.Err() != nil {
			return nil
		}
		if o.Progress != nil {
			o.Progress(i + 1)
		}
	}
	return f
}
