package core

import "fmt"

// No real cluster reaches these bounds. They ensure that the next term, index and timestamp cannot overflow, whatever a
// message contains. Log time stops at timeMax.
//
// A single message with the largest term would end all elections forever, so one message raises a replica's term by at
// most termLeapMax. Rejecting such messages would be wrong: two correct replicas could end up ignoring each other
// permanently.
const (
	termMax     = 1 << 62
	termLeapMax = 1 << 32
	indexMax    = 1 << 62
	// snapshotIndexMax leaves enough indexes for the entries that follow a snapshot.
	snapshotIndexMax = 1 << 61
	timeMax          = 1<<56 - 1 // the digest covers 56 bits of the time
)

// checkMessage validates a message once, before any state changes. It rejects what no correct replica could have sent.
// Messages that are merely late, duplicated or from a non-member pass, and their handlers ignore or answer them.
func (r *Raft) checkMessage(m *Message) error {
	switch {
	case m.Kind == 0 || m.Kind >= kindEnd:
		return fmt.Errorf("%w: unknown kind %d", ErrBadMessage, m.Kind)
	case m.Cluster != r.cfg.Cluster:
		return fmt.Errorf("%w: sent in cluster %d", ErrBadMessage, m.Cluster)
	case m.Term > termMax:
		return fmt.Errorf("%w: term %d is out of range", ErrBadMessage, m.Term)
	case m.To != r.cfg.ID || m.From == r.cfg.ID || m.From == 0:
		return fmt.Errorf("%w: addressed from replica %d to replica %d", ErrBadMessage, m.From, m.To)
	}
	switch m.Kind {
	case KindRequestVote:
		return r.checkRequestVote(m)
	case KindRequestVoteResponse:
		return r.checkRequestVoteResponse(m)
	case KindAppendEntries:
		return r.checkAppendEntries(m)
	case KindAppendEntriesResponse:
		return r.checkAppendEntriesResponse(m)
	case KindInstallSnapshot:
		return r.checkInstallSnapshot(m)
	case KindInstallSnapshotResponse:
		return r.checkInstallSnapshotResponse(m)
	case KindReadIndex:
		if id := m.ReadIndex.ID; id.Replica != m.From || id.Boot != m.Boot || id.Counter == 0 {
			return fmt.Errorf("%w: read index request %v from replica %d, boot %d", ErrBadMessage, id, m.From, m.Boot)
		}
	case KindReadIndexResponse:
		return r.checkReadIndexResponse(m)
	case KindTimeoutNow:
		return r.checkTimeoutNow(m)
	}
	return nil
}

func (r *Raft) checkRequestVote(m *Message) error {
	v := &m.RequestVote
	ask := m.Term
	if v.Pre {
		ask++
	}
	if v.For != ask || v.For == 0 || v.Last.Term > m.Term || (v.Pre && v.Transfer) || v.Pre != (v.Round != 0) {
		return fmt.Errorf("%w: vote request for term %d (pre %t, round %d, transfer %t) in term %d, log ending in %v",
			ErrBadMessage, v.For, v.Pre, v.Round, v.Transfer, m.Term, v.Last)
	}
	return nil
}

func (r *Raft) checkRequestVoteResponse(m *Message) error {
	v := &m.RequestVoteResponse
	switch {
	case v.For == 0:
		return fmt.Errorf("%w: vote for term 0", ErrBadMessage)
	case v.Granted && !v.Pre && m.Term < v.For:
		return fmt.Errorf("%w: vote for term %d given in term %d", ErrBadMessage, v.For, m.Term)
	case !v.Pre && m.Term == r.term && v.For > r.term:
		return fmt.Errorf("%w: answer to a vote request for term %d, which was never sent", ErrBadMessage, v.For)
	}
	return nil
}

