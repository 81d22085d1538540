package check

import (
	"math/bits"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// coverage detects the coverage marks that are visible in replicas and messages. It checks nothing. The checker calls
// it before updating its own state, so both the old and the new state are available.
type coverage struct {
	view     View
	replicas []replicaCoverage // by replica
	leaders  int               // elections so far
	up       uint64            // replicas that are running, as bits
	allDown  bool              // none was running, and not all members have started since
	window   bool              // a window was full, in the current observation
	started  uint64            // replicas that have ever started, as bits
	looking  int               // the leader being observed
	peerLook func(*core.Progress)
}

// replicaCoverage is what coverage keeps of one replica.
type replicaCoverage struct {
	led      bool // in this incarnation
	again    bool // it is not the first incarnation
	fresh    bool // it has started, and was not observed yet
	stalled  bool // it has reported that its disk has stalled
	noPower  bool // it went down because power was lost
	preAsked uint64
	// The latest candidate that asked for its vote or pre-vote, and whether that candidate's log was good enough. If
	// so, only a current leader or an earlier vote is a reason to reject.
	asker  core.ReplicaID
	worthy bool
	// The latest candidate that asked for its vote as the transfer target of its own leader.
	sticky core.ReplicaID
	// The last index of its log if it takes all of the append that it has just received
	// in wantTerm.
	want     core.Index
	wantTerm core.Term
	targets  []core.Index // as leader: the targets of the rounds in which learners catch up
	matched  []core.Index // as leader: the known match of each peer
	incoming incomingSnapshot
	cutFrom  core.Index // entries from cutFrom to cutTo were truncated,
	cutTo    core.Index // and nothing was applied there since
	saving   bool       // it is saving a snapshot of its own
	publish  uint64     // the write that publishes it
	restored core.Index // the index that its state machine was restored to
	before   core.Index // applied by its incarnations before this one

	// Writes, by Seq: the last known to be durable, the last with entries (up to
	// lastIndex), and the last that truncated. overtaken is a write whose entries were
	// replaced by a later write before it was known to be durable.
	completed uint64
	lastWrite uint64
	lastIndex core.Index
	truncates uint64
	overtaken uint64
}

// incomingSnapshot is one that is being received.
type incomingSnapshot struct {
	id       core.EntryID
	sum      uint64
	size     uint64
	received uint64
}

func (s *incomingSnapshot) underWay() bool { return s.id.Index != 0 && s.received < s.size }

func (l *coverage) init(v View, n int) {
	l.view = v
	l.replicas = make([]replicaCoverage, n)
	for i := range l.replicas {
		l.replicas[i].matched = make([]core.Index, n)
		l.replicas[i].targets = make([]core.Index, n)
	}
	l.peerLook = l.peer
}

func (l *coverage) mark(m Mark) { l.view.Mark(m) }

func (l *coverage) markIf(seen bool, m Mark) {
	if seen {
		l.view.Mark(m)
	}
}

// peers looks at the windows of a leader, in thorough observations only.
func (l *coverage) peers(c *Checker, i int, st *core.Status) {
	if st.Role != core.RoleLeader {
		return
	}
	l.window, l.looking = false, i
	c.replicas[i].core.Peers(l.peerLook)
	l.markIf(l.window, MarkWindowFull)
}

// term: the role, term, vote or leader of replica i has changed.
func (l *coverage) term(c *Checker, i int, st *core.Status) {
	r, s := &c.replicas[i], &l.replicas[i]
	old := &r.st
	if st.Role == old.Role && st.Term == old.Term {
		return
	}
	if old.Role == core.RolePreCandidate && st.Role == core.RoleFollower && st.Term == old.Term {
		l.mark(MarkPreVoteFailed)
	}
	s.preAsked = 0
	if campaigns(st) {
		l.campaigned(c, i, st)
	}
	if old.Role == core.RoleLeader {
		l.deposed(c, i, st)
	}
	switch {
	case st.Role == core.RoleCandidate:
		l.candidate(c, i, st)
	case st.Role == core.RoleLeader:
		l.elected(c, i, st)
	}
}

func (l *coverage) candidate(c *Checker, i int, st *core.Status) {
	old := &c.replicas[i].st
	l.markIf(old.Term < st.Term && old.Vote != 0 && old.Vote != st.ID, MarkVoterCampaigns)
	l.markIf(st.Snapshot.Index != 0 && st.Last == st.Snapshot, MarkElectionEmptyLog)
	p := c.terms.record(st.Term)
	if p.candidates == 0 {
		before := c.terms.at(st.Term - 1)
		if before.leader == 0 && bits.OnesCount64(before.candidates) >= 2 {
			l.mark(MarkSplitVote)
			l.markIf(len(c.configuration(i).Voters)%2 == 0, MarkEvenSplitVote)
		}
	}
	if p.candidates>>i&1 == 0 {
		p.candidates |= 1 << i
		l.markIf(bits.OnesCount64(p.candidates) == 3, MarkThreeCandidates)
	}
}

func (l *coverage) elected(c *Checker, i int, st *core.Status) {
	s := &l.replicas[i]
	l.mark(MarkLeaderElected)
	l.markIf(l.leaders > 0, MarkLeaderAgain)
	l.leaders++
	l.markIf(s.led, MarkLedTwice)
	s.led = true
	conf := c.configuration(i)
	l.markIf(len(conf.Voters) == 1 && !spec.Joint(conf), MarkSingleReplica)
	l.electedBy(c, i, st)
	clear(s.matched)
	if t, _, ok := c.replicas[i].core.Position(st.Commit + 1); ok && t < st.Term {
		l.mark(MarkElectedOldEntries)
	}
	for k := range c.replicas {
		o := &c.replicas[k]
		if k == i || o.core == nil {
			continue
		}
		l.markIf(o.st.Role == core.RoleLeader && o.st.Term < st.Term, MarkTwoLeaders)
		l.markIf(o.st.Last.Index < c.top() && spec.Votes(conf, o.id), MarkElectedVoterBehind)
	}
}

// deposed: replica i led at the previous observation, and no longer does.
func (l *coverage) deposed(c *Checker, i int, st *core.Status) {
	r := &c.replicas[i]
	old := &r.st
	if st.Term == old.Term && old.Successor == 0 && !r.resignation.requested && spec.Votes(c.configuration(i), st.ID) {
		l.mark(MarkStepDownNoQuorum)
		for k := range c.replicas {
			o := &c.replicas[k]
			if k != i && o.core != nil && o.st.Leader == st.ID && o.st.Term == st.Term {
				l.mark(MarkUselessLeader)
				break
			}
		}
	}
	if old.Last.Index > old.Commit {
		l.mark(MarkLeaderDeposedUncommitted)
		l.held(c, i, old.Commit+1)
	}
}

// truncated: the log of replica i is unchanged only up to kept.
func (l *coverage) truncated(c *Checker, i int, st *core.Status, kept core.Index) {
	s, old := &l.replicas[i], &c.replicas[i].st
	if st.Snapshot != old.Snapshot && st.Last == st.Snapshot {
		l.markIf(old.Last.Index > st.Last.Index, MarkSnapshotDropsTail)
		return
	}
	l.mark(MarkTailTruncated)
	l.markIf(old.Last.Index-kept > 3, MarkTailTruncatedLong)
	s.cutFrom, s.cutTo = kept+1, old.Last.Index
}

// commit: replica i, as leader of term, commits entries from first up to its commit index
// that no leader had committed before.
func (l *coverage) commit(c *Checker, i int, st *core.Status, first core.Index, term core.Term) {
	r := &c.replicas[i]
	if t, _, ok := r.core.Position(first); ok && t < term {
		l.mark(MarkOldTermCommitted)
	}
	if st.Commit <= st.Last.Index {
		l.markIf(!c.holdsDurably(i, st.Commit, r.digests[st.Commit]), MarkCommitOwnDiskBehind)
	}
}

// snapshot: replica i has a later snapshot than before.
func (l *coverage) snapshot(c *Checker, i int, st *core.Status) {
	old := &c.replicas[i].st
	if st.Snapshot.Index <= old.Commit {
		if st.Snapshot.Index <= old.Applied {
			l.mark(MarkSnapshotTaken)
			l.snapshotTaken(c, i, st)
		}
		return
	}
	l.mark(MarkSnapshotInstalled)
	l.markIf(st.Snapshot.Term < st.Term, MarkSnapshotOlderTerm)
	l.markIf(st.Vote != 0, MarkSnapshotAfterVote)
}

// send: replica i sends m.
func (l *coverage) send(c *Checker, i int, m *core.Message) {
	s := &l.replicas[i]
	switch m.Kind {
	case core.KindRequestVote:
		if to := c.position(m.To); m.RequestVote.Pre && to >= 0 {
			l.markIf(s.preAsked>>to&1 != 0, MarkPreVoteAgain)
			s.preAsked |= 1 << to
		}
		l.markIf(c.removed(i), MarkRemovedDisturbs)
	case core.KindRequestVoteResponse:
		l.sendVote(c, i, m)
	case core.KindAppendEntries:
		first := c.replicas[i].st.First
		l.markIf(first > 1 && m.AppendEntries.Prev.Index == first-1, MarkBoundary)
		if to := c.position(m.To); to >= 0 && l.up>>to&1 == 0 {
			l.markIf(l.up&^(1<<i) != 0, MarkSendToDown)
		}
	}
}

// receive: m is about to be handed to replica i.
func (l *coverage) receive(c *Checker, i int, m *core.Message) {
	s, st := &l.replicas[i], &c.replicas[i].st
	l.receiveFrom(c, i, m)
	switch m.Kind {
	case core.KindRequestVote:
		l.receiveRequestVote(s, st, m)
	case core.KindRequestVoteResponse:
		l.markIf(m.Term > st.Term && campaigns(st), MarkTermFromVote)
	case core.KindAppendEntries:
		l.receiveAppend(c, i, m)
	case core.KindAppendEntriesResponse:
		l.receiveAppendResponse(c, i, m)
	case core.KindInstallSnapshot:
		l.receiveSnapshot(c, i, m)
	case core.KindInstallSnapshotResponse:
		l.markIf(m.Term > st.Term && st.Role == core.RoleLeader, MarkTermFromAppend)
	case core.KindReadIndexResponse:
		l.markIf(m.ReadIndexResponse.Refused != core.RefusedNone, MarkFollowerReadRefused)
	}
}

// campaigns reports whether a replica is a candidate or pre-candidate.
func campaigns(st *core.Status) bool {
	return st.Role == core.RoleCandidate || st.Role == core.RolePreCandidate
}

func (l *coverage) receiveRequestVote(s *replicaCoverage, st *core.Status, m *core.Message) {
	v := &m.RequestVote
	worthy := spec.UpToDate(v.Last, st.Last)
	s.asker, s.worthy, s.sticky = m.From, worthy, 0
	if v.Transfer && v.For == st.Term+1 && st.Role == core.RoleFollower && st.Leader != 0 {
		s.sticky = m.From
	}
	l.markIf(v.Last.Index > st.Last.Index && v.Last.Term < st.Last.Term, MarkVoteRefusedShorter)
	if v.Pre {
		l.markIf(st.Role == core.RoleLeader, MarkPreVoteAtLeader)
		l.markIf(!worthy, MarkPreVoteRefusedLog)
		return
	}
	switch {
	case v.For > st.Term:
		l.mark(MarkVoterBehind)
		l.markIf(!worthy, MarkVoteRefusedLog)
	case v.For < st.Term:
	case st.Vote == m.From:
		l.mark(MarkVoteAskedAgain)
	case st.Vote != 0:
		l.mark(MarkVoteRefusedTaken)
		l.markIf(st.Role == core.RoleLeader, MarkVoteRefusedLeader)
	}
}

func (l *coverage) receiveAppend(c *Checker, i int, m *core.Message) {
	r := &c.replicas[i]
	st, a := &r.st, &m.AppendEntries
	if m.Term < st.Term {
		l.mark(MarkOldTermAnswered)
		l.markIf(campaigns(st), MarkOldTermAppend)
		return
	}
	l.markIf(m.Term == st.Term && st.Role == core.RoleCandidate, MarkCandidateAppend)
	prev, n := a.Prev.Index, core.Index(len(a.Entries))
	verified := prev + n
	if prev < st.First-1 {
		l.markIf(n > 0, MarkAppendBelowSnapshot)
		return
	}
	if verified >= st.Last.Index {
		if prev <= st.Last.Index && r.digests[prev] == a.PrevDigest {
			s := &l.replicas[i]
			s.want, s.wantTerm = verified, m.Term
		}
		return // the log does not reach beyond the message
	}
	if r.digests[prev] != a.PrevDigest {
		l.mark(MarkLongerLogRefuses)
		return
	}
	if n > 0 {
		if r.digests[verified] != a.Entries[n-1].Digest {
			return // it replaces entries of the log
		}
		l.mark(MarkAppendOverlaps)
	} else {
		l.markIf(st.Last.Term == m.Term, MarkHeartbeatAfterAppend)
		l.markIf(a.Commit > prev, MarkHeartbeatUnverified)
	}
	// Does the leader also have the entries of this log beyond the message?
	k := c.position(m.From)
	if k < 0 {
		return
	}
	o := &c.replicas[k]
	if last := st.Last.Index; o.st.Role == core.RoleLeader && o.st.Term == m.Term && last >= o.st.First &&
		(last > o.st.Last.Index || o.digests[last] != r.digests[last]) {
		l.mark(MarkStaleSuffixPartial)
		l.markIf(a.Commit > verified, MarkCommitBeforeStaleSuffix)
	}
}

func (l *coverage) receiveAppendResponse(c *Checker, i int, m *core.Message) {
	r, s := &c.replicas[i], &l.replicas[i]
	st, a := &r.st, &m.AppendEntriesResponse
	if st.Role != core.RoleLeader {
		return
	}
	switch {
	case m.Term > st.Term:
		l.mark(MarkTermFromAppend)
		return
	case m.Term < st.Term:
		l.markIf(a.Round > 0 && c.terms.at(m.Term).leader == uint8(i+1), MarkRoundLate)
		return
	}
	from := c.position(m.From)
	if from < 0 {
		return
	}
	if !a.Reject {
		s.matched[from] = max(s.matched[from], a.Match)
		return
	}
	if a.Prev <= s.matched[from] {
		l.mark(MarkRefusalLate)
		return
	}
	if prev, _, ok := r.core.Position(a.Prev); ok {
		l.markIf(a.Hint.Term < prev, MarkRefusedAcrossTerms)
	}
	if hint, _, ok := r.core.Position(a.Hint.Index); ok && a.Hint.Index < a.Prev {
		l.markIf(hint == a.Hint.Term, MarkRefusedGap)
	}
}

func (l *coverage) receiveSnapshot(c *Checker, i int, m *core.Message) {
	r, s := &c.replicas[i], &l.replicas[i]
	st, t := &r.st, m.InstallSnapshot
	if m.Term < st.Term {
		return
	}
	l.markIf(m.Term == st.Term && campaigns(st), MarkCandidateSnapshot)
	j := t.Snapshot.Index
	if j <= st.Commit {
		l.mark(MarkSnapshotLate)
		return
	}
	if j >= st.First-1 && j < st.Last.Index {
		l.markIf(r.digests[j] != t.Snapshot.Digest, MarkSnapshotOverConflict)
	}
	in := &s.incoming
	same := in.id == t.Snapshot.EntryID && in.sum == t.Snapshot.Checksum
	if !same && t.Offset == 0 && (j > in.id.Index || !in.underWay()) {
		l.markIf(in.underWay(), MarkSnapshotInterrupted)
		*in = incomingSnapshot{id: t.Snapshot.EntryID, sum: t.Snapshot.Checksum, size: t.Snapshot.Size}
		same = true
	}
	switch {
	case !same || t.Offset > in.received:
		l.mark(MarkChunkStray)
	case t.Offset < in.received:
		l.mark(MarkChunkRepeated)
	default:
		in.received += uint64(len(t.Data))
	}
}

// ownTerm reports whether leader i has committed an entry of its term.
func (l *coverage) ownTerm(c *Checker, i int) bool {
	st := &c.replicas[i].st
	return st.Commit <= c.top() && c.committed[st.Commit].term == st.Term
}

func (l *coverage) propose(c *Checker, i int) {
	if st := &c.replicas[i].st; st.Role == core.RoleLeader {
		l.markIf(!l.ownTerm(c, i), MarkProposedBeforeOwnCommit)
	} else {
		l.markIf(l.replicas[i].led, MarkProposedAfterDeposed)
	}
}

func (l *coverage) read(c *Checker, i int) {
	st := &c.replicas[i].st
	l.markIf(st.Role == core.RoleLeader && !l.ownTerm(c, i), MarkReadBeforeOwnCommit)
	l.markIf(st.Applied < st.Commit, MarkReadWaitsForApply)
}

func (l *coverage) answer(c *Checker, i int, a *replica.Answer) {
	switch {
	case a.Kind == replica.AnswerUnknown:
		l.mark(MarkOutcomeUnknown)
	case a.Kind == replica.AnswerApplied:
		l.markIf(a.Read && c.replicas[i].st.Role == core.RoleFollower, MarkFollowerRead)
	case a.Reason == core.RefusedLeadershipLost:
		l.mark(MarkReadLeadershipLost)
	case a.Reason == core.RefusedReadsFull:
		l.mark(MarkReadsFull)
	case a.Reason == core.RefusedUnappliedFull:
		l.mark(MarkUnappliedFull)
	case a.Reason == core.RefusedTransferring:
		l.markIf(!a.Read, MarkTransferRefusedProposal)
	}
}

func (l *coverage) submit(i int, w *replica.Write) {
	s := &l.replicas[i]
	if w.PublishSet {
		s.publish = w.Seq
	}
	if w.Truncate != 0 {
		if s.lastWrite > s.completed && w.Truncate <= s.lastIndex {
			s.overtaken = s.lastWrite
		}
		s.truncates = w.Seq
	}
	if n := len(w.Entries); n > 0 {
		s.lastWrite, s.lastIndex = w.Seq, w.Entries[n-1].Index
	}
}

func (l *coverage) completed(i int, seq uint64) {
	s := &l.replicas[i]
	s.completed = max(s.completed, seq)
	s.stalled = false
	if s.overtaken != 0 && seq >= s.overtaken {
		l.markIf(seq < s.truncates, MarkAckOverwritten)
		s.overtaken = 0
	}
	if s.publish != 0 && seq >= s.publish {
		s.saving, s.publish = false, 0
	}
}

func (l *coverage) task(c *Checker, i int, t *replica.Task) {
	switch t.Kind {
	case replica.TaskSnapshot:
		l.replicas[i].saving = true
	case replica.TaskApply:
		c.replicas[i].core.ReadStatus(&c.status)
		l.markIf(t.Index < c.status.Commit, MarkPageCut)
		commands := 0
		for k := range t.Entries {
			if t.Entries[k].Kind == core.EntryCommand {
				commands++
			}
		}
		l.markIf(commands > 0 && commands < len(t.Entries), MarkMixedPage)
	}
}

// applied: the state machine of replica i has applied the entry at j.
func (l *coverage) applied(i int, j core.Index, k *committedEntry) {
	s := &l.replicas[i]
	if s.cutTo != 0 && j >= s.cutFrom {
		l.markIf(j <= s.cutTo, MarkTruncatedApplied)
		s.cutFrom, s.cutTo = 0, 0
	}
	l.markIf(s.saving, MarkAppliedWhileSaving)
	l.markIf(j <= s.before, MarkReapplied)
	switch {
	case k.gone:
		l.mark(MarkSessionUnknown)
		l.markIf(s.restored != 0, MarkSessionUnknownRestored)
	case k.origin != 0:
		l.mark(MarkRetryFromTable)
		l.markIf(k.origin <= s.restored, MarkRetryRestoredTable)
	}
}

func (l *coverage) restored(i int, t *core.Snapshot) { l.replicas[i].restored = t.Index }

func (l *coverage) restarted(c *Checker, i int, st *core.Status) {
	s := &l.replicas[i]
	again := l.started>>i&1 != 0
	*s = replicaCoverage{matched: s.matched, targets: s.targets, before: s.before, again: again, fresh: again}
	l.started |= 1 << i
	l.markIf(st.Last.Index > c.top() && c.observations > 0, MarkRestartUncommitted)
	l.up |= 1 << i
	if all := c.configurations[c.committedConfiguration(c.top())].members; l.allDown && l.up&all == all {
		l.mark(MarkAllRestarted)
		l.allDown = false
	}
}

// down: replica i went down. If power was lost, its disk has already lost its unsynced
// writes.
func (l *coverage) down(c *Checker, i int, power bool) {
	r, s := &c.replicas[i], &l.replicas[i]
	st := &r.st
	l.markIf(s.saving, MarkDownWhileSaving)
	l.markIf(st.Applied < st.Commit, MarkDownBeforeApplied)
	l.markIf(s.incoming.underWay(), MarkSnapshotInterrupted)
	s.before = max(s.before, r.applied)
	l.up &^= 1 << i
	l.allDown = l.allDown || l.up == 0
	s.noPower = power
	if !power {
		return
	}
	l.markIf(st.Role == core.RoleLeader, MarkPowerLossLeader)
	l.markIf(s.truncates > s.completed, MarkTruncationLost)
	d := r.disk.Durable()
	l.markIf(d.Last.Index < st.Last.Index, MarkUnsyncedLost)
	l.markIf(st.Vote != 0 && (d.HardState.Term < st.Term || (d.HardState.Term == st.Term && d.HardState.Vote != st.Vote)),
		MarkUnsyncedVoteLost)
	dark := func(id core.ReplicaID) bool {
		k := c.position(id)
		return k >= 0 && l.replicas[k].noPower && l.up>>k&1 == 0
	}
	conf := &c.configurations[c.committedConfiguration(c.top())].conf
	l.markIf(spec.Majority(conf.Voters, dark) || spec.Majority(conf.Outgoing, dark), MarkPowerLossMajority)
}
