package server

import (
	"bytes"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// auditor shows a simulation what the replica claims, and checks the replica's own bookkeeping. It is nil outside a
// simulation, where each hook costs one comparison.
type auditor struct {
	*audit.Trail
	// What the loop has last reported as durable.
	term      core.Term
	persisted core.Index
	applied   map[core.ReplicaID]audit.Ticket // of the latest proposal that has succeeded, by origin.peer
	tasks     int                             // see noteTasks
}

// newAuditor returns nil if the trail is nil.
func newAuditor(t *audit.Trail) *auditor {
	if t == nil {
		return nil
	}
	return &auditor{Trail: t, applied: map[core.ReplicaID]audit.Ticket{}}
}

// accept follows a request that the inbox has queued to its answer.
func (a *auditor) accept(r *request) {
	a.Require(audit.OneAnswer, !r.unanswered, "a request is reused only after its answer")
	done, forwarded := r.done, r.term != 0
	ticket := a.Accept(fmt.Sprintf("a request of kind %d (forwarded: %t)", r.kind, forwarded))
	r.unanswered = true
	r.done = func(result Result, err error) {
		if r.kind == requestPropose && err == nil {
			from := r.origin.peer()
			a.Require(audit.Accounting, ticket > a.applied[from] || !r.deadline.IsZero(),
				"no proposal overtakes an earlier one from the same replica that has no deadline")
			a.applied[from] = max(a.applied[from], ticket)
		}
		a.Answer(ticket, err)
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

// noteTasks is called with the number of tasks that the replica has ordered, or minus those that are done.
func (a *auditor) noteTasks(n int) {
	if a != nil {
		a.tasks += n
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

// persist shows the simulation what the replica takes to be durable.
func (a *auditor) persist(c *core.Raft) {
	if st := c.Status(); st.Term != a.term || st.Persisted != a.persisted {
		a.term, a.persisted = st.Term, st.Persisted
		a.Persisted(st.Term, entryAt(c, st.Persisted))
	}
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
