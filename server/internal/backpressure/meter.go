// Package backpressure bounds the work in the log by the time that the state machine will need for it.
//
// A [Meter] measures what a command costs. Each replica passes the commands of its own callers through a [Window], before
// it proposes or forwards them. The callers that do not fit wait there, where a deadline can still end a call without
// effect. The leader also keeps its log within [Meter.LogMax], for the commands that pass no window.
package backpressure

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// workTime is the work that one replica keeps in flight. It is long enough for batching, and far below the usual
	// timeouts of clients.
	workTime = 250 * time.Millisecond
	// The state machine may idle for a round trip after each window, so workTime grows by workTrips round trips, each of
	// which counts as at most tripMax. It grows as much for the overhead of a batch, which a larger batch spreads.
	workTrips = 4
	tripMax   = 200 * time.Millisecond

	// sampleTime is the length from which a batch replaces all earlier measurements. Many fast commands would otherwise hide
	// that the latest ones are slow.
	sampleTime = workTime / 5

	// windowMin lets even very slow commands share a batch.
	windowMin = 4
	// firstWindow applies while nothing is known about the state machine. Each command that it applies adds one.
	firstWindow = 16
	// logWindows is the size of the log's bound, in windows: one that is being applied, and one that is being committed.
	logWindows = 2
	// countMax keeps counts of commands, and their small multiples, within an int32.
	countMax = 1 << 24
)

// Meter estimates the time that the state machine takes for a command. The zero value has measured nothing. Its methods are
// safe for concurrent use, except that calls of NoteApplied must not overlap.
type Meter struct {
	// Sums over the recent batches, of which each new one forgets a quarter. commands is in units of 1/commandUnit.
	took, commands int64
	previous       time.Duration // per command of the previous batch
	reference      batch         // the one with which later batches are compared, to find the overhead

	cost     atomic.Int64 // the average time for a command
	overhead atomic.Int64 // the part of a batch's time that does not depend on its size, such as a database's commit
	marginal atomic.Int64 // the average time for a command, without the overhead
	usual    atomic.Int64 // the lower of the last two batches' averages, which a single stall does not raise
	measured atomic.Int64 // the number of commands, up to countMax
	trip     atomic.Int64

	busy stopwatch
}

// stopwatch adds up the time in which the state machine applies entries.
type stopwatch struct {
	mu    sync.Mutex
	total time.Duration
	since time.Time // zero while it is stopped
}

// until includes the current batch, because a leader may answer a follower before that has finished its own.
func (s *stopwatch) until(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since.IsZero() {
		return s.total
	}
	return s.total + now.Sub(s.since)
}

const commandUnit = 16

type batch struct {
	commands int
	took     time.Duration
}

// NoteApplying records that a batch begins. NoteApplied must follow.
func (m *Meter) NoteApplying(now time.Time) {
	m.busy.mu.Lock()
	defer m.busy.mu.Unlock()
	m.busy.since = now
}

// NoteApplied records the time that a batch of commands has taken.
func (m *Meter) NoteApplied(commands int, took time.Duration) {
	m.busy.mu.Lock()
	m.busy.total += took
	m.busy.since = time.Time{}
	m.busy.mu.Unlock()
	if commands == 0 {
		return
	}

	if took >= sampleTime {
		m.took = 0
		m.commands = 0
	}
	m.took += int64(took) - m.took/4
	m.commands += int64(commands)*commandUnit - m.commands/4
	m.cost.Store(m.took * commandUnit / m.commands)

	overhead := m.noteOverhead(batch{commands, took})
	share := 1 - float64(overhead)/float64(max(took, 1))
	m.marginal.Store(int64(float64(m.cost.Load()) * share))

	latest := took / time.Duration(commands)
	m.usual.Store(int64(min(latest, m.previous)))
	m.previous = latest
	m.measured.Store(min(m.measured.Load()+int64(commands), countMax))
}

// noteOverhead returns the overhead of a batch. Without it, a smaller window would raise the cost of a command, which
// would shrink the window further.
//
// The overhead is the time of an empty batch, on the line through two batches of which one is at least twice as large.
// It never exceeds the time of either, or of a later batch.
func (m *Meter) noteOverhead(b batch) time.Duration {
	overhead := time.Duration(m.overhead.Load())
	small, large := m.reference, b
	if small.commands > large.commands {
		small, large = large, small
	}

	if large.commands >= 2*small.commands {
		perCommand := max(large.took-small.took, 0) / time.Duration(large.commands-small.commands)
		overhead = min(small.took-perCommand*time.Duration(small.commands), large.took)
		m.reference = b
	}

	overhead = max(min(overhead, b.took, promptTime), 0)
	m.overhead.Store(int64(overhead))
	return overhead
}

// SetRoundTrip records the time that the network takes to commit a command of this replica.
func (m *Meter) SetRoundTrip(trip time.Duration) { m.trip.Store(int64(min(trip, tripMax))) }

// LogMax returns how many unapplied entries a leader's log may hold.
func (m *Meter) LogMax() int { return logWindows * m.fitting(logWindows*m.trusted()) }

// trusted returns the number of commands to which the estimate may be extended.
func (m *Meter) trusted() int { return firstWindow + int(m.measured.Load()) }

// fitting returns how many commands amount to one window of work, up to limit.
func (m *Meter) fitting(limit int) int {
	work := int64(workTime) + workTrips*(m.trip.Load()+m.overhead.Load())
	return int(min(max(work/max(m.cost.Load(), 1), int64(windowMin)), int64(limit)))
}
