package backpressure

import "time"

// pauseMemory is for how long a pause counts. It spans several of the slowest syncs of a disk that still works.
const pauseMemory = 10 * time.Second

// Pauses remembers the longest recent time in which entries waited and none was committed. During such a pause, the state
// machine has only its backlog to work on. The zero value has seen no pause.
type Pauses struct {
	waiting bool
	since   time.Duration // of the wait
	longest time.Duration
	endedAt time.Duration // the longest
}

// Note records whether entries have been committed since the previous call, and whether any are waiting now. The time
// never decreases.
func (p *Pauses) Note(now time.Duration, committed, waiting bool) {
	if p.waiting && committed && now-p.since >= p.Longest(now) {
		p.longest = now - p.since
		p.endedAt = now
	}
	if committed || !p.waiting {
		p.since = now
	}
	p.waiting = waiting
}

// Current returns the length of the pause that is in progress, or zero.
func (p *Pauses) Current(now time.Duration) time.Duration {
	if !p.waiting {
		return 0
	}
	return now - p.since
}

// Longest returns the longest recent pause that has ended.
func (p *Pauses) Longest(now time.Duration) time.Duration {
	if now-p.endedAt >= pauseMemory {
		return 0
	}
	return p.longest
}
