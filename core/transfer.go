package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// Leadership transfer (dissertation §3.10): the leader refuses proposals, brings the
// target's log up to its own, and asks the target to campaign at once. The request is valid
// only in the leader's term, and is repeated because messages get lost. A transfer that has
// not succeeded within ElectionTicks is aborted.

// transfer is the leadership transfer in progress. It outlives the leader role, because its outcome is known only when
// a message from the next leader arrives.
type transfer struct {
	cause  transferCause
	tagged bool
	tag    uint64
	target ReplicaID
	// elapsedTicks is the time since the transfer started, and askedTicks is the time since the last TimeoutNow. asked
	// is set once a TimeoutNow has been sent.
	elapsedTicks uint32
	askedTicks   uint32
	asked        bool
}

// transferCause is why leadership is transferred.
type transferCause uint8

const (
	transferNone      transferCause = iota
	transferAsked                   // the host, by InputTransfer
	transferResigned                // the host, by InputResign
	transferRemoved                 // this leader is no longer a voter
	transferStalled                 // this leader's disk has stalled
	transferPreferred               // a voter of higher priority has caught up
)

func (h *transfer) active() bool { return h.cause != transferNone }

// preferredTimeouts is how many upper election timeouts (twice ElectionTicks) a leader
// waits before it transfers leadership to a voter of higher priority. Each attempt doubles
// the wait before the next, up to preferredDoublings times.
const (
	preferredTimeouts  = 4
	preferredDoublings = 6
)

// preference records this replica's transfers to a higher-priority voter, even after it has stopped leading. These
// transfers are automatic, so they back off exponentially if they fail or do not last.
type preference struct {
	target   ReplicaID
	attempts uint32 // transfers to it that have not yet proved to last
	// ledTicks is how long the target has been the leader without interruption.
	ledTicks uint32
}

// tickPreference forgets the earlier transfers once the target has led for as long as the
// next attempt would have had to wait.
func (r *Raft) tickPreference(n uint32) {
	p := &r.preference
	switch {
	case p.attempts == 0:
	case r.leader != p.target:
		p.ledTicks = 0
	default:
		p.ledTicks = saturatingAdd(p.ledTicks, n)
		if p.ledTicks >= r.preferredAfter() {
			*p = preference{}
		}
	}
}

// handleTransfer starts a transfer that the host requested. It takes precedence over an automatic transfer to a
// higher-priority voter.
func (r *Raft) handleTransfer(tag uint64, target ReplicaID, out *Ready) {
	switch {
	case r.role != RoleLeader:
		r.refuse(out, tag, RefusedNotLeader)
	case r.transfer.active() && (target == r.cfg.ID || r.transfer.cause != transferPreferred):
		r.refuse(out, tag, RefusedTransferring)
	case target == r.cfg.ID:
		out.Done = append(out.Done, Done{tag, target})
	case r.transfer.active() && (target == 0 || target == r.transfer.target):
		r.transfer.cause = transferAsked // already in progress
		r.transfer.tagged, r.transfer.tag = true, tag
	case !r.beginTransfer(transferAsked, target, out):
		r.refuse(out, tag, RefusedNoTarget)
	default:
		r.transfer.tagged, r.transfer.tag = true, tag
	}
}

// handleCampaign campaigns now, unless this replica was in contact with a leader within the minimum election timeout.
// In that case the host can ask that leader for a transfer.
func (r *Raft) handleCampaign(tag uint64, out *Ready) {
	switch {
	case r.role == RoleLeader:
		out.Done = append(out.Done, Done{tag, r.cfg.ID})
	case !r.mayCampaign():
		r.refuse(out, tag, RefusedNotVoter)
	case r.hasRecentLeader() && !r.canElectItself():
		// The leader's lease may rest on this replica's promise. Voters that have lost contact with the leader would
		// not protect it.
		r.refuse(out, tag, RefusedLeaderHeard)
	default:
		out.Done = append(out.Done, Done{tag, 0})
		if r.role == RoleFollower {
			r.becomePreCandidate(out)
		}
	}
}

// handleResign makes sure that this replica does not lead, and does not campaign until it
// is restarted.
func (r *Raft) handleResign(tag uint64, out *Ready) {
	if r.role == RoleLeader && r.transfer.tagged {
		r.refuse(out, tag, RefusedTransferring)
		return
	}
	r.resigned = true
	switch {
	case r.role != RoleLeader:
		if r.role != RoleFollower {
			r.becomeFollower(out)
		}
		out.Done = append(out.Done, Done{tag, r.leader})
	case r.transfer.active() || r.beginTransfer(transferResigned, 0, out):
		r.transfer.cause = transferResigned
		r.transfer.tagged, r.transfer.tag = true, tag
	default:
		r.becomeFollower(out)
		out.Done = append(out.Done, Done{tag, 0})
	}
}

