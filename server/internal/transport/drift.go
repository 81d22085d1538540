package transport

import "time"

// driftWindow is how long two clocks are compared before the comparison restarts.
const driftWindow = time.Minute

// clockSample is one reading of a peer's clock: it showed theirs at some time between sent and received, which are by
// this replica's clock.
type clockSample struct{ sent, received, theirs time.Duration }

// driftEstimator computes a lower bound on the drift between a peer's clock and this replica's. It never reports drift
// between clocks that agree, however long messages take.
type driftEstimator struct {
	first clockSample
	ppm   float64 // lower bound since first
	// before is the lower bound of the previous window.
	before float64
}

// observe adds a sample, and returns the lower bound over the current and the previous window, in parts per million.
func (r *driftEstimator) observe(m clockSample) float64 {
	if m.sent > m.received { // an echo cannot precede its ping
		return max(r.ppm, r.before)
	}
	if r.first == (clockSample{}) || m.received-r.first.received > driftWindow {
		r.first, r.before, r.ppm = m, r.ppm, 0
		return r.before
	}
	theirs := float64(m.theirs - r.first.theirs)
	longest, shortest := float64(m.received-r.first.sent), float64(m.sent-r.first.received)
	switch {
	case theirs > longest:
		r.ppm = max(r.ppm, (theirs/longest-1)*1e6)
	case theirs < shortest:
		r.ppm = max(r.ppm, (1-theirs/shortest)*1e6)
	}
	return max(r.ppm, r.before)
}
