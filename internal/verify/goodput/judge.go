package goodput

import (
	"fmt"
	"time"
)

// Outcome is what a cluster has done during [Measured].
type Outcome struct {
	// Offered counts the writes that began in that time. Of those, Applied have succeeded, and Unknown have ended with an
	// unknown outcome. Completed counts the writes that succeeded in that time, whenever they began.
	Offered, Applied, Unknown, Completed int
	// Latency is the 90th percentile of the writes that Applied counts.
	Latency time.Duration
	// Reads and ReadsServed are like Offered and Applied.
	Reads, ReadsServed int
	LeaderChanges      int
	OperationFailed    bool
	// Hash identifies the run, by its traffic.
	Hash uint64
}

// Kind is a way in which an outcome falls short.
type Kind string

const (
	Goodput    Kind = "goodput"
	Reads      Kind = "reads"
	Latency    Kind = "latency"
	Unknown    Kind = "unknown outcomes"
	Leadership Kind = "leader changes"
	Refusal    Kind = "operation"
)

// Flaw is a shortfall of an outcome.
type Flaw struct {
	Kind   Kind
	Detail string
}

const (
	// electionTimeout is the default of package server.
	electionTimeout = 300 * ms
	// servedMin is the share of what is possible that a cluster must serve.
	servedMin = 0.9
	// unknownMax is the share of the possible writes that may end with an unknown outcome.
	unknownMax = 0.1
	// clearly is the difference in a share from which one build is worse than another.
	clearly = 0.1
)

// possible returns how many writes the best majority could have served.
func (p *Point) possible(o *Outcome) float64 {
	if p.Overloaded() {
		return p.Capacity() * Measured.Seconds()
	}
	return float64(max(o.Offered, 1))
}

// Served returns the share of the possible writes that have succeeded. Under overload it goes by the time of the answer,
// because calls without a deadline wait ever longer.
func (p *Point) Served(o *Outcome) float64 {
	if p.Overloaded() {
		return min(float64(o.Completed)/p.possible(o), 1)
	}
	return float64(o.Applied) / p.possible(o)
}

func (o *Outcome) readShare() float64 { return float64(o.ReadsServed+1) / float64(o.Reads+1) }

// latencyMax returns the latency that is acceptable below capacity. A write may wait for a commit that is in progress, for
// the rest of its burst, and for a batch of a state machine that is slow but keeps up.
func (p *Point) latencyMax() time.Duration {
	const slack = 300 * ms
	commit := p.Commit()
	if p.Uneven {
		commit *= 2
	}
	return 3*commit + 2*p.Burst + 20*(p.Batch+p.Command) + slack
}

// disksAreSlow reports whether two slow syncs of a healthy disk take longer than an election timeout.
func (p *Point) disksAreSlow() bool {
	slowest := 2 * p.Sync
	if p.Uneven {
		slowest = 5 * p.Sync
	}
	return 2*slowest > electionTimeout
}

// Judge returns the flaws of an outcome.
func (p *Point) Judge(o *Outcome) (flaws []Flaw) {
	note := func(bad bool, kind Kind, format string, value float64) {
		if bad {
			flaws = append(flaws, Flaw{kind, fmt.Sprintf(format, value)})
		}
	}

	served, unknown := p.Served(o), float64(o.Unknown)/p.possible(o)
	note(served < servedMin, Goodput, "it serves %.0f %% of the possible writes", 100*served)
	note(unknown > unknownMax, Unknown, "unknown outcomes amount to %.0f %% of the possible writes", 100*unknown)
	if !p.Overloaded() {
		note(o.readShare() < servedMin, Reads, "it serves %.0f %% of the reads", 100*o.readShare())
		note(o.Latency > p.latencyMax(), Latency, "a tenth of the writes take more than %.2f s", o.Latency.Seconds())
	}

	// A cluster may still react to a party, but not leave a leader that is as good as the others.
	changesMax := len(p.Parties)
	if p.Operation == Transfer {
		changesMax++
	}
	note(o.LeaderChanges > changesMax, Leadership, "the leader changes %.0f times", float64(o.LeaderChanges))
	// A voter with a slow disk may decline a transfer, and the time bounds of the guarantees assume fast disks.
	if o.OperationFailed && (p.Operation != Transfer || !p.disksAreSlow()) {
		flaws = append(flaws, Flaw{Refusal, fmt.Sprintf("the %s does not succeed", p.Operation)})
	}
	return flaws
}

// Regression returns in which way an outcome is clearly worse than that of an earlier release, or "".
func (p *Point) Regression(o, earlier *Outcome) string {
	switch {
	case p.Served(o) < p.Served(earlier)-clearly:
		return fmt.Sprintf("it serves %.0f %% of the possible writes, not %.0f %%", 100*p.Served(o), 100*p.Served(earlier))
	case !p.Overloaded() && o.readShare() < earlier.readShare()-clearly:
		return fmt.Sprintf("it serves %.0f %% of the reads, not %.0f %%", 100*o.readShare(), 100*earlier.readShare())
	}
	return ""
}

// CanRegress reports whether any outcome could be clearly better than o. If not, no earlier release needs to run the point.
func (p *Point) CanRegress(o *Outcome) bool {
	const all = 1 << 30
	best := Outcome{Offered: all, Applied: all, Completed: all}
	return p.Regression(o, &best) != ""
}
