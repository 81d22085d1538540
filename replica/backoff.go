package replica

// The delays between snapshots on a disk that fails.
//
// A snapshot may copy the whole state, so a replica that retried at once would keep a full or damaged disk busy. Two kinds of
// failure therefore delay the next snapshot: a save that fails (saveBackoff), and a saved snapshot that cannot be read back
// (replacement). The invariant is that a delay is at most 64 minimum election timeouts, and that only a new failure starts one.
//
//	consecutive failures                 1    2    3    4    5    6    7 and more
//	timeouts after a failed save         2    4    8   16   32   64   64
//	timeouts after an unreadable one     0    2    4    8   16   32   64
//
// With a timeout of 10 ticks, for example, the third consecutive failed save is retried after 80 ticks. The planner owns these
// values, ticks them, and decides which snapshots each one delays.

// retryFactorMax bounds a delay, in minimum election timeouts.
const retryFactorMax = 64

// backoffTicks returns 2^doublings election timeouts, but at most retryFactorMax of them.
func backoffTicks(doublings, electionTicks uint32) uint64 {
	const doublingsMax = 8 // beyond retryFactorMax, and far from an overflow
	factor := min(uint64(1)<<min(doublings, doublingsMax), retryFactorMax)
	return factor * uint64(electionTicks)
}

// countdown is a delay. The zero countdown is over.
type countdown struct{ ticksLeft uint64 }

// delays reports whether the delay is still running.
func (c *countdown) delays() bool { return c.ticksLeft > 0 }

func (c *countdown) endDelay() { c.ticksLeft = 0 }

// tick shortens the delay by n ticks, and reports whether this call has ended it.
func (c *countdown) tick(n uint32) (ended bool) {
	wasRunning := c.delays()
	c.ticksLeft -= min(c.ticksLeft, uint64(n))
	return wasRunning && !c.delays()
}

// saveBackoff delays one kind of snapshot after failed saves. The count and the error outlast the delay, so that a retry that
// fails too waits twice as long. The planner resets them after a successful save, and also when the delay is over and no
// snapshot is due. So a request that the host repeats only after the delay starts with the shortest delay again.
type saveBackoff struct {
	countdown
	failures uint32 // consecutive ones
	err      error  // of the last of them; nil if there is none
}

// fail records a failed save, starts the delay, and returns its length in ticks.
func (b *saveBackoff) fail(err error, electionTicks uint32) uint64 {
	b.failures++
	b.err = err
	b.ticksLeft = backoffTicks(b.failures, electionTicks)
	return b.ticksLeft
}

// reset forgets the failures, and ends the delay.
func (b *saveBackoff) reset() { *b = saveBackoff{} }

// replacement schedules a new snapshot when the latest cannot be read. A saveBackoff cannot do that: on a disk that accepts
// every write and returns nothing, each save succeeds and would reset it.
type replacement struct {
	countdown
	inARow uint32 // how many consecutive snapshots were found unreadable
	err    error  // not nil while the latest snapshot is known to be unreadable
}

// schedule records that the latest snapshot cannot be read. If the previous one was readable, there is no delay, because the
// damage is probably confined to its file.
func (r *replacement) schedule(err error, electionTicks uint32) {
	if r.err != nil {
		// Every attempt to send the same snapshot reports it again. Restarting the delay could postpone the replacement forever.
		return
	}

	if r.inARow > 0 {
		r.ticksLeft = backoffTicks(r.inARow, electionTicks)
	}
	r.inARow++
	r.err = err
}

// due reports whether the latest snapshot is unreadable, and the delay is over.
func (r *replacement) due() bool { return r.err != nil && !r.delays() }

// noteNewSnapshot records that a later snapshot has become the latest, so that nothing is left to replace.
func (r *replacement) noteNewSnapshot() {
	if r.err == nil {
		// The previous snapshot was never found unreadable, so the count starts again. Otherwise it stays, because the new
		// snapshot may turn out to be unreadable too.
		r.inARow = 0
	}
	r.err = nil
	r.endDelay()
}
