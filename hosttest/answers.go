package hosttest

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// requests holds the latest request of each tag. Reads have tags of their own.
type requests struct {
	proposals map[uint64]proposal
	reads     map[uint64]read
	// refused has the tags whose client was told that its request had no effect.
	refused map[uint64]bool
	// arrived has the tags of the requests that Arrived has announced, and that the core has not got since.
	arrived map[uint64]bool
	// turnedAway has the tags whose latest request was refused while it was in arrived.
	turnedAway map[uint64]bool
	// unannounced is set once the core has got a new request that Arrived has not announced.
	unannounced bool
}

func newRequests() requests {
	return requests{
		proposals:  map[uint64]proposal{},
		reads:      map[uint64]read{},
		refused:    map[uint64]bool{},
		arrived:    map[uint64]bool{},
		turnedAway: map[uint64]bool{},
	}
}

// proposal is a client's command, membership change or leadership request. A host may give it to the core more than once,
// for example after it has lost its leadership, so the core's latest word on it is not its outcome.
type proposal struct {
	// content is a hash of the command or the change.
	content uint64
	// announced means that Arrived has announced it.
	announced bool
	// entries has the entry of each attempt that the core has accepted.
	entries []core.EntryID
	// pending means that the core has said nothing about the latest attempt, and refusal why it has refused that one.
	pending bool
	refusal core.RefusalReason
	done    bool

	answered bool // its client has learned that an entry is committed
	// closed means that the host has announced an outcome, after which its tag is free.
	closed bool
	// denied means that the host itself has announced that it had no effect. A refusal by a Replica is not that final, since
	// the host may try again before it tells the client.
	denied bool
}

type read struct {
	confirmed bool
	index     core.Index
	// answered is Cluster.answered at the time of the request.
	answered core.Index
}

// Arrived announces that the host has received a client's request, and will give it to the core with this tag. Call it once
// for each read, proposal and membership change, before that input. A client's retry is a new request, but a further
// attempt that the host makes by itself is not. A request needs a tag that no unanswered one has, except that reads may
// share an InputRead if all of them have arrived before it. A host of package replica need not call Arrived for reads.
func (p *Process) Arrived(tag uint64) {
	if p == nil {
		return
	}
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.seen[sawArrived] = true
	p.note(topicRequests, "a request arrives for tag %d", tag)

	delete(p.requests.turnedAway, tag)
	p.requests.arrived[tag] = true
}

// Replied takes the place of Answered, Refused and Read in a host of package replica. Call it with every Answer that the
// host gets, before a client learns of it. A host that refuses a proposal by itself still calls Refused.
// If the host tells the client that the outcome is unknown although the Answer is a refusal, it leaves out the call.
func (p *Process) Replied(a *replica.Answer) {
	if p == nil {
		return
	}
	p.cluster.noteReplicaHost()

	switch {
	case a.Read: // the Replica has served it, under a tag of its own
	case a.Kind == replica.AnswerApplied:
		p.Answered(a.Tag)
	case a.Kind == replica.AnswerRefused:
		p.refuse(a.Tag, byReplica)
	case a.Kind == replica.AnswerUnknown:
		p.giveUp(a.Tag)
	}
}

// giveUp frees the tag of a proposal whose outcome is unknown, unless Arrived would announce the next request.
func (p *Process) giveUp(tag uint64) {
	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	q, known := p.requests.proposals[tag]
	if known && !q.announced {
		q.closed = true
		p.requests.proposals[tag] = q
	}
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
	c.checked[checkedAnswers]++

	const success = "the host reports success for tag %d, but "
	q, known := p.requests.proposals[tag]
	first := slices.IndexFunc(q.entries, c.isCommitted)
	switch {
	case !known:
		p.fail(trueOutcomes, success+"the core got no proposal with that tag. For a read, a host of package core "+
			"calls Read. A host of package replica passes each Answer to Replied, which looks at Answer.Read", tag)
	case q.done:
	case first >= 0:
		c.answered = max(c.answered, q.entries[first].Index)
		q.answered = true
		q.closed = true
		p.requests.proposals[tag] = q
	case q.refusal != core.RefusedNone:
		p.fail(trueOutcomes, success+"the core has refused it: %v. If the host has forwarded the request, only the leader "+
			"calls Answered", tag, q.refusal)
	case len(q.entries) == 0:
		p.fail(trueOutcomes, success+"the core has not accepted it", tag)
	default:
		entry := q.entries[len(q.entries)-1]
		if e, replaced := c.committed[entry.Index]; replaced {
			p.fail(trueOutcomes, success+"its entry %v was replaced by %v", tag, entry, e.EntryID)
		} else {
			p.fail(trueOutcomes, success+"its entry %v is not committed", tag, entry)
		}
	}
}