// beginTransfer begins a transfer to target or, if that is zero, to the best voter. It
// returns false if there is no voter to transfer to.
func (r *Raft) beginTransfer(cause transferCause, target ReplicaID, out *Ready) bool {
	best := r.bestVoter(target)
	if best == nil {
		return false
	}
	r.transfer = transfer{cause: cause, target: best.ID}
	if cause != transferAsked && cause != transferResigned {
		out.Events = append(out.Events, Event{EventTransfer, best.ID})
	}
	r.sendTimeoutNow(out)
	return true
}

// bestVoter returns the voter to transfer leadership to, or nil if there is none. Among the voters that are responding
// and able to campaign, it picks the longest log and then the highest priority. If only is not zero, no other voter is
// considered.
func (r *Raft) bestVoter(only ReplicaID) *progress.Progress {
	var best *progress.Progress
	for _, id := range r.latestConfiguration().Voters {
		p := r.peer(id)
		if id == r.cfg.ID || (only != 0 && id != only) || r.quiet(p) || p.Unfit || p.Lost || p.State == progress.Snapshot {
			continue
		}
		if best == nil || p.Match > best.Match ||
			(p.Match == best.Match && r.latestConfiguration().Member(id).Priority > r.latestConfiguration().Member(best.ID).Priority) {
			best = p
		}
	}
	return best
}

// sendTimeoutNow asks the target to campaign, if it has the whole log.
func (r *Raft) sendTimeoutNow(out *Ready) {
	h := &r.transfer
	if r.role != RoleLeader || r.peer(h.target).Match != r.log.lastIndex() {
		return
	}
	h.asked, h.askedTicks = true, 0
	// The message may arrive at any time from now on, and the target may then win an election even though the followers
	// are in contact with this leader.
	r.lead.leaseVoid = true
	r.message(out, KindTimeoutNow, h.target, false).TimeoutNow.Last = r.log.last()
}

// tickTransfer repeats the request to the target, and aborts the transfer after
// ElectionTicks.
func (r *Raft) tickTransfer(n uint32, out *Ready) {
	h := &r.transfer
	if r.role == RoleLeader {
		r.lead.preferredTicks = saturatingAdd(r.lead.preferredTicks, n)
	}
	if !h.active() {
		return
	}
	h.elapsedTicks = saturatingAdd(h.elapsedTicks, n)
	h.askedTicks = saturatingAdd(h.askedTicks, n)
	switch {
	case h.elapsedTicks >= r.failureTicks():
		r.abortTransfer(out)
	case h.asked && h.askedTicks >= r.cfg.HeartbeatTicks:
		r.sendTimeoutNow(out)
	}
}

// abortTransfer aborts the transfer. The leader remains leader unless it has resigned or was removed. It reports
// EventTransferAborted. A replica that is no longer the leader cannot know whether the target won, so it reports the
// event only if the host requested the transfer.
func (r *Raft) abortTransfer(out *Ready) {
	h := r.transfer
	r.transfer = transfer{}
	if r.role == RoleLeader || h.tagged {
		out.Events = append(out.Events, Event{EventTransferAborted, h.target})
	}
	if r.role == RoleLeader && h.stepsDown() {
		r.becomeFollower(out)
	}
	switch {
	case !h.tagged:
	case h.cause == transferResigned:
		out.Done = append(out.Done, Done{h.tag, r.leader})
	default:
		r.refuse(out, h.tag, RefusedTransferAborted)
	}
	if r.role == RoleLeader {
		r.lead.preferredTicks = 0
	}
}

// endTransfer answers the caller that asked for the transfer, if any, now that the leader
// is known.
func (r *Raft) endTransfer(leader ReplicaID, out *Ready) {
	h := r.transfer
	r.transfer = transfer{}
	switch {
	case !h.tagged:
	case leader == h.target || h.cause == transferResigned:
		out.Done = append(out.Done, Done{h.tag, leader})
	default:
		r.refuse(out, h.tag, RefusedLeadershipLost)
	}
}

// handleTimeoutNow campaigns at once, at the leader's request.
func (r *Raft) handleTimeoutNow(m *Message, out *Ready) {
	if m.Term < r.term {
		return // the transfer is over; its leader knows of the newer term, or will
	}
	r.followLeader(m.From, out)
	switch {
	case !r.mayTakeOver():
		r.message(out, KindAppendEntriesResponse, m.From, false).AppendEntriesResponse.Unfit = true
	case r.log.matches(m.TimeoutNow.Last):
		r.becomeCandidate(true, out)
	}
}

