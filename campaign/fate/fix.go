package fate

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Fix says what a change of the code has done to the runs near a failing one.
type Fix struct {
	Runs   int `json:"runs"`
	Before int `json:"failed_before"` // in the same way as that one
	Now    int `json:"failed"`        // in any way
}

// OneIn is the n such that a bug which struck in one of n such runs, or more often, would have been seen with a confidence of 95 %: the
// rule of three (Hanley and Lippman-Hand, JAMA 249, 1983). Runs from different places share their seeds, so only Tries are independent.
const OneIn = Tries / 3

// TryFix repeats, with the code as it is now, the runs of those places at which Find has seen some fail. tape is of the run that
// Find was given. Each goes on to its end, for a fix may only have put the failure off. It returns nil if ctx ends first.
func TryFix(ctx context.Context, tape *choice.Tape, places []Place, o Options) *Fix {
	f := &Fix{}
	for i, p := range places {
		if p.Failed <= 0 || p.Failed > Tries || p.Decisions < 0 || p.Decisions >= tape.Len() { // the last place is that run itself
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
