package server

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/internal/audit"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// auditor shows a simulation what the replica claims, and checks the replica's own bookkeeping. It is nil outside a
// simulation, where each hook costs one comparison.
type auditor struct {
	*audit.Trail
	s *Server
	// What the loop has last reported as durable.
	term      core.Term
	persisted core.Index
	applied   audit.Ticket // of the latest proposal that has succeeded
}

func newAuditor(s *Server) *auditor {
	t := s.config.env.Audit
	if t == nil {
		return nil
	}
	a := &auditor{Trail: t, s: s}
	t.Overlooked = a.overlooked
	return a
}

// accept follows a request that the inbox has queued to its answer.
func (a *auditor) accept(r *request) {
	a.Require(audit.OneAnswer, !r.unanswered, "a request is reused only after its answer")
	done, forwarded := r.done, r.term != 0
	ticket := a.Accept(fmt.Sprintf("a request of kind %d (forwarded: %t)", r.kind, forwarded))
	r.unanswered = true
	switch r.kind {
	case requestPropose, requestRead:
		a.Requested(r.data, nil)
	case requestChange:
		a.Requested(nil, &r.change)
	}
	r.done = func(result Result, err error) {
		if r.kind == requestPropose && err == nil {
			a.Require(audit.Accounting, ticket > a.applied, "proposals are applied in the order in which they were queued")
			a.applied = ticket
		}
		a.Answer(ticket)
		if !forwarded { // it may be reused; see deliver
			r.done = done
		}
		audit.Lend(result.Reply, func(reply []byte) { // it is valid only during the call
			result.Reply = reply
			done(result, err)
		})
	}
}

// deliver is called when a reusable request gets an answer.
func (a *auditor) deliver(r *request) {
	if a != nil {
		a.Require(audit.OneAnswer, r.unanswered, "a call is answered only once")
		r.unanswered = false
	}
}

// entryAt returns the ID of an entry in the log. The term is zero if it has been compacted.
func entryAt(c *core.Raft, i core.Index) core.EntryID {
	if term, _, ok := c.Position(i); ok {
		return core.EntryID{Term: term, Index: i}
	}
	return core.EntryID{Index: i}
}

func (a *auditor) send(c *core.Raft, m *core.Message) {
	var acknowledged core.EntryID
	if !m.AppendEntriesResponse.Reject {
		acknowledged.Index = max(m.AppendEntriesResponse.Match, m.InstallSnapshotResponse.Match)
	}
	if m.Term != c.SoftState().Term { // the next leader may have replaced the entries while the message was held
		a.Sending(m, core.EntryID{Term: core.TermUnknown, Index: acknowledged.Index})
		return
	}
	a.Sending(m, entryAt(c, acknowledged.Index))
}

func (a *auditor) answer(c *core.Raft, r *request, answer *replica.Answer) {
	if r.kind != requestPropose || answer.Kind != replica.AnswerApplied {
		return
	}
	entry, members := entryAt(c, answer.Index), c.Configuration()
	a.Require(audit.OneAnswer, r.term == 0 || entry.Term == 0 || entry.Term == r.term, "a forwarded command is accepted only in its term")
	// After a change of leader or members, it is no longer known which quorum has committed the entry.
	if entry.Term == c.SoftState().Term && members.Index <= entry.Index && len(members.Outgoing) == 0 {
		a.Replying(entry, members.Voters)
	}
}

func sumOf(requests []*request, size func(*request) uint64) (sum uint64) {
	for _, r := range requests {
		sum += size(r)
	}
	return sum
}