// mayTakeOver reports whether this replica could win an election in the time that a leader
// allows for a transfer. With a slow disk it would campaign only after the leader has given
// up the transfer, and would depose that leader although its own log is out of date by
// then.
func (r *Raft) mayTakeOver() bool {
	if !r.cfg.takesOverWithPatience() {
		return r.mayCampaign() && !r.diskSlow()
	}
	return r.mayCampaign() && r.missing == (EntryID{}) && r.diskPace() <= r.failureTicks()/2
}

// targetUnfit ends a transfer to a voter that cannot take over. A leader that must step
// down, or whose disk has stalled, tries the next best voter, in the time that is left.
func (r *Raft) targetUnfit(out *Ready) {
	h := &r.transfer
	if best := r.bestVoter(0); (h.stepsDown() || h.cause == transferStalled) && best != nil {
		out.Events = append(out.Events, Event{EventTransferAborted, h.target})
		if h.cause != transferResigned {
			out.Events = append(out.Events, Event{EventTransfer, best.ID})
		}
		h.target, h.asked = best.ID, false
		r.sendTimeoutNow(out)
		return
	}
	r.abortTransfer(out)
}

// stepsDown reports whether the leader steps down even if no voter takes over.
func (h *transfer) stepsDown() bool {
	return h.cause == transferResigned || h.cause == transferRemoved
}

// tickDisk detects a stalled disk. A leader then transfers leadership, because it cannot make its own log durable. If
// no other voter can take over, or their disks are no better, it remains leader, since it can still serve reads.
func (r *Raft) tickDisk(n uint32, wasStalled bool, out *Ready) {
	if !r.diskBehind() {
		r.stalledTicks, r.sharedTicks = 0, 0
		return
	}
	n = saturatingAdd(r.stalledTicks, n) - r.stalledTicks
	r.stalledTicks, r.sharedTicks = r.stalledTicks+n, r.sharedTicks+n-min(n, r.outpacedTicks())
	r.reportStall(wasStalled, out)
	if r.diskStalledAlone() && r.role == RoleLeader && !r.transfer.active() {
		r.beginTransfer(transferStalled, 0, out)
	}
}

func (r *Raft) reportStall(before bool, out *Ready) {
	if r.diskStalled() && !before {
		out.Events = append(out.Events, Event{EventDiskStalled, r.cfg.ID})
	}
}

// outpacedTicks returns for how much longer another voter's disk is known to do better than this leader's: it is
// ahead, and has either the whole log or recent progress. A replica that does not lead cannot compare, and assumes so.
func (r *Raft) outpacedTicks() (ticks uint32) {
	if r.role != RoleLeader || !r.cfg.comparesPeerDisks() {
		return ^uint32(0)
	}
	for _, id := range r.latestConfiguration().Voters {
		switch p := r.peer(id); {
		case p.Match <= r.log.persistedIndex:
		case p.Match == r.log.lastIndex():
			return ^uint32(0)
		default:
			until := p.MatchSince + uint64(r.cfg.ElectionTicks/2)
			ticks = max(ticks, uint32(until-min(until, r.lead.ticks)))
		}
	}
	return ticks
}

// A voter that has the whole log has nothing to write, so its disk may have stalled too without a sign. Halfway to a
// stall, the leader therefore appends a no-op. A voter that does not store it no longer counts as doing better.

// unprovenTicks returns for how long this leader's disk has made no progress while some voter had the whole log. ok is
// false if there is no such voter, or if a no-op could not change the leader's verdict.
func (r *Raft) unprovenTicks() (ticks uint32, ok bool) {
	if r.log.persistedIndex == r.log.lastIndex() || !r.cfg.testsIdleDisks() || r.diskStalledAlone() || r.transfer.active() {
		return 0, false
	}
	for _, id := range r.latestConfiguration().Voters {
		if p := r.peer(id); p.Match == r.log.lastIndex() {
			ticks = max(ticks, uint32(min(r.lead.ticks-p.MatchSince, uint64(r.stalledTicks))))
			ok = true
		}
	}
	return ticks, ok
}

// unprovenTicksMax is rounded up, so that a second no-op is not due before the verdict.
func (r *Raft) unprovenTicksMax() uint32 { return (r.stallTicks() + 1) / 2 }

// probeDisks appends the no-op when it is due.
func (r *Raft) probeDisks(out *Ready) {
	if ticks, ok := r.unprovenTicks(); ok && ticks >= r.unprovenTicksMax() {
		r.appendAfter(r.log.lastIndex(), out)
	}
}

