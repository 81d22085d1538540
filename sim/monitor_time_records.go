package sim

import "github.com/seaworthy-raft/seaworthy/core"

// A restarted replica resumes its clock at its last entry, so restarts can lose the time between that entry and the leader's
// clock. A deadline is then late by as much. This file checks the part of propertyLogTime that bounds the delay. It does not wait
// for the restarts, but looks after each turn of a leader at what they would lose:
//
//  1. If all replicas crashed now, they would lose the age of the last entry. That may be a second, or a tenth of the time from
//     that entry to the next deadline. No scheduled deadline is shorter than that time.
//  2. A follower that has restarted passes its loss on if it leads next, and the losses of several rolling restarts would add up.
//     So once the leader has heard from the new process, the last entry may be only a heartbeat interval older than that moment.
//
// For example, a key is written at tick 100 and expires at tick 3,100, and a second has 100 ticks. The log needs another entry
// by tick 400. If a restarted follower answers at tick 120, and the heartbeat interval is 5 ticks, it needs one at once.
//
// A leader whose last entry is not applied yet, or that is transferring its leadership, is not judged. The loss may thus also
// include the latency of one write, or the time of a transfer.

// A timeRecordCheck follows the turns in which one process leads.
type timeRecordCheck struct {
	*host

	term  core.Term
	boots map[core.ReplicaID]core.Boot // of the peers that have answered in that term
	// neededTime is the log time that the last entry must have for the second rule.
	neededTime uint64
	// lateSince is the leader's clock at the first of the latest turns that have all broken a rule, or zero.
	lateSince uint64
}

func (c *timeRecordCheck) afterTurn() {
	if c.w.phase != phaseFaults {
		return // see recordPauser
	}
	timer := &c.machine.timer
	if !timer.scheduled {
		c.term = 0
		return
	}

	raft := c.replica.Core()
	s := raft.Status()
	c.noteStartedPeers(&s)

	last := raft.PositionTime(s.Last.Index)
	allowed := max(ticksPerSecond(c.w.scenario), (max(timer.due, last)-last)/10)
	late := s.Clock > last+allowed || last < c.neededTime
	judged := s.Applied == s.Last.Index && s.Successor == 0 && timer.due > s.Clock && c.replica.Halted() == nil

	// The leader has until its next tick, because a message may have ended its excuse.
	switch {
	case !late || !judged:
		c.lateSince = 0
	case c.lateSince == 0:
		c.lateSince = s.Clock
	case s.Clock > c.lateSince && last < c.neededTime:
		c.fail(propertyLogTime, "a peer has started with a clock that is at least %d ticks behind, and it appends no entry "+
			"to correct that, although something is due at %d", c.neededTime-last, timer.due)
	case s.Clock > c.lateSince:
		c.fail(propertyLogTime, "its clock shows %d and its last entry %d, so a restart would delay what is due at %d by more "+
			"than %d ticks", s.Clock, last, timer.due, allowed)
	}
}

// noteStartedPeers raises neededTime if a peer has answered with a new boot number since the previous turn.
func (c *timeRecordCheck) noteStartedPeers(s *core.Status) {
	raft := c.replica.Core()
	followed := c.term == s.Term // otherwise, the moments of the earlier answers are unknown
	if !followed {
		*c = timeRecordCheck{host: c.host, term: s.Term, boots: map[core.ReplicaID]core.Boot{}}
	}

	// If entries are in flight, the state machine may have scheduled something only after the answer.
	counts := followed && s.Applied == s.Last.Index
	raft.Peers(func(p *core.Progress) {
		if p.Boot <= c.boots[p.ID] {
			return
		}
		c.boots[p.ID] = p.Boot
		if counts && !p.Lost { // a peer that has lost its disk does not lead, so its clock does not matter
			c.neededTime = s.Clock - min(s.Clock, uint64(raft.Settings().HeartbeatTicks))
		}
	})
}