// checkAppendEntries checks the entries one by one: they must follow each other and continue
// the digest. If the message is not of an older term, they must also not contradict what this
// replica knows to be committed.
func (r *Raft) checkAppendEntries(m *Message) error {
	a := &m.AppendEntries
	if m.Term == 0 || a.Prev.Term > m.Term || (a.Prev.Index == 0 && (a.Prev.Term != 0 || a.PrevDigest != 0)) {
		return fmt.Errorf("%w: append after %v in term %d", ErrBadMessage, a.Prev, m.Term)
	}
	if a.Lost && len(a.Entries) > 0 {
		return fmt.Errorf("%w: %d entries for a replica whose disk is said to be lost", ErrBadMessage, len(a.Entries))
	}
	if a.Prev.Index > indexMax-Index(len(a.Entries)) {
		return fmt.Errorf("%w: %d entries after %v exceed the largest index", ErrBadMessage, len(a.Entries), a.Prev)
	}
	if err := r.checkAgainstSent(m.Term, a.Prev); err != nil {
		return err
	}
	prev, chain, time := a.Prev, a.PrevDigest, uint64(0)
	if r.log.matches(prev) {
		time = r.PositionTime(prev.Index)
	}
	for i := range a.Entries {
		e := &a.Entries[i]
		switch {
		case e.Time < time || e.Time > timeMax:
			return fmt.Errorf("%w: entry %v with log time %d follows %v with log time %d", ErrBadMessage, e.EntryID, e.Time, prev, time)
		case e.Index != prev.Index+1 || e.Term < prev.Term || e.Term == 0 || e.Term > m.Term:
			return fmt.Errorf("%w: entry %v follows %v in a message of term %d", ErrBadMessage, e.EntryID, prev, m.Term)
		case e.Kind != EntryCommand && e.Kind != EntryNoop && e.Kind != EntryConfiguration:
			return fmt.Errorf("%w: entry %v of unknown kind %d", ErrBadMessage, e.EntryID, e.Kind)
		case e.Digest != e.Chain(chain):
			return fmt.Errorf("%w: entry %v does not continue the digest of %v", ErrBadMessage, e.EntryID, prev)
		}
		// An entry of the same term and index in this log, committed or not, is the same
		// entry (dissertation figure 3.2: Log Matching).
		if term, own, ok := r.log.position(e.Index); ok && term == e.Term && own != e.Digest {
			return fmt.Errorf("%w: entry %v has digest %x, but %x in this log", ErrBadMessage, e.EntryID, e.Digest, own)
		}
		if err := r.checkAgainstSent(m.Term, e.EntryID); err != nil {
			return err
		}
		if err := checkEntry(e); err != nil {
			return fmt.Errorf("%w: entry %v: %w", ErrBadMessage, e.EntryID, err)
		}
		prev, chain, time = e.EntryID, e.Digest, e.Time
	}
	if m.Term < r.term {
		return nil
	}
	if err := r.checkSender(m); err != nil {
		return err
	}
	if err := r.checkAgainstCommitted(a.Prev, a.PrevDigest); err != nil {
		return err
	}
	if err := r.checkAgainstSnapshot(a); err != nil {
		return err
	}
	if prev.Index <= r.log.commitIndex {
		return r.checkAgainstCommitted(prev, chain)
	}
	if i := r.log.commitIndex; i > a.Prev.Index {
		e := &a.Entries[i-a.Prev.Index-1]
		return r.checkAgainstCommitted(e.EntryID, e.Digest)
	}
	return nil
}

// checkSender rejects a second leader in a term: a term has only one, and a replica that
// leads knows it.
func (r *Raft) checkSender(m *Message) error {
	if m.Term == r.term && (r.role == RoleLeader || (r.leader != 0 && r.leader != m.From)) {
		return fmt.Errorf("%w: replica %d claims to lead term %d, which replica %d leads", ErrBadMessage, m.From, m.Term, r.leader)
	}
	return nil
}

// checkAgainstCommitted compares a leader's position with this log. If the terms are equal,
// everything up to there must be the same; if the position is committed here, the terms must
// be equal (dissertation figure 3.2: Log Matching, Leader Completeness).
func (r *Raft) checkAgainstCommitted(id EntryID, chain uint64) error {
	term, own, ok := r.log.position(id.Index)
	if !ok {
		return nil
	}
	if (term != id.Term && id.Index <= r.log.commitIndex) || (term == id.Term && chain != own) {
		return fmt.Errorf("%w: the leader has %v with digest %x, this log has term %d with digest %x there and is committed up to %d",
			ErrBadMessage, id, chain, term, own, r.log.commitIndex)
	}
	return nil
}

