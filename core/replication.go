package core

import "github.com/seaworthy-raft/seaworthy/core/progress"

// replicate sends every peer what it lacks, as far as its window allows.
func (r *Raft) replicate(out *Ready) {
	for i := range r.lead.peers {
		if p := &r.lead.peers[i]; p.ID != r.cfg.ID {
			r.sendEntries(p, out)
		}
	}
}

// sendEntries sends one probe, or streams until the window is full.
func (r *Raft) sendEntries(p *progress.Progress, out *Ready) {
	if p.Lost {
		return
	}
	for {
		switch p.State {
		case progress.Probe:
			if p.ProbeSent {
				return
			}
		case progress.Replicate:
			if p.Next > r.log.lastIndex() || p.Window.Full() {
				return
			}
		case progress.Snapshot:
			return
		}
		if p.Next <= r.log.base.Index && r.quiet(p) {
			return
		}
		if p.Next <= r.sendableBase() {
			r.startStream(p, out)
			return
		}
		bytesMax := r.cfg.Limits.MessageBytes
		if p.State == progress.Replicate {
			room := p.Window.Room()
			if p.Window.Len() > 0 && room < min(bytesMax, r.cfg.Limits.InflightBytes/2) && r.log.bytesAfter(p.Next-1) > room {
				return // avoid silly window syndrome (RFC 813): each small message would free space only for another small one
			}
			bytesMax = min(bytesMax, room)
		}
		entries, bytes, ok := r.nextEntries(p, bytesMax, out)
		if !ok {
			return
		}
		r.sendAppend(p, entries, out)
		if p.State == progress.Probe {
			p.ProbeSent, p.ProbeLast = true, p.Next-1+Index(len(entries))
			return
		}
		p.Next += Index(len(entries))
		p.Window.Add(p.Next-1, bytes)
	}
}

// nextEntries returns the entries from p.Next on that fit into bytesMax. ok is false if they must be fetched first.
func (r *Raft) nextEntries(p *progress.Progress, bytesMax uint64, out *Ready) (entries []Entry, bytes uint64, ok bool) {
	if p.Next > r.log.base.Index {
		entries, bytes = r.log.page(p.Next, r.log.lastIndex(), bytesMax)
		return entries, bytes, true
	}
	g := r.fetch(p.ID, p.Next, out)
	if g == nil {
		return nil, 0, false
	}
	entries, bytes = g.from(p.Next, bytesMax)
	return entries, bytes, true
}

// sendAppend sends the entries after p.Next-1, a position that must be in memory.
func (r *Raft) sendAppend(p *progress.Progress, entries []Entry, out *Ready) {
	prev := p.Next - 1
	term, chain, _ := r.positionBefore(p)
	a := &r.message(out, KindAppendEntries, p.ID, false).AppendEntries
	a.Prev, a.PrevDigest = EntryID{Term: term, Index: prev}, chain
	a.Commit, a.Round, a.Sent = r.log.commitIndex, r.lead.reads.round, r.lead.ticks
	a.Entries, a.Found = entries, r.recoveredBoot(p)
	p.ToldCommit = a.Commit
	if p.Leaving && r.cfg.keepsRemovedPeerUntilVerified() { // it commits only what this append verifies
		p.ToldCommit = min(a.Commit, prev+Index(len(entries)))
	}
}

// sendHeartbeats sends every peer the commit index and the current ReadIndex round. A heartbeat follows everything sent
// before it, so its rejection shows that an append was lost.
func (r *Raft) sendHeartbeats(out *Ready) {
	r.lead.heartbeatElapsed = 0
	for i := range r.lead.peers {
		p := &r.lead.peers[i]
		switch {
		case p.ID == r.cfg.ID:
		case p.Lost:
			r.sendDiskLost(p, out)
		case p.State == progress.Snapshot, p.Next <= r.log.base.Index && r.quiet(p):
			// A quiet peer gets neither a snapshot nor stored entries until it has answered this.
			r.sendBareHeartbeat(p, out)
		case p.Next <= r.sendableBase():
			r.startStream(p, out)
			if p.State != progress.Snapshot {
				r.sendBareHeartbeat(p, out)
			}
		case !r.knowsPosition(p):
			r.sendBareHeartbeat(p, out)
			r.fetch(p.ID, p.Next, out)
		case p.Busy:
			// The response to entries waits for the follower's disk, but the response to a heartbeat does not.
			r.sendAppend(p, nil, out)
			p.ProbeSent = false
			r.sendEntries(p, out)
		default:
			r.sendAppend(p, nil, out)
			if p.State == progress.Probe {
				p.ProbeSent, p.ProbeLast = true, p.Next-1
			}
		}
	}
}