// iteration is called at the end of each iteration of the loop, before its outputs leave.
func (a *auditor) iteration(l *loop) {
	c, s, in := l.replica.Core(), a.s, &a.s.inbox
	if st := c.Status(); st.Term != a.term || st.Persisted != a.persisted {
		a.term, a.persisted = st.Term, st.Persisted
		a.Persisted(st.Term, entryAt(c, st.Persisted))
	}
	a.SetGauges(l.gauges())
	a.Configured(new(c.Configuration()), l.fitness.restores > 0)
	require := func(ok bool, want string) { a.Require(audit.Accounting, ok, want) }
	lead := s.leadership.Load()
	require(lead.leader == l.seen.Leader && lead.term == l.seen.Term, "requests are forwarded to the known leader, in its term")
	unused := 0
	for _, r := range l.waiting {
		if r == nil {
			unused++
		}
	}
	require(unused == len(l.free), "every tag is either free or has a request")
	require(len(l.saves) <= savesMax, "the requests for a snapshot are within their bound")
	require(l.holding.bytes == sumOf(l.holding.proposals, (*request).bytes), "the size of the held proposals is right")
	if st := c.Status(); l.founded && l.replica.Fetches() && l.replica.Halted() == nil {
		require(c.BytesAfter(0) <= l.space.decision.ResidentBytes || min(st.Applied, st.Persisted) <= st.First,
			"the applied entries in memory are within their bound")
	}
	require(l.fitness.restores >= 0 && s.peers.Drifting() >= 0, "the numbers of restores and drifting peers are not negative")
	require(int64(s.machine.readBytes.Load()) >= 0, "the size of the stale reads is not negative")
	if c.CanOverlapReads() && l.founded && l.overlap.distant() && s.seat == nil && l.replica.Halted() == nil {
		require(l.overlap.due > l.now, "reads that wait for distant peers have a time for their round")
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	require(in.idle == nil, "the loop runs only while it has the turn")
	require(in.proposalBytes == sumOf(in.proposals, (*request).bytes), "the size of the queued proposals is right")
	require(in.proposalBytes <= in.proposalBytesMax || len(in.proposals) == 1, "the queued proposals are within their bound")
	require(in.requestBytes == sumOf(in.now.requests, (*request).queuedBytes), "the size of the queued requests is right")
	require(in.requestBytes <= inboxBytes || len(in.now.requests) == 1, "the queued requests are within their bound")
	messageBytes, lastBytes := 0, 0
	for _, m := range in.now.messages {
		messageBytes, lastBytes = messageBytes+m.bytes, m.bytes
	}
	require(in.now.messageBytes == messageBytes, "the size of the queued messages is right")
	require(messageBytes-lastBytes <= inboxBytes, "the queued messages are within their bound")
}

func (l *loop) gauges() audit.Gauges {
	g := audit.Gauges{
		PatienceTicks: l.patience.Ticks(),
		LogFull:       l.logIsFull(),
		LogCapped:     l.space.decision.BacklogBytes == 0,
		HeldProposals: len(l.holding.proposals),
	}

	c := l.replica.Core()
	members := c.Configuration()
	c.Peers(func(p *progress.Progress) {
		if p.ID == l.s.config.ID || !members.Votes(p.ID) {
			return
		}
		g.InflightMessages = max(g.InflightMessages, p.Window.Len())
		if withheld, _ := p.Window.Withheld(); withheld > 0 {
			g.Narrowed++
		}
		if p.Busy {
			g.Throttled++
		}
		if p.Unfit {
			g.Declining++
		}
	})
	return g
}

// overlooked implements audit.Trail.Overlooked. The next tick or ping hides a lost wakeup, so that a client would see
// only a delay.
func (a *auditor) overlooked() (work string) {
	s := a.s
	if isClosed(s.closed) {
		return ""
	}
	work, closing := s.peers.Audit(a.Trail)
	if closing {
		return ""
	}
	note := func(overlooked bool, what string) {
		if overlooked {
			work = what
		}
	}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	if l := s.inbox.idle; l != nil {
		note(s.inbox.hasWork(), "inputs wait for the idle loop")
		note(len(l.writes)+len(l.work) > 0, "outputs wait in the idle loop")
		// A timer is late by as much as the machine's clock is fast.
		note(l.clock.now() > l.postponedDeadline(l.deadline())+max(5*l.tick, 50*time.Millisecond), "the loop sleeps past its deadline")
	}
	return work
}

// registerBudgets lets a simulation check that an idle replica holds no memory for requests.
func (s *Server) registerBudgets() {
	trail := s.config.env.Audit
	trail.Register("stale reads", func() bool { return s.machine.readBytes.Load() != 0 })
	trail.Register("the inbox", func() bool {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		return s.inbox.requestBytes != 0 || s.inbox.proposalBytes != 0
	})
	trail.Register("the window of commands", func() bool { return s.leadership.Load().window.InUse() })
	trail.Register("forwarded requests", s.peers.Forwarding)
}

// auditedStorage shows the simulation each snapshot that is saved. Few are ever restored, so a wrong one would go unnoticed.
type auditedStorage struct {
	datadir.Storage
	auditor *auditor
}

// SaveSnapshot implements replica.Storage.
func (s auditedStorage) SaveSnapshot(at *core.Snapshot, source io.WriterTo) error {
	tee := teeSource{source: source}
	err := s.Storage.SaveSnapshot(at, &tee)
	if err == nil && !at.IsMarker() {
		s.auditor.Saved(at.Index, tee.written.Bytes())
	}
	return err
}

// teeSource keeps a copy of what its source writes.
type teeSource struct {
	source  io.WriterTo
	written bytes.Buffer
}

// WriteTo implements io.WriterTo.
func (t *teeSource) WriteTo(w io.Writer) (int64, error) {
	return t.source.WriteTo(io.MultiWriter(audit.LendingWriter{W: w}, &t.written))
}
