package server

import (
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/logqueue"
)

// Measures holds a replica's latency histograms and counters, accumulated since it started. They are safe for
// concurrent use.
type Measures struct {
	// Commits is the time from proposal to commit, for each command that this replica has accepted as leader.
	Commits Times
	// Applies is the time that the state machine took to apply each batch of entries, and Restores the time that it
	// took to restore each snapshot from a leader.
	Applies, Restores Times
	// Syncs is the duration of each fsync of the log.
	Syncs Times
	// Elections is the time that this replica was out of contact with a leader before each new leader's term.
	Elections Times
	// Snapshots is the time taken to save each snapshot. SnapshotsFailed counts the failed saves.
	Snapshots       Times
	SnapshotsFailed atomic.Uint64
	// Checkpoints is the time that the state machine took for each digest. Divergences counts the alarms that the
	// comparison of states has raised; see Divergence.
	Checkpoints Times
	Divergences atomic.Uint64
	// Corruptions counts the corrupt parts of files that the start has repaired, or has left for a leader to replace. They
	// suggest a failing disk. TornWrites counts the incomplete writes that it has discarded, which a crash can leave.
	Corruptions, TornWrites atomic.Uint64
	// LogBytes counts the bytes written to the log.
	LogBytes atomic.Int64

	busy atomic.Int64
	log  *logqueue.Queue
}

// Measures returns the replica's live metrics, which keep changing after the call.
func (s *Server) Measures() *Measures { return &s.measures }

// Busy returns the total time that the event loop has spent working. Every message and command passes through that one
// goroutine, so a replica whose Busy grows as fast as wall time is saturated.
func (m *Measures) Busy() time.Duration { return time.Duration(m.busy.Load()) }

// LogLinesDropped returns the number of messages that were dropped because the handler of Config.Logger was too slow. The
// groups of a multiraft.Host that use its logger share one count.
func (m *Measures) LogLinesDropped() uint64 {
	if m.log == nil { // these are not the measures of a server
		return 0
	}
	return m.log.Dropped()
}