// checkAgainstSnapshot compares an append with a fully received snapshot that is being made durable. The snapshot
// proves what is committed, so no leader can have a different entry at its index. Nor can a leader match a later entry
// of this log while this log differs from the snapshot at that index. Accepting either would leave two histories on the
// disk.
func (r *Raft) checkAgainstSnapshot(a *AppendEntries) error {
	in := &r.follower.incoming
	s := &in.snapshot
	if !in.installing || s.Index <= r.log.commitIndex {
		return nil
	}
	id, chain := EntryID{Term: s.Term, Index: s.Index}, s.Digest
	switch last := a.Prev.Index + Index(len(a.Entries)); {
	case a.Prev.Index == s.Index:
		id, chain = a.Prev, a.PrevDigest
	case a.Prev.Index > s.Index:
		if term, own, ok := r.log.position(s.Index); r.log.matches(a.Prev) && ok {
			id, chain = EntryID{Term: term, Index: s.Index}, own
		}
	case last >= s.Index:
		e := &a.Entries[s.Index-a.Prev.Index-1]
		id, chain = e.EntryID, e.Digest
	}
	if id != s.EntryID || chain != s.Digest {
		return fmt.Errorf("%w: append has %v with digest %x, but the snapshot being installed is at %v with digest %x",
			ErrBadMessage, id, chain, s.EntryID, s.Digest)
	}
	return nil
}

func (r *Raft) checkAppendEntriesResponse(m *Message) error {
	a := &m.AppendEntriesResponse
	if m.Term == 0 || (a.Reject && (a.Hint.Index > a.Prev || a.Hint.Term > m.Term)) {
		return fmt.Errorf("%w: answer to an append after %d with hint %v in term %d", ErrBadMessage, a.Prev, a.Hint, m.Term)
	}
	if m.Term == r.term {
		return r.checkClaims(m.From, a.Match, a.Round, a.Sent)
	}
	return nil
}

// checkClaims rejects answers that are ahead of this leader: in its term no follower can
// match more than its log, answer a round that has not begun, or answer a message that has
// not been sent.
func (r *Raft) checkClaims(from ReplicaID, match Index, round, sent uint64) error {
	if r.role == RoleLeader && (match > r.log.lastIndex() || round > r.lead.reads.round || sent > r.lead.ticks) {
		return fmt.Errorf("%w: replica %d claims to match up to %d (the log ends at %d), and answers round %d (the latest is %d), sent at tick %d (now it is %d)",
			ErrBadMessage, from, match, r.log.lastIndex(), round, r.lead.reads.round, sent, r.lead.ticks)
	}
	return nil
}

func (r *Raft) checkTimeoutNow(m *Message) error {
	last := m.TimeoutNow.Last
	if m.Term == 0 || last.Term != m.Term {
		// A leader's log never ends before the no-op of its term.
		return fmt.Errorf("%w: asked to campaign by a leader of term %d whose log ends in %v", ErrBadMessage, m.Term, last)
	}
	if m.Term < r.term {
		return nil
	}
	return r.checkSender(m)
}

func (r *Raft) checkInstallSnapshot(m *Message) error {
	c := m.InstallSnapshot
	if c == nil {
		return fmt.Errorf("%w: InstallSnapshot without a body", ErrBadMessage)
	}
	s := &c.Snapshot
	switch {
	case m.Term == 0 || s.Index == 0 || s.Index > snapshotIndexMax || s.Term == 0 || s.Term > m.Term || s.Time > timeMax:
		return fmt.Errorf("%w: snapshot at %v with log time %d in a message of term %d", ErrBadMessage, s.EntryID, s.Time, m.Term)
	case c.Offset > s.Size || uint64(len(c.Data)) > s.Size-c.Offset:
		return fmt.Errorf("%w: %d bytes at offset %d of a snapshot of %d bytes", ErrBadMessage, len(c.Data), c.Offset, s.Size)
	}
	if err := s.Configuration.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrBadMessage, err)
	}
	if s.Configuration.Index > s.Index || s.Configuration.Term > s.Term {
		return fmt.Errorf("%w: configuration %v is later than its snapshot at %v", ErrBadMessage, s.Configuration.EntryID, s.EntryID)
	}
	if m.Term < r.term {
		return nil
	}
	if err := r.checkSender(m); err != nil {
		return err
	}
	if t := r.PositionTime(s.Index); r.log.matches(s.EntryID) && s.Time != t {
		return fmt.Errorf("%w: snapshot at %v with log time %d, which is %d in this log", ErrBadMessage, s.EntryID, s.Time, t)
	}
	if err := r.checkAgainstSent(m.Term, s.EntryID); err != nil {
		return err
	}
	return r.checkSnapshotContinues(s)
}

