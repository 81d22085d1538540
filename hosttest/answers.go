package hosttest

import "github.com/seaworthy-raft/seaworthy/core"

// requests holds the latest request of each tag. Reads have tags of their own.
type requests struct {
	proposals map[uint64]proposal
	reads     map[uint64]read
}

// proposal is a command, a membership change or a leadership request.
type proposal struct {
	entry   core.EntryID // from Ready.Accepted
	done    bool
	refusal core.RefusalReason
}

type read struct {
	confirmed bool
	index     core.Index
	// answered is Cluster.answered at the time of the request.
	answered core.Index
}

// Answered announces that a client is about to learn that its proposal, membership change or leadership request has
// succeeded. tag is the one that the core, or the Replica, got with that request.
func (p *Process) Answered(tag uint64) {
	if p == nil {
		return
	}
	c := p.cluster
	defer c.unlock()
	if !p.lock() {
		return
	}
	c.seen[sawAnswered] = true

	const success = "the host reports success for tag %d, but "
	q, known := p.requests.proposals[tag]
	e, committed := c.committed[q.entry.Index]
	switch {
	case !known:
		p.fail(trueOutcomes, success+"the core got no proposal with that tag; for a read, call Read", tag)
	case q.done:
	case q.refusal != core.RefusedNone:
		p.fail(trueOutcomes, success+"the core has refused it: %v", tag, q.refusal)
	case !committed:
		p.fail(trueOutcomes, success+"its entry %v is not committed", tag, q.entry)
	case e.EntryID != q.entry:
		p.fail(trueOutcomes, success+"its entry %v was replaced by %v", tag, q.entry, e.EntryID)
	default:
		c.answered = max(c.answered, q.entry.Index)
	}
}

// Refused announces that a client is about to learn that its proposal or membership change had no effect, and is safe
// to retry. tag is as in Answered. An unknown outcome needs no call, and neither does a read that has failed.
func (p *Process) Refused(tag uint64) {
	if p == nil {
		return
	}
	c := p.cluster
	defer c.unlock()
	if !p.lock() {
		return
	}
	c.seen[sawRefused] = true

	entry := p.requests.proposals[tag].entry
	if entry.Index == 0 {
		return // it never entered the log
	}

	const refusal = "the host reports that tag %d had no effect, but its entry %v "
	e, committed := c.committed[entry.Index]
	switch {
	case committed && e.EntryID == entry:
		p.fail(trueOutcomes, refusal+"is committed", tag, entry)
	case !committed && c.commitTerm <= entry.Term:
		p.fail(trueOutcomes, refusal+"may still be committed", tag, entry)
	}
}

// Read announces that the host is about to query its state machine for the InputRead with this tag. It is for hosts of
// the bare core: package replica serves reads itself.
func (p *Process) Read(tag uint64) {
	if p == nil {
		return
	}
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.seen[sawRead] = true

	const serves = "the host serves read %d from the state at entry %d, but "
	q, current := p.requests.reads[tag], p.readable()
	switch {
	case !q.confirmed:
		p.fail(readsCurrent, serves+"Ready.Reads has not confirmed it", tag, current)
	case current < q.index:
		p.fail(readsCurrent, serves+"its read index is %d", tag, current, q.index)
	case current < q.answered:
		p.fail(readsCurrent, serves+"a client had learned of entry %d before the read began", tag, current, q.answered)
	}
}

// readable returns the entry up to which a read sees the state. Without calls of Applied, that is at most what the core
// has delivered.
func (p *Process) readable() core.Index {
	if p.member.applies {
		return p.machine.current()
	}
	return max(p.machine.delivered, p.machine.ahead)
}

// noteRequests records the requests of an input.
func (p *Process) noteRequests(in *core.Input) {
	switch in.Kind {
	case core.InputPropose:
		for i := range in.Proposals {
			p.requests.proposals[in.Proposals[i].Tag] = proposal{}
		}
	case core.InputChange, core.InputTransfer, core.InputCampaign, core.InputResign:
		p.requests.proposals[in.Tag] = proposal{}
	case core.InputRead:
		p.requests.reads[in.Tag] = read{answered: p.cluster.answered}
	}
}

// noteOutcomes records what the latest step says about requests.
func (p *Process) noteOutcomes() {
	r, out, seen := &p.requests, &p.out, &p.cluster.seen
	for _, a := range out.Accepted {
		p.note(topicRequests, "the core accepts tag %d as entry %v", a.Tag, a.ID)
		r.proposals[a.Tag] = proposal{entry: a.ID}
	}
	for _, d := range out.Done {
		r.proposals[d.Tag] = proposal{done: true}
	}
	for _, f := range out.Refusals {
		p.note(topicRequests, "the core refuses tag %d: %v", f.Tag, f.Reason)
		// The tag may be that of a read, and a proposal with the same tag has an outcome already.
		q, known := r.proposals[f.Tag]
		if known && q == (proposal{}) {
			r.proposals[f.Tag] = proposal{refusal: f.Reason}
		}
	}

	for _, confirmed := range out.Reads {
		p.note(topicRequests, "the core confirms read %d at index %d", confirmed.Tag, confirmed.Index)
		r.reads[confirmed.Tag] = read{confirmed: true, index: confirmed.Index, answered: r.reads[confirmed.Tag].answered}
		seen[sawReadWait] = seen[sawReadWait] || confirmed.Index > p.readable()
	}

	if out.LostLeadership {
		p.note(topicRequests, "the core loses its leadership")
		status := p.raft.Status()
		seen[sawProposalOrphaned] = seen[sawProposalOrphaned] || status.Commit < status.Last.Index || out.Truncate != 0
	}
}