func (c *Cluster) isCommitted(entry core.EntryID) bool {
	e, committed := c.committed[entry.Index]
	return committed && e.EntryID == entry
}

// Refused announces that a client is about to learn that its proposal or membership change had no effect, and is safe
// to retry. tag is as in Answered. An unknown outcome needs no call, and neither does a read that has failed.
//
// That must be true of every attempt: if the host has given the request to the core more than once, none of its entries may
// be committed, now or later. The core must not get the request again until Arrived announces the client's retry.
//
// Without Arrived, the checker must infer where a request begins. A proposal is then a further attempt if an unanswered
// one has the same tag and content. Any other counts as a new request, and so does a refusal after Answered.
func (p *Process) Refused(tag uint64) {
	if p != nil {
		p.refuse(tag, byHost)
	}
}

// A refuser is the source of a refusal.
type refuser uint8

const (
	byHost refuser = iota
	byReplica
)

func (p *Process) refuse(tag uint64, by refuser) {
	c := p.cluster
	defer c.unlock()
	if !p.lock() {
		return
	}
	c.seen[sawRefused] = true
	c.checked[checkedAnswers]++

	q, proposed := p.requests.proposals[tag]
	if asked, isRead := p.requests.reads[tag]; isRead && !asked.confirmed && (!proposed || q.answered) {
		return // it is a read that has failed, and a later proposal may have the same tag
	}
	p.note(topicRequests, "the host reports that tag %d had no effect", tag)
	if p.requests.arrived[tag] {
		delete(p.requests.arrived, tag)
		p.requests.turnedAway[tag] = true
		return // q belongs to an earlier request
	}
	if q.answered && p.requests.unannounced {
		return // a new request may have the tag, and this host would not have announced it
	}
	p.requests.refused[tag] = true
	if proposed {
		q.closed = true
		q.denied = by == byHost
		p.requests.proposals[tag] = q
	}

	refusal := "the host reports that tag %d had no effect, but its entry %v %s"
	if q.refusal != core.RefusedNone {
		refusal += ". The core has refused only a later attempt; if that was a new request, announce it with Arrived"
	}
	for _, entry := range q.entries {
		_, decided := c.committed[entry.Index]
		switch {
		case c.isCommitted(entry):
			p.fail(trueOutcomes, refusal, tag, entry, "is committed")
		case !decided && c.commitTerm <= entry.Term:
			p.fail(trueOutcomes, refusal, tag, entry, "may still be committed")
		}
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
	p.cluster.checked[checkedReads]++

	const serves = "the host serves read %d from the state at entry %d, but "
	q, current := p.requests.reads[tag], p.readable()
	switch {
	case !q.confirmed:
		p.fail(readsCurrent, serves+"Ready.Reads has not confirmed it", tag, current)
	case p.requests.arrived[tag]:
		p.fail(readsCurrent, serves+"a read with that tag has arrived after its InputRead", tag, current)
	case current < q.index:
		p.fail(readsCurrent, serves+"its read index is %d", tag, current, q.index)
	case current < q.answered:
		p.fail(readsCurrent, serves+"a client had learned of entry %d before the read began", tag, current, q.answered)
	case p.machine.current() < q.index:
		p.failIfAnnounced(&p.member.applies, readsCurrent, serves+"its read index is %d", tag, p.machine.current(), q.index)
	}
}

// readable returns the entry up to which a read sees the state. Without calls of Applied, that is at most what the core
// has delivered.
func (p *Process) readable() core.Index {
	if p.member.applies.made {
		return p.machine.current()
	}
	return max(p.machine.delivered, p.machine.ahead)
}

// noteRequests records the requests of an input.
func (p *Process) noteRequests(in *core.Input) {
	switch in.Kind {
	case core.InputPropose:
		for i := range in.Proposals {
			p.noteProposal(in.Proposals[i].Tag, digest.Bytes(0, in.Proposals[i].Data))
		}
	case core.InputChange:
		p.noteProposal(in.Tag, digest.String(0, fmt.Sprint(in.Change.Operations)))
	case core.InputTransfer, core.InputCampaign, core.InputResign:
		delete(p.requests.refused, in.Tag) // these add no entry, so a repetition does no harm
		delete(p.requests.arrived, in.Tag)
		p.requests.proposals[in.Tag] = proposal{pending: true, closed: true}
	case core.InputRead:
		p.note(topicRequests, "the core gets read %d", in.Tag)
		delete(p.requests.arrived, in.Tag)
		p.requests.reads[in.Tag] = read{answered: p.cluster.answered}
	}
}

// noteProposal records a command or a membership change, and checks that its client has not been refused.
func (p *Process) noteProposal(tag, content uint64) {
	r := &p.requests
	q, known := r.proposals[tag]
	arrived := r.arrived[tag]

	// This host has announced every request so far, so it would have announced a client's retry too.
	repeatsDenied := q.denied && q.content == content && !arrived && !r.unannounced
	if r.turnedAway[tag] || repeatsDenied {
		p.fail(trueOutcomes, "the core gets a proposal with tag %d, but the host has reported that it had no effect. "+
			"If this is a new request, announce it with Arrived", tag)
	}

	isFurtherAttempt := known && !arrived && !q.closed && (q.announced || q.content == content)
	if isFurtherAttempt {
		p.note(topicRequests, "the core gets the request with tag %d again", tag)
	} else {
		q = proposal{content: content, announced: arrived}
		r.unannounced = r.unannounced || !arrived
		p.cluster.seen[sawProposalArrived] = p.cluster.seen[sawProposalArrived] || arrived
	}
	q.pending = true
	q.refusal = core.RefusedNone
	r.proposals[tag] = q

	delete(r.turnedAway, tag)
	delete(r.refused, tag)
	delete(r.arrived, tag)
}

// noteOutcomes records what the latest step says about requests.
func (p *Process) noteOutcomes() {
	r, out, seen := &p.requests, &p.out, &p.cluster.seen
	for _, a := range out.Accepted {
		p.note(topicRequests, "the core accepts tag %d as entry %v", a.Tag, a.ID)
		if r.refused[a.Tag] {
			p.fail(trueOutcomes, "the core accepts tag %d as entry %v, but the host has reported that it had no effect", a.Tag, a.ID)
		}
		q := r.proposals[a.Tag]
		q.entries = append(q.entries, a.ID)
		q.pending = false
		r.proposals[a.Tag] = q
	}
	for _, d := range out.Done {
		r.proposals[d.Tag] = proposal{done: true, closed: true}
	}
	for _, f := range out.Refusals {
		p.note(topicRequests, "the core refuses tag %d: %v", f.Tag, f.Reason)
		// The tag may be that of a read, and a proposal with the same tag has an outcome already.
		q, known := r.proposals[f.Tag]
		if known && q.pending {
			q.refusal = f.Reason
			q.pending = false
			r.proposals[f.Tag] = q
		}
	}

	for _, confirmed := range out.Reads {
		p.note(topicRequests, "the core confirms read %d at index %d", confirmed.Tag, confirmed.Index)
		r.reads[confirmed.Tag] = read{confirmed: true, index: confirmed.Index, answered: r.reads[confirmed.Tag].answered}
		seen[sawReadConfirmed] = true
		seen[sawReadWait] = seen[sawReadWait] || confirmed.Index > p.readable()
	}

	if out.LostLeadership {
		p.note(topicRequests, "the core loses its leadership")
		status := p.raft.Status()
		seen[sawProposalOrphaned] = seen[sawProposalOrphaned] || status.Commit < status.Last.Index || out.Truncate != 0
	}
}
