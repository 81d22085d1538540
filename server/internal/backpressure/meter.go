package backpressure

import (
	"sync"
	"time"
)

const (
	// sampleTime is the length from which a batch replaces all earlier measurements. Many fast commands would otherwise hide
	// that the latest ones are slow.
	sampleTime = 50 * time.Millisecond
	// overheadMax bounds the estimate of a batch's overhead, and thereby the harm of a wrong one.
	overheadMax = time.Second
	// firstCommands is how many commands the log may hold while nothing is known about the state machine. Each command that
	// it applies adds trustedCommands.
	firstCommands   = 16
	trustedCommands = 8
	// discountMax bounds the factor by which a large running batch lowers the cost of a command. Two similar small batches
	// can make all of their time look like overhead.
	discountMax = 4
	// commandUnit is the precision of Meter.commands.
	commandUnit = 16
)

// Meter measures the batches of a state machine. The zero value has measured nothing. It is safe for concurrent use.
type Meter struct {
	mu sync.Mutex

	// Sums over the recent batches, of which each new one forgets a quarter. commands is in units of 1/commandUnit.
	took     time.Duration
	commands int64
	batches  float64
	// overhead is the part of a batch's time that does not depend on its size, such as a database's commit. reference is the
	// batch with which later ones are compared, to find it.
	overhead  time.Duration
	reference batch
	settled   bool // the overhead has once come from batches of very different sizes
	// ownShare is the part of took that is not overhead. It must cover the same batches: the share of one tiny batch, as a
	// checkpoint splits off, would make the commands of a large one look almost free.
	ownShare float64

	running int // the commands of the batch in progress
	began   time.Time
	totals  Totals
}

// Totals add up the batches of a state machine.
//
// Its times leave out up to OverheadIgnored of each batch's overhead: a state machine that spends its time on many short
// commits could do more work in fewer.
type Totals struct {
	// Commands and Took cover the finished batches. Busy also includes the one in progress.
	Commands   int64
	Took, Busy time.Duration
}

// OverheadIgnored is the overhead of a batch that does not count as load.
const OverheadIgnored = 30 * time.Millisecond

type batch struct {
	commands int
	took     time.Duration
}

// Begin records that the state machine begins a batch of commands. End must follow.
func (m *Meter) Begin(commands int, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = commands
	m.began = now
}

// End records the time that the batch has taken. skipped says that the state machine already had its commands.
func (m *Meter) End(took time.Duration, skipped bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	b := batch{m.running, took}
	m.running = 0
	if b.commands == 0 || skipped {
		return
	}

	// A much larger batch is the better sample too, so that one slow command is soon forgotten.
	commands := int64(b.commands) * commandUnit
	if took >= sampleTime || commands >= 2*m.commands {
		m.took = 0
		m.commands = 0
		m.batches = 0
	}
	m.took += took - m.took/4
	m.commands += commands - m.commands/4
	m.batches += 1 - m.batches/4

	m.noteOverhead(b)
	m.ownShare = max(1-m.batches*float64(m.overhead)/float64(max(m.took, 1)), 0)
	m.totals.Commands += int64(b.commands)
	m.totals.Took += took - min(m.overhead, OverheadIgnored)
}

// noteOverhead updates the overhead. Without it, smaller batches would raise the cost of a command, which would make the
// batches smaller still.
//
// The overhead is the time of an empty batch, on the line through two batches of which one is at least twice as large.
// It never exceeds the time of either, or of a later batch. Until there are two such batches, any two sizes will do: under a
// load that lasts from the start, the gate makes all batches similar.
func (m *Meter) noteOverhead(b batch) {
	small, large := m.reference, b
	if small.commands > large.commands {
		small, large = large, small
	}

	distinct := large.commands >= 2*small.commands
	if distinct || (!m.settled && large.commands > small.commands) {
		perCommand := max(large.took-small.took, 0) / time.Duration(large.commands-small.commands)
		// If the small batch has taken far less than its commands alone would, the costs have changed between the two.
		consistent := 2*small.took > perCommand*time.Duration(small.commands)
		m.settled = m.settled || (distinct && consistent)
		m.overhead = min(small.took-perCommand*time.Duration(small.commands), large.took)
		m.reference = b
	}
	m.overhead = max(min(m.overhead, b.took, overheadMax), 0)
}

// Totals returns the sums over all batches.
func (m *Meter) Totals(now time.Time) Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	totals := m.totals
	totals.Busy = totals.Took
	if m.running > 0 {
		totals.Busy += max(now.Sub(m.began)-OverheadIgnored, 0)
	}
	return totals
}

// BacklogMax returns the backlog from which a [Gate] is closed, if commits do not pause. It leaves out up to extraMax,
// which the caller must allow for.
func (m *Meter) BacklogMax() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return backlogLimit(m.overhead)
}

// Overhead returns the part of a batch's time that does not depend on its size.
func (m *Meter) Overhead() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.overhead
}

// Gate returns the gate of a log that has unapplied entries, and whose commits take the given time. The backlog may grow
// by pause, a result of [Pauses.Longest], so that the state machine does not idle during the next such pause.
func (m *Meter) Gate(now time.Time, unapplied int, commit, pause time.Duration) Gate {
	m.mu.Lock()
	defer m.mu.Unlock()

	// An estimate that rests on few commands must not fill the log. That is no reason to refuse any caller, though.
	unproven := backlogMax / time.Duration(firstCommands+trustedCommands*m.totals.Commands)
	cost := m.took * commandUnit / time.Duration(max(m.commands, 1))
	own := time.Duration(float64(cost) * m.ownShare)

	var elapsed time.Duration
	if m.running > 0 {
		elapsed = now.Sub(m.began)
		// After a small batch, a large one would otherwise keep the gate closed until it ends, and the next would be small again.
		cost = min(cost, max(own+m.overhead/time.Duration(m.running), cost/discountMax))
	}
	return Gate{
		Now:      now,
		entries:  unapplied,
		commit:   commit,
		overhead: m.overhead,
		pause:    pause,
		whole:    newBacklog(max(cost, unproven), unapplied, m.running, elapsed),
		own:      newBacklog(own, unapplied, m.running, max(elapsed-m.overhead, 0)),
	}
}