// sendBareHeartbeat sends a heartbeat after the start of the log, which matches every log.
func (r *Raft) sendBareHeartbeat(p *progress.Progress, out *Ready) {
	a := &r.message(out, KindAppendEntries, p.ID, false).AppendEntries
	a.Round, a.Sent = r.lead.reads.round, r.lead.ticks
}

func (r *Raft) knowsPosition(p *progress.Progress) bool {
	_, _, ok := r.positionBefore(p)
	return ok
}

// handleAppendEntriesResponse learns how far a follower's log matches.
func (r *Raft) handleAppendEntriesResponse(m *Message, out *Ready) {
	if r.noteMissing(m, out) || r.detectDiskLoss(m, out) {
		return
	}
	p := r.noteContact(m)
	if p == nil {
		return
	}
	a := &m.AppendEntriesResponse
	r.noteBlocked(p, a)
	if a.WantsEntry {
		r.appendAfter(a.Hint.Index, out)
	}
	r.noteMatch(p, a, out)
	// This may send heartbeats, which start a snapshot transfer to any peer that is known to need one.
	r.noteAnswer(p, a.Round, a.Sent, out)
	p.Unfit = a.Unfit
	if p.Unfit && p.ID == r.transfer.target {
		r.abandonTarget(out)
		if r.role != RoleLeader {
			return
		}
	}
	if !a.Reject {
		r.resumeWaiters(p, a, out)
	}
}

// noteMatch learns how far p's log matches, and sends it what comes next.
func (r *Raft) noteMatch(p *progress.Progress, a *AppendEntriesResponse, out *Ready) {
	if a.Reject {
		// Send even if the rejection is stale: it may be the peer's first message since a restart, and then nothing is
		// in flight to it.
		r.noteRejection(p, a)
		r.sendEntries(p, out)
		return
	}
	news := p.Accepted(a.Match, r.lead.ticks)
	if news {
		r.noteCatchUp(p.ID)
	}
	switch p.State {
	case progress.Probe:
		switch {
		case p.Agreed(a.Prev):
			p.StreamOn()
		case p.Next <= r.sendableBase() && r.nextAfter(a.Hint) > r.sendableBase() && r.cfg.heartbeatSparesSnapshot():
			// Acknowledgements were lost, and the peer's log is long enough to do without a snapshot.
			p.BecomeProbe(r.nextAfter(a.Hint))
		case a.Match < p.Next-1 && r.cfg.limitsRetransmission():
			// This acknowledges an append from before the probe, and must not reopen the window.
		case p.Probed(a.Match, news):
			p.BecomeReplicate()
		}
	case progress.Replicate:
	case progress.Snapshot:
		if p.Match >= r.sendableBase() {
			p.BecomeReplicate() // caught up by other means
		} else {
			r.repeatChunk(p, out)
		}
	}
	if news && p.Match > r.log.commitIndex {
		r.leaderCommit(out)
	}
	r.releaseSending(out)
	r.sendEntries(p, out)
}

// noteRejection goes back to probing p, unless the rejection is stale.
func (r *Raft) noteRejection(p *progress.Progress, a *AppendEntriesResponse) {
	if p.State == progress.Replicate && a.Prev > p.Match && r.cfg.limitsRetransmission() {
		if a.Prev >= p.Next {
			return // the append was sent before the leader last went back
		}
		p.Window.BackOff()
	}
	p.Refused(a.Prev, r.nextAfter(a.Hint))
}

// resumeWaiters continues what has waited for p's log to catch up: a transfer to p, its
// promotion, or its removal, which it learns from the log. It may drop p from the peers: the
// caller must not use p afterwards.
func (r *Raft) resumeWaiters(p *progress.Progress, a *AppendEntriesResponse, out *Ready) {
	if p.ID == r.transfer.target && !r.transfer.timeoutNowSent {
		r.sendTimeoutNow(out)
	}
	r.catchUp(p, a)
	if p.Leaving {
		r.dropLeaving()
	}
}

// nextAfter returns where to probe a follower whose log may match up to hint: just after
// the last entry of this log that may match it. If this log no longer holds that position,
// the follower needs a snapshot.
func (r *Raft) nextAfter(hint EntryID) Index {
	may := r.log.conflict(hint)
	if len(r.stored.runs) > 0 && (hint.Index < r.log.base.Index || may.Term > hint.Term) {
		may = r.stored.conflict(hint)
	}
	if may.Term > hint.Term {
		return may.Index
	}
	return may.Index + 1
}
