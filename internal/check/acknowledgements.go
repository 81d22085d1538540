package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A leader commits by counting acknowledgements. So a replica that acknowledges the entries up to an index must have all
// of them on its disk, and they must be the leader's.
//
// An acknowledgement waits for the disk, and its sender may enter a later term meanwhile. That alone excuses nothing,
// because the old leader may still lead, and count it. It is excused only if a later leader has replaced those entries. For
// example, a follower accepts 5@1 and holds back its response. The leader of term 2 replaces that entry by 5@2, one sync
// makes both writes durable, and the response for 5@1 leaves. That does no harm: the new leader was elected without 5@1,
// so the old one can never get a quorum for it.

// replacedEntries records which entries a process has removed from the end of its log.
type replacedEntries struct {
	from core.Index // the lowest index that any write has removed, or zero
	term core.Term  // the replica's term at the last such write
}

// replacesFrom returns the lowest index at which w may remove an entry from the end of the log, or zero. A leader's
// snapshot may replace the whole log as soon as its last chunk is durable.
func replacesFrom(w *replica.Write) core.Index {
	if w.Reset || (w.ChunkSet && w.Chunk.Last) {
		return 1
	}
	return w.Truncate
}

func (e *replacedEntries) note(from core.Index, term core.Term) {
	if e.from == 0 || from < e.from {
		e.from = from
	}
	e.term = term
}

// mayInclude reports whether an entry up to match may have been replaced since it was accepted in term.
func (e *replacedEntries) mayInclude(match core.Index, term core.Term) bool {
	return e.term > term && e.from <= match
}

// checkChunkResponse checks an InstallSnapshotResponse. A chunk compares no entries with the leader's, so only the
// committed ones are known to match.
func (c *Checker) checkChunkResponse(i int, m *core.Message) *violation {
	a := &m.InstallSnapshotResponse
	if v := c.checkEcho(i, m, a.Sent, a.Round); v != nil {
		return v
	}
	if v := c.checkMatch(i, m, a.Match); v != nil {
		return v
	}
	if commit := c.replicas[i].core.Status().Commit; a.Match > commit {
		return c.violation(i, PropertyTrueMessages, "it sends %v, but has committed only up to %d", m, commit)
	}
	return nil
}

// checkMatch checks the message m, in which replica i acknowledges the entries up to match.
func (c *Checker) checkMatch(i int, m *core.Message, match core.Index) *violation {
	r := &c.replicas[i]
	if match == 0 {
		return nil
	}
	if id := (core.EntryID{Term: m.Term, Index: match}); spec.UpToDate(id, r.matched) {
		r.matched = id
	}

	v := c.checkMatchTrue(i, m, match)
	if v != nil && r.replaced.mayInclude(match, m.Term) {
		return c.excuse(exempt.ReplacedAcknowledgement)
	}
	return v
}

// checkMatchTrue checks that the disk of replica i has the entry at match, and that the leader has the same. Digests are
// chained, so that entry stands for all before it.
func (c *Checker) checkMatchTrue(i int, m *core.Message, match core.Index) *violation {
	disk := c.replicas[i].disk
	id, chain, ok := disk.DurableEntry(match)
	if !ok {
		if d := disk.Durable(); d.Snapshot.Index < match {
			return c.violation(i, PropertyDurableSent,
				"it acknowledges entries up to %d, but its disk has only a log that ends in %v and a snapshot up to %v",
				match, d.Last, d.Snapshot.EntryID)
		}
		// Its snapshot covers the entry, so the entry is the one that was committed there.
		committed := &c.committed[min(match, c.top())]
		id = core.EntryID{Term: committed.term, Index: match}
		chain = committed.digest
	}

	k := int(c.terms.at(m.Term).leader) - 1
	if k < 0 || c.replicas[k].id != m.To {
		return c.violation(i, PropertyTrueMessages, "it acknowledges entries to replica %d, which did not lead term %d",
			m.To, m.Term)
	}
	if id.Term > m.Term {
		return c.violation(i, PropertyTrueMessages,
			"it acknowledges entries up to %d to the leader of term %d, but its disk has %v there, which is of a later term",
			match, m.Term, id)
	}
	leader := &c.replicas[k]
	if leader.core == nil || leader.st.Role != core.RoleLeader || leader.st.Term != m.Term {
		// Its log may have changed since, and it ignores the response.
		return c.excuse(exempt.AcknowledgementToFormerLeader)
	}

	if match > leader.st.Last.Index {
		return c.violation(i, PropertyTrueMessages,
			"it acknowledges entries up to %d, but the log of replica %d, which leads term %d, ends in %v",
			match, leader.id, m.Term, leader.st.Last)
	}
	want := leader.digests[match]
	if match < leader.st.First-1 {
		want = c.committed[match].digest
	}
	if chain != want {
		return c.violation(i, PropertyTrueMessages,
			"it acknowledges entries up to %d, where its disk has %v, but the leader of term %d, replica %d, has another entry there",
			match, id, m.Term, leader.id)
	}
	return nil
}