// diskMoved records that a write became durable and how long it took. Earlier measurements decay by a quarter each
// time. A stall counts as one election timeout, however long it was: enough to keep this replica from taking over for a
// while, but not enough to delay the detection of the next stall.
func (r *Raft) diskMoved() {
	before, took := r.diskPace(), r.stalledTicks
	if took >= r.stallTicks() {
		took = min(took, r.cfg.ElectionTicks)
	}
	r.diskTicks, r.diskMeasured = max(before-(before+3)/4, took), r.ticks
	r.diskWrites = min(r.diskWrites+1, stallWrites)
	r.stalledTicks, r.sharedTicks = 0, 0
}

// noteCovered is called before a durable snapshot replaces the log up to an index. If that overtakes the log's own writes,
// the disk has made progress, although it does not tell how long a write takes.
func (r *Raft) noteCovered(to Index) {
	if to > r.log.persistedIndex && r.cfg.snapshotEndsStall() {
		r.stalledTicks = 0
		r.sharedTicks = 0
	}
}

// diskPaceTimeouts is the number of election timeouts without a write after which diskPace
// is halved: one slow write must not count forever.
const diskPaceTimeouts = 20

// diskPace estimates how long a write takes on this replica's disk, in ticks.
func (r *Raft) diskPace() uint32 {
	if r.diskTicks == 0 {
		return 0
	}
	return r.diskTicks >> min((r.ticks-r.diskMeasured)/(diskPaceTimeouts*uint64(r.cfg.ElectionTicks)), 31)
}

// diskSlow reports whether two writes, a candidate's vote and then a voter's, may take
// longer than an election timeout.
func (r *Raft) diskSlow() bool { return r.diskPace() > r.cfg.ElectionTicks/2 }

// diskBehind reports whether anything is waiting to become durable.
func (r *Raft) diskBehind() bool {
	return r.durableTerm != r.term || r.durableVote != r.vote || r.log.persistedIndex != r.log.lastIndex()
}

// A disk counts as stalled when nothing has become durable for stallFactor times its usual write latency. The threshold
// is at least stallTicksMin and one election timeout, and at most stallTimeouts election timeouts. The usual latency is
// known after stallWrites writes. A disk that is slow but makes progress is no reason to give up or avoid leadership,
// because the other replicas can commit without it.
const (
	stallFactor   = 8
	stallTicksMin = 30
	stallTimeouts = 10
	stallWrites   = 8
)

// stallTicks returns after how many ticks without progress this replica's disk is stalled.
func (r *Raft) stallTicks() uint32 {
	if r.diskWrites < stallWrites {
		return r.stallTicksMax()
	}
	return min(max(stallFactor*(r.diskPace()+1), stallTicksMin, r.cfg.ElectionTicks)+r.patience, r.stallTicksMax())
}

// stallTicksMax returns the upper bound on stallTicks.
func (r *Raft) stallTicksMax() uint32 { return stallTimeouts * r.cfg.ElectionTicks }

// diskStalledAlone reports whether this replica's disk has stalled while others may have worked.
func (r *Raft) diskStalledAlone() bool { return r.stalledTicks-r.sharedTicks >= r.stallTicks() }

// diskStalled also covers a stall that all disks share. Proposals wait for that as long as a stall can go undetected.
func (r *Raft) diskStalled() bool { return r.diskStalledAlone() || r.stalledTicks >= r.stallTicksMax() }

func (r *Raft) preferredAfter() uint32 {
	return preferredTimeouts * 2 * r.cfg.ElectionTicks << min(r.preference.attempts, preferredDoublings)
}

// tickPreferred transfers leadership to a voter of higher priority that has everything
// committed (under load no follower ever has the whole log). The leader first waits for a
// while, so that leadership does not move back and forth.
func (r *Raft) tickPreferred(out *Ready) {
	if best := r.preferred(); best != 0 && !r.transfer.active() {
		r.lead.preferredTicks = 0
		if best != r.preference.target {
			r.preference = preference{target: best}
		}
		r.preference.attempts++
		r.beginTransfer(transferPreferred, best, out)
	}
}

// preferred returns the voter that leadership should be transferred to now, or zero. A
// voter that has restarted must first write something: until then it does not know how slow
// its disk is.
func (r *Raft) preferred() (best ReplicaID) {
	c := r.latestConfiguration()
	if len(c.Members) == 0 || r.lead.preferredTicks < r.preferredAfter() {
		return 0
	}
	own := c.Member(r.cfg.ID).Priority
	for _, id := range c.Voters {
		p, priority := r.peer(id), c.Member(id).Priority
		if priority > own && !r.quiet(p) && !p.Unfit && p.Match >= r.log.commitIndex && p.Match > p.BootLast {
			best, own = id, priority
		}
	}
	return best
}
