package core

import "fmt"

// Settings is the part of a Config that InputConfigure can change at run time.
//
// Limits are local to each replica and take effect immediately. If a limit shrinks, data that is already in flight
// stays, and nothing is added until usage is below the limit. Pending reads beyond the limit are refused.
//
// ElectionTicks and HeartbeatTicks affect the whole cluster, because a leader's lease rests on its followers' promise
// not to vote for another replica for their ElectionTicks. Change them in two rounds:
//
//  1. Send the new values to every replica.
//  2. Update the configuration that each replica reads at startup; a replica that restarts before this needs round 1
//     again. Once all replicas run with the new values, send them to every replica again with Everywhere set.
//
// Between the rounds, a replica withholds its vote for the longer election timeout, bases its lease on the shorter one,
// and uses the shorter heartbeat interval. Replicas with old and new values therefore work together safely.
type Settings struct {
	Limits         Limits
	ElectionTicks  uint32
	HeartbeatTicks uint32
	// Everywhere asserts that every replica in the cluster has received these values of ElectionTicks and
	// HeartbeatTicks.
	Everywhere bool
}

// timing is what all replicas of a cluster have in common, except during a change.
type timing struct {
	electionTicks, heartbeatTicks uint32
}

// Settings returns the most recently configured settings, with Everywhere unset. The caller can modify them and pass
// them to InputConfigure.
func (r *Raft) Settings() Settings {
	return Settings{Limits: r.cfg.Limits, ElectionTicks: r.requested.electionTicks, HeartbeatTicks: r.requested.heartbeatTicks}
}

// handleConfigure applies new settings, or returns what is wrong with them and changes
// nothing.
func (r *Raft) handleConfigure(s *Settings, out *Ready) error {
	cfg := r.cfg
	cfg.Limits, cfg.ElectionTicks, cfg.HeartbeatTicks = s.Limits, s.ElectionTicks, s.HeartbeatTicks
	if err := checkConfig(&cfg); err != nil {
		return err
	}
	next := timing{s.ElectionTicks, s.HeartbeatTicks}
	switch {
	case s.Everywhere && next != r.requested:
		return fmt.Errorf("%w: Everywhere is set with an election timeout of %d ticks and a heartbeat every %d, but this replica was told %d and %d: tell every replica without Everywhere first",
			ErrConfig, next.electionTicks, next.heartbeatTicks, r.requested.electionTicks, r.requested.heartbeatTicks)
	case r.requested != r.agreed && next != r.requested && next != r.agreed:
		return fmt.Errorf("%w: the change of the election timeout from %d to %d ticks is not finished: tell every replica the new ticks with Everywhere, or go back to the old ones",
			ErrConfig, r.agreed.electionTicks, r.requested.electionTicks)
	}
	r.requested = next
	if s.Everywhere {
		r.agreed = next
	}
	r.setLimits(&s.Limits, out)

	// A shorter timeout may turn a write that is already waiting into a stall.
	wasStalled := r.diskStalled()
	r.setTiming()
	r.reportStall(wasStalled, out)

	// With the new settings a timer may already be due.
	r.handleTick(&Input{}, out)
	return nil
}

// setTiming makes this replica promise the longer election timeout, and rely on the
// shorter.
func (r *Raft) setTiming() {
	before := r.cfg.ElectionTicks
	r.cfg.ElectionTicks = max(r.agreed.electionTicks, r.requested.electionTicks)
	r.cfg.HeartbeatTicks = min(r.agreed.heartbeatTicks, r.requested.heartbeatTicks)
	lease := min(r.agreed.electionTicks, r.requested.electionTicks)
	if lease > r.leaseTicks {
		// Followers that have answered up to now may have promised less.
		r.lead.leaseAfter = r.lead.ticks
	}
	r.leaseTicks = lease
	if r.cfg.ElectionTicks != before {
		if r.contactTicks >= before {
			r.contactTicks = r.cfg.ElectionTicks // still not in contact with a leader
		}
		r.restartElectionTimer()
	}
}

// setLimits applies new limits, and refuses the waiting reads beyond them.
func (r *Raft) setLimits(l *Limits, out *Ready) {
	r.cfg.Limits = *l
	for i := range r.lead.peers {
		r.lead.peers[i].Window.Resize(l.InflightMessages, l.InflightBytes)
	}
	c, f := &r.lead.reads, &r.follower.reads
	c.next.trim(r, max(0, c.len()-int(l.Reads)), out)
	c.out.trim(r, max(0, c.len()-int(l.Reads)), out)
	for i := len(c.earlier) - 1; i >= 0; i-- {
		s := &c.earlier[i].reads
		s.trim(r, min(len(s.tags), c.len()-int(l.Reads)), out)
	}
	for f.len() > int(l.Reads) {
		if len(f.next) > 0 {
			f.next = r.refuseLast(f.next, out)
			continue
		}
		f.sent = r.refuseLast(f.sent, out)
		if len(f.sent) == 0 {
			f.dropLatest()
		}
	}
}

// trim refuses the last n reads, or all if there are fewer.
func (s *sharedReads) trim(r *Raft, n int, out *Ready) {
	for ; n > 0 && len(s.tags) > 0; n-- {
		s.tags = r.refuseLast(s.tags, out)
	}
	for ; n > 0 && len(s.requests) > 0; n-- {
		id := s.requests[len(s.requests)-1]
		s.requests = s.requests[:len(s.requests)-1]
		r.refuseRequest(out, id, RefusedReadsFull)
	}
}

func (r *Raft) refuseLast(tags []uint64, out *Ready) []uint64 {
	last := len(tags) - 1
	r.refuse(out, tags[last], RefusedReadsFull)
	return tags[:last]
}