// checkAgainstSent compares an entry from the leader of term with what that leader sent before: a log that changed in a
// term is a prefix of that leader's log. If such a log could be overwritten again, a late report from the disk would be
// mistaken for one about the new log; see LogMark.
func (r *Raft) checkAgainstSent(term Term, id EntryID) error {
	if own, _, ok := r.log.position(id.Index); ok && own != id.Term && r.log.acceptTerm == term {
		return fmt.Errorf("%w: the leader of term %d has %v, but has sent %v before", ErrBadMessage, term, id, EntryID{Term: own, Index: id.Index})
	}
	return nil
}

// checkSnapshotContinues compares a leader's snapshot with what is committed here. One contains
// the other, so a later snapshot must not have an earlier term, time or configuration than
// the last committed entry.
//
// The exception is a recovery from the loss of quorum, which continues one survivor's log with a new configuration in
// a later term. Another survivor may have committed more, so its log time goes back when it follows.
func (r *Raft) checkSnapshotContinues(s *Snapshot) error {
	if err := r.checkAgainstCommitted(s.EntryID, s.Digest); err != nil {
		return err
	}
	i := r.log.commitIndex
	if s.Index <= i {
		return nil
	}
	term, _, _ := r.log.position(i)
	mayBeRecovery := s.Configuration.Index > i && s.Configuration.Term > term
	if t := r.PositionTime(i); s.Term < term || (s.Time < t && !mayBeRecovery) {
		return fmt.Errorf("%w: snapshot at %v with log time %d, but %v with log time %d is committed",
			ErrBadMessage, s.EntryID, s.Time, EntryID{Term: term, Index: i}, t)
	}
	if c := r.configurationAt(i); s.Configuration.Index < c.Index ||
		(s.Configuration.Index <= i && s.Configuration.EntryID != c.EntryID) {
		return fmt.Errorf("%w: snapshot with configuration %v, but configuration %v is committed", ErrBadMessage, s.Configuration.EntryID, c.EntryID)
	}
	return nil
}

func (r *Raft) checkInstallSnapshotResponse(m *Message) error {
	a := &m.InstallSnapshotResponse
	if m.Term == 0 {
		return fmt.Errorf("%w: answer to a snapshot in term 0", ErrBadMessage)
	}
	if m.Term == r.term {
		return r.checkClaims(m.From, a.Match, a.Round, a.Sent)
	}
	return nil
}

// checkReadIndexResponse rejects an answer to a request that was never sent, or was sent to
// another replica, and an index that no log can reach.
func (r *Raft) checkReadIndexResponse(m *Message) error {
	a, f := &m.ReadIndexResponse, &r.follower.reads
	ours := a.ID.Replica == r.cfg.ID && a.ID.Boot == r.cfg.Boot
	switch {
	case a.Index > indexMax || a.Refused >= refusedEnd:
		return fmt.Errorf("%w: answer to a read index request with index %d and refusal reason %d", ErrBadMessage, a.Index, a.Refused)
	case ours && a.ID.Counter > r.readCounter:
		return fmt.Errorf("%w: answer to read index request %v, but the latest one sent was %d", ErrBadMessage, a.ID, r.readCounter)
	case ours && f.awaits(a.ID.Counter) && m.Term == r.term && m.From != r.leader:
		return fmt.Errorf("%w: replica %d answers a read index request that was sent to replica %d", ErrBadMessage, m.From, r.leader)
	}
	return nil
}
