package plan

import "github.com/seaworthy-raft/seaworthy/internal/choice"

// A Drawer draws the values of a scenario. Each value has its own decision stream, so adding a value does not change
// the others, and choice 0 always yields a harmless value.
type Drawer struct{ Source *choice.Source }

func (d Drawer) Stream(what string) choice.Stream { return d.Source.Stream("scenario/"+what, 0, 0) }

func (d Drawer) Chance(what string, num, den uint32) bool {
	return d.Source.Chance(d.Stream(what), num, den)
}

func (d Drawer) Between(what string, lo, hi uint64) uint64 {
	return d.Source.ChooseRange(d.Stream(what), lo, max(lo, hi))
}

// Magnitude draws a value from lo to hi, with every power of two equally likely.
func (d Drawer) Magnitude(what string, lo, hi uint64) uint64 {
	return d.Source.ChooseLog(d.Stream(what), max(lo, 1), max(lo, hi, 1))
}

// Mostly returns usual or, with probability num/den, a value from lo to hi.
func (d Drawer) Mostly(what string, num, den uint32, usual, lo, hi uint64) uint64 {
	if !d.Chance(what+"/tight", num, den) {
		return usual
	}
	return d.Magnitude(what, lo, hi)
}

func (d Drawer) Pick(what string, w *choice.Weights) int { return d.Source.Pick(d.Stream(what), w) }
