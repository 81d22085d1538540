package server

import (
	"log/slog"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// lagPeriod is the interval at which a leader compares its followers' progress with the writes.
const lagPeriod = 5 * time.Second

// lags finds the followers that do not catch up; see Follower.Outpaced.
type lags struct {
	*raftState
	logger *slog.Logger

	publisher *publisher

	at    time.Duration
	peers []lag
}

// lag is the latest observation of a follower that is behind the log in memory.
type lag struct {
	id       core.ReplicaID
	match    core.Index
	entries  core.Index // that it lacked
	snapshot core.Index // the latest that it was seen to receive, or zero
	grew     int        // periods in a row in which it took entries, and fell further behind
	outpaced bool
}

// next returns the observation that follows g, when the leader's log ends at last.
func (g lag) next(p *core.Progress, last core.Index) lag {
	n := g
	n.match = p.Match
	n.entries = last - p.Match

	switch {
	case p.State == core.ProgressSnapshot:
		installed := g.snapshot != 0 && p.Match >= g.snapshot
		n.snapshot = p.Stream.ID.Index
		n.grew = 0
		n.outpaced = g.outpaced || (installed && n.snapshot > g.snapshot)
	case n.entries < g.entries:
		n.grew = 0
		n.outpaced = false
	case n.match > g.match:
		n.grew++
		n.outpaced = g.outpaced || n.grew > 2 // the first period may have begun with a snapshot
	}
	return n
}

// watch publishes the followers that are outpaced, and logs when one becomes so.
func (w *lags) watch() {
	if w.now-w.at < lagPeriod {
		return
	}

	before := w.peers
	w.peers = nil
	w.at = w.now
	var outpaced []core.ReplicaID
	w.replica.Core().Peers(func(p *core.Progress) {
		if p.ID == w.id || p.Lost || w.isQuiet(p) || p.Match+1 >= w.seen.First {
			return
		}

		old := lag{id: p.ID}
		if i := slices.IndexFunc(before, func(g lag) bool { return g.id == p.ID }); i >= 0 {
			old = before[i]
		}
		g := old.next(p, max(w.seen.Last.Index, p.Match))
		w.peers = append(w.peers, g)
		if g.outpaced {
			outpaced = append(outpaced, p.ID)
		}
		if g.outpaced && !old.outpaced {
			w.logger.Warn("a follower does not catch up, because its link, disk or state machine is slower than the writes; "+
				"make it faster, or reduce the write rate", "peer", p.ID, "lag_entries", g.entries)
		}
	})
	w.publisher.setOutpaced(outpaced)
}
