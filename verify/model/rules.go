package model

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// The rules for one step of one replica. A broken rule often needs more replicas or terms than a scope has before it
// breaks a safety property, so the rules are checked directly. The rules about which entries a leader may commit
// (§3.6.2), and when it may first change members, are left out: the properties alone judge those.
var (
	termRule = &Property{"Term Rule",
		"A replica adopts a newer term, sends its current one, and never takes back a term or a vote (figure 3.1)."}
	voteRule = &Property{"Vote Rule",
		"A vote or pre-vote is granted exactly if it is free, the log is up to date and no leader is heard (§3.6.1, §4.2.3)."}
	appendRule = &Property{"Append Rule",
		"A follower deletes only conflicting entries, and acknowledges and commits only what a message verifies (figure 3.1)."}
	snapshotRule = &Property{"Snapshot Rule",
		"A follower writes the chunks of one snapshot in order, and gives it up only for a later one or a later leader's (§5.1)."}
	windowRule = &Property{"Snapshot Window Rule",
		"A leader sends a chunk only within Limits.SnapshotWindowBytes of what the follower has acknowledged, or as the only one."}
	missingRule = &Property{"Missing Entries Rule",
		"A replica reports lost entries until its disk makes up for them, and its earlier acknowledgements are void."}
	staleRule = &Property{"Stale Message Rule",
		"A message of an older term has no effect, and a request is answered with the newer term alone (§3.3)."}
	quorumRule = &Property{"CheckQuorum Rule",
		"A leader steps down when no quorum has responded for an election timeout (§6.2)."}
	membershipRule = &Property{"Membership Rule",
		"The latest configuration in the log is in effect, and changes one committed, overlapping step at a time (§4)."}
	transferRule = &Property{"Transfer Rule",
		"Only a voter with the whole log is asked to take over, a transfer is done when it leads, and resigning lasts (§3.10)."}
	inputsAccepted = &Property{"Inputs Accepted",
		"No replica rejects a message of another as invalid, halts, or takes an intact disk for lost."}
	restartable  = &Property{"Restartable", "A replica starts from whatever its disk holds, with its term, vote and log."}
	hostContract = &Property{"Host Contract",
		"A Ready can be performed and reports every change, a request has one outcome, and no timer precedes NextDeadline."}
)

// step is one step of a node's core. The node's log is already as after the step.
type step struct {
	*Node
	in            *core.Input
	out           *core.Ready
	before, after core.Status
	configuration core.Configuration // before the step
	old           Log                // before the step
	match         core.Index         // before the step: a leader's match index for the sender of the message
	hash          uint64             // the core's canonical hash before the step, if the input is a stale message
}

func sameID(id core.ReplicaID) core.ReplicaID { return id }

// check checks everything that needs no other replica, and updates what the node records for that.
func (s *step) check() {
	if err := s.Raft.CheckInvariants(); err != nil {
		violate(invariants, "replica %d: %v", s.ID(), err)
	}
	s.checkLeaderAppendOnly()
	s.checkOutcomes()
	s.checkReady()
	s.checkTerm()
	s.checkMembership()
	s.checkBlocked()
	s.checkTransfer()
	s.checkMissing()
	s.checkWindow()
	switch m := s.in.Message; {
	case s.in.Kind == core.InputTick:
		s.contactTicks = min(s.contactTicks+s.in.Ticks, s.Config.ElectionTicks)
		s.checkQuorum()
	case m == nil:
	case Stale(m, s.before.Term):
		s.checkStale(m)
	case m.Kind == core.KindRequestVote:
		s.checkVote(m)
	case m.Kind == core.KindAppendEntries:
		s.contactTicks = 0
		s.checkAppend(m)
	case m.Kind == core.KindInstallSnapshot:
		s.contactTicks = 0
		s.checkChunk(m)
	case m.Kind == core.KindTimeoutNow:
		s.contactTicks = 0
	}
	if s.receiving.Index <= s.after.Commit {
		s.receiving = partial{}
	}
	if s.after.Role == core.RoleLeader {
		s.contactTicks = s.Config.ElectionTicks
	}
}

// sent returns the messages of the step, held or not.
func (s *step) sent() []core.Message { return slices.Concat(s.out.Messages, s.out.Held) }

// response returns the step's response to a request, which must be of the given kind.
func (s *step) response(p *Property, m *core.Message, kind core.MessageKind) *core.Message {
	for _, r := range s.sent() {
		if r.Kind == kind && r.To == m.From {
			return &r
		}
	}
	violate(p, "replica %d does not answer %v", s.ID(), m)
	return nil
}

// sticky reports whether the replica must ignore a vote request because it leads, or has heard from a leader.
func (s *step) sticky(v *core.RequestVote) bool {
	return !v.Transfer && (s.before.Role == core.RoleLeader || s.contactTicks < s.Config.ElectionTicks)
}

func (s *step) checkTerm() {
	before, after := &s.before, &s.after
	if after.Term < before.Term || (after.Term == before.Term && before.Vote != 0 && after.Vote != before.Vote) {
		violate(termRule, "replica %d goes from term %d with vote %d to term %d with vote %d",
			s.ID(), before.Term, before.Vote, after.Term, after.Vote)
	}
	if m := s.in.Message; m != nil && m.Term > before.Term {
		ignores := m.Kind == core.KindRequestVote && (m.RequestVote.Pre || s.sticky(&m.RequestVote))
		kept := after.Term == m.Term && after.Role != core.RoleFollower
		if ignores != (after.Term < m.Term) || kept {
			violate(termRule, "replica %d, in term %d, receives %v and is a %v in term %d", s.ID(), before.Term, m, after.Role, after.Term)
		}
	}
	for _, m := range s.sent() {
		// A leader that steps down refuses forwarded reads in its own term.
		if m.Term != after.Term && m.Kind != core.KindReadIndexResponse {
			violate(termRule, "replica %d, in term %d, sends %v", s.ID(), after.Term, &m)
		}
	}
}

func (s *step) checkVote(m *core.Message) {
	v, before := &m.RequestVote, &s.before
	vote := before.Vote
	if m.Term > before.Term {
		vote = 0
	}
	want := !s.sticky(v) && spec.UpToDate(v.Last, before.Last) && spec.UpToDate(v.Last, before.Missing)
	if !v.Pre {
		want = (want && vote == 0) || vote == m.From
	}
	granted := s.response(voteRule, m, core.KindRequestVoteResponse).RequestVoteResponse.Granted
	if granted != want && !before.Lost {
		violate(voteRule, "replica %d, with vote %d, last entry %v and leader heard: %t, answers %v with granted: %t",
			s.ID(), vote, before.Last, s.sticky(v), m, granted)
	}
	if voted := s.after.Vote != vote && s.after.Term == m.Term; voted && (v.Pre || !granted) {
		violate(voteRule, "replica %d records a vote that it has not granted, after %v", s.ID(), m)
	}
}

func (s *step) checkAppend(m *core.Message) {
	a := &m.AppendEntries
	r := s.response(appendRule, m, core.KindAppendEntriesResponse).AppendEntriesResponse
	if matches := s.old.has(a.Prev) || a.Prev.Index < s.before.Commit; r.Reject == matches && !r.Lost {
		violate(appendRule, "replica %d, whose log has that entry: %t, answers %v with rejected: %t", s.ID(), matches, m, r.Reject)
	}
	verified, conflict := a.Prev.Index+core.Index(len(a.Entries)), core.Index(0)
	for _, e := range slices.Backward(a.Entries) {
		if own, ok := s.old.at(e.Index); ok && own.Term != e.Term {
			conflict = e.Index
		}
	}
	if r.Reject {
		verified, conflict = 0, 0
	}
	switch {
	case s.out.Truncate != conflict:
		violate(appendRule, "replica %d receives %v and truncates at %d, but the first conflict is at %d (0: none)",
			s.ID(), m, s.out.Truncate, conflict)
	case r.Match > verified:
		violate(appendRule, "replica %d receives %v and acknowledges index %d", s.ID(), m, r.Match)
	case s.after.Commit > max(s.before.Commit, min(a.Commit, verified)):
		violate(appendRule, "replica %d receives %v and commits index %d", s.ID(), m, s.after.Commit)
	}
}

func (s *step) checkWindow() {
	for _, m := range s.out.Messages {
		if c := m.InstallSnapshot; c != nil {
			held := s.peer(m.To).Stream.Offset
			if c.Offset != held && c.Offset+uint64(c.Length)-held > s.Config.Limits.SnapshotWindowBytes {
				violate(windowRule, "replica %d sends %v to a follower that has acknowledged %d bytes", s.ID(), &m, held)
			}
		}
	}
}

func (s *step) checkChunk(m *core.Message) {
	c, had := m.InstallSnapshot, s.receiving
	p := Position{c.Snapshot.EntryID, c.Snapshot.Digest}
	installing := slices.ContainsFunc(s.Writes, func(w Write) bool { return w.Chunk != nil && w.Chunk.Last })
	continues := p == had.Position && c.Offset == had.bytes
	begins := p != had.Position && c.Offset == 0 && (p.Index > had.Index || m.Term > had.term)
	if want := (continues || begins) && !installing && p.Index > s.before.Commit; s.out.ChunkSet != want {
		violate(snapshotRule, "replica %d, with %d bytes of a snapshot at %v, receives %v and writes it: %t",
			s.ID(), had.bytes, had.EntryID, m, s.out.ChunkSet)
	}
	if s.out.ChunkSet {
		if begins {
			s.receiving = partial{Position: p, term: m.Term}
		}
		s.receiving.bytes += uint64(len(c.Data))
	}
	r := s.response(snapshotRule, m, core.KindInstallSnapshotResponse).InstallSnapshotResponse
	if r.Match > s.after.Commit {
		violate(snapshotRule, "replica %d receives %v and acknowledges index %d, which it has not committed", s.ID(), m, r.Match)
	}
	if p == s.receiving.Position && r.Received != s.receiving.bytes {
		violate(snapshotRule, "replica %d has %d bytes of the snapshot at %v, and answers %v with %d",
			s.ID(), s.receiving.bytes, p.EntryID, m, r.Received)
	}
	if s.out.Chunk.Last && s.out.ChunkSet {
		s.receiving = partial{}
	}
}

func (s *step) checkMissing() {
	if m := s.in.Message; m != nil {
		if p := s.peer(m.From); m.Boot < p.MissingBoot && p.Match > s.match {
			violate(missingRule, "replica %d counts %v, although replica %d has lost entries since", s.ID(), m, m.From)
		}
	}

	// A torn write can leave entries of a term that is not durable. The replica has acknowledged none of those.
	lost, d := s.lost, &s.Disk
	if s.after.Missing == s.before.Missing || lost.Term > s.after.Term {
		return
	}
	if !spec.UpToDate(d.Log.Last().EntryID, lost) && !spec.UpToDate(d.Latest().EntryID, lost) {
		violate(missingRule, "replica %d no longer misses the entries up to %v, with entries up to %v and a snapshot at %v on its disk",
			s.ID(), lost, d.Log.Last().EntryID, d.Latest().EntryID)
	}
}

// Stale reports whether m is outdated for a replica in the given term or any later one. A ReadIndex is valid in any
// term, and a pre-vote counts for the term that it names, whatever the term of its sender.
func Stale(m *core.Message, term core.Term) bool {
	v := &m.RequestVoteResponse
	return m.Term < term && m.Kind != core.KindReadIndex && !(v.Pre && v.For > term)
}

// checkStale checks what package explore relies on when it merges stale messages.
func (s *step) checkStale(m *core.Message) {
	before, answers := &s.before, 0
	switch m.Kind {
	case core.KindRequestVote:
		answers++
		if s.response(staleRule, m, core.KindRequestVoteResponse).RequestVoteResponse.Granted {
			violate(staleRule, "replica %d, in term %d, grants %v", s.ID(), before.Term, m)
		}
	case core.KindAppendEntries:
		answers++
		r := s.response(staleRule, m, core.KindAppendEntriesResponse)
		if a := r.AppendEntriesResponse; !a.Reject || a.Match != 0 || a.Prev != 0 || a.Round != 0 || a.Sent != 0 {
			violate(staleRule, "replica %d answers %v with more than its term: %v", s.ID(), m, r)
		}
	case core.KindInstallSnapshot:
		answers++
		r := s.response(staleRule, m, core.KindInstallSnapshotResponse)
		if r.InstallSnapshotResponse != (core.InstallSnapshotResponse{}) {
			violate(staleRule, "replica %d answers %v with more than its term: %v", s.ID(), m, r)
		}
	}
	// Whatever its input, the first step after a start hands out what was recovered.
	recovers := len(s.out.Committed) > 0 || s.out.RestoreSet || s.out.WriteSet
	changed := s.after.SoftState != before.SoftState || (!recovers && s.Raft.CanonicalHash(sameID) != s.hash)
	if changed || len(s.sent()) != answers {
		violate(staleRule, "replica %d, in term %d, acts on %v", s.ID(), before.Term, m)
	}
}

// peer returns the leader's view of a peer, or the zero value.
func (s *step) peer(id core.ReplicaID) (found core.Progress) {
	s.Raft.Peers(func(p *core.Progress) {
		if p.ID == id {
			found = *p
		}
	})
	return found
}

func (s *step) checkQuorum() {
	heard := func(id core.ReplicaID) bool { return id == s.ID() || s.peer(id).QuietTicks < s.Config.ElectionTicks }
	afterwards := s.Raft.Configuration() // as a last resort, the leader may have promoted a learner in this step
	if s.after.Role == core.RoleLeader && !spec.Quorum(&s.configuration, heard) && !spec.Quorum(&afterwards, heard) {
		violate(quorumRule, "replica %d still leads term %d", s.ID(), s.after.Term)
	}
}

func (s *step) checkMembership() {
	s.checkConfiguration()
	if s.after.Role == core.RoleCandidate && s.before.Term != s.after.Term && !s.mayCampaign() {
		violate(membershipRule, "replica %d campaigns, but is not a voter", s.ID())
	}
	for i := range s.out.Entries {
		e := &s.out.Entries[i]
		if e.Kind != core.EntryConfiguration || s.after.Role != core.RoleLeader {
			continue
		}
		from, to := s.log.configurationAt(e.Index-1), s.log.configurationAt(e.Index)
		if from.Index > s.after.Commit {
			violate(membershipRule, "replica %d appends configuration %v before %v is committed", s.ID(), to.EntryID, from.EntryID)
		}
		if !follows(&to, &from, &s.in.Change) {
			violate(membershipRule, "replica %d goes from configuration %+v to %+v", s.ID(), from, to)
		}
	}
}

func (n *Node) checkConfiguration() {
	if have, want := n.Raft.Configuration(), n.log.configurationAt(n.log.Last().Index); !have.Equal(&want) {
		violate(membershipRule, "replica %d has configuration %+v, but the latest in its log is %+v", n.ID(), have, want)
	}
}

func (n *Node) checkSnapshot(s *core.Snapshot) {
	if want := n.log.configurationAt(s.Index); !s.Configuration.Equal(&want) {
		violate(membershipRule, "replica %d takes a snapshot at %v with configuration %+v, but its log has %+v there",
			n.ID(), s.EntryID, s.Configuration, want)
	}
}

// mayCampaign reports whether the replica votes, or is about to, in a configuration that may be in effect (§4.2.2).
func (s *step) mayCampaign() bool {
	for i := s.before.Commit; i <= s.after.Last.Index; i++ {
		if c := s.log.configurationAt(i); c.Votes(s.ID()) || c.Promotes(s.ID()) {
			return true
		}
	}
	return false
}

// follows reports whether to may come right after from: every quorum of one overlaps every quorum of the other (§4.1,
// §4.3), new voters were being promoted (§4.2.1), and ids are never used twice. asked is the change that the step was
// given, if any.
func follows(to, from *core.Configuration, asked *core.Change) bool {
	differences, ok := 0, len(to.Voters) > 0 && to.Highest >= from.Highest
	for _, id := range to.Voters {
		if !slices.Contains(from.Voters, id) {
			differences++
			now := slices.Contains(asked.Operations, core.Operation{Kind: confchange.PromoteNow, ID: id})
			ok = ok && (from.Promotes(id) || (now && from.Has(id)))
		}
	}
	for _, id := range from.Voters {
		if !slices.Contains(to.Voters, id) {
			differences++
		}
	}
	from.Each(func(id core.ReplicaID) { ok = ok && (to.Has(id) || id <= to.Highest) })
	to.Each(func(id core.ReplicaID) {
		ok = ok && (from.Has(id) || id > from.HighestID() || (asked.AnyOrder && id > from.Highest))
	})
	switch {
	case from.IsJoint():
		return ok && !to.IsJoint() && differences == 0
	case to.IsJoint():
		return ok && slices.Equal(to.Outgoing, from.Voters)
	}
	return ok && differences <= 1
}

func (s *step) checkTransfer() {
	for _, m := range s.sent() {
		if m.Kind != core.KindTimeoutNow || s.after.Role != core.RoleLeader {
			continue
		}
		if c := s.Raft.Configuration(); !c.Votes(m.To) || s.peer(m.To).Match < s.after.Last.Index {
			violate(transferRule, "replica %d asks replica %d to take over, which is not a voter with the whole log", s.ID(), m.To)
		}
	}
	if s.resigned && s.after.Role != core.RoleFollower {
		violate(transferRule, "replica %d has resigned, and is a %v", s.ID(), s.after.Role)
	}
}

// checkOutcomes matches the outcomes of a step with the pending requests.
func (s *step) checkOutcomes() {
	take := func(tag uint64) request {
		i := slices.IndexFunc(s.requests, func(r request) bool { return r.tag == tag })
		if i < 0 {
			violate(hostContract, "replica %d reports an outcome for a request that is not pending", s.ID())
		}
		r := s.requests[i]
		s.requests = slices.Delete(s.requests, i, i+1)
		return r
	}
	for _, x := range s.out.Accepted {
		take(x.Tag)
	}
	for _, x := range s.out.Refusals {
		take(x.Tag)
	}
	for _, x := range s.out.Reads {
		s.checkReadsCurrent(x, take(x.Tag))
	}
	for _, x := range s.out.Done {
		r := take(x.Tag)
		s.resigned = s.resigned || r.kind == core.InputResign
		if r.kind == core.InputTransfer && (x.Leader != s.after.Leader || (r.target != 0 && x.Leader != r.target)) {
			violate(transferRule, "replica %d reports a transfer to replica %d as done, but knows replica %d as the leader",
				s.ID(), x.Leader, s.after.Leader)
		}
	}
	// Only reads, and the request that a transfer is for, may wait.
	others := 0
	for _, r := range s.requests {
		if r.kind != core.InputRead {
			others++
		}
	}
	if others > 1 || (others == 1 && s.after.Successor == 0) || len(s.requests)-others > s.after.ReadsWaiting {
		violate(hostContract, "replica %d has forgotten a request", s.ID())
	}
}

// checkReady compares the core's state with what the host knows from its Readys.
func (s *step) checkReady() {
	out, after := s.out, &s.after
	hard := s.Disk.HardState
	for i := range s.Writes {
		if s.Writes[i].Set {
			hard = s.Writes[i].HardState
		}
	}
	if out.WriteSet {
		hard = out.HardState
	}
	switch {
	case hard.Term != after.Term || hard.Vote != after.Vote || s.log.Last() != (Position{after.Last, after.LastDigest}):
		violate(hostContract, "replica %d has term %d, vote %d and entries up to %v, but has written term %d, vote %d and entries up to %v",
			s.ID(), after.Term, after.Vote, after.Last, hard.Term, hard.Vote, s.log.Last().EntryID)
	case after.Configuration != s.before.Configuration && !out.ConfigurationSet:
		violate(hostContract, "replica %d does not report its configuration %v", s.ID(), after.Configuration)
	case after.Commit < s.before.Commit:
		violate(stateMachineSafety, "replica %d takes its commit index back from %d to %d", s.ID(), s.before.Commit, after.Commit)
	case after.Applied > max(s.before.Applied, s.in.Applied):
		violate(hostContract, "replica %d takes index %d for applied before the state machine reports it", s.ID(), after.Applied)
	}
	for i := range out.Committed {
		if e := &out.Committed[i]; e.Index > after.Commit || !s.log.covers(positionOf(e)) {
			violate(stateMachineSafety, "replica %d is to apply %v, which it has not committed", s.ID(), e.EntryID)
		}
	}
	for _, e := range out.Events {
		if e.Kind == core.EventDiskLost {
			violate(inputsAccepted, "replica %d takes the disk of replica %d for lost", s.ID(), e.Replica)
		}
	}
	for _, m := range s.sent() {
		if m.From != s.ID() || m.To == 0 || m.To == s.ID() {
			violate(hostContract, "replica %d sends %v from replica %d to replica %d", s.ID(), &m, m.From, m.To)
		}
	}
}

func (n *Node) checkStarted(st *core.Status) {
	hard, last := n.Disk.HardState, n.log.Last()
	if last.Term > hard.Term {
		hard.Term, hard.Vote = last.Term, 0 // the write of that term was torn
	}
	if st.Term != hard.Term || st.Vote != hard.Vote || st.Last != last.EntryID || st.Missing != hard.Missing {
		violate(restartable, "replica %d starts with %+v from a disk with %+v and entries up to %v", n.ID(), *st, hard, last.EntryID)
	}
	n.checkConfiguration()
}

// CheckDeadline checks that a host may sleep until the core's next deadline: the ticks before it have no effect. Call
// it inside Catch.
func (h *Host) CheckDeadline(n *Node) {
	if n.Raft == nil {
		return
	}
	ticks, out := min(n.Raft.NextDeadline()-1, 100*n.Config.ElectionTicks), &h.out
	if ticks == 0 {
		return
	}
	after, err := n.Raft.TryTicks(ticks, out)
	if err != nil || after != n.Raft.SoftState() || out.WriteSet ||
		len(out.Messages)+len(out.Held)+len(out.Refusals)+len(out.Done)+len(out.Events) > 0 {
		violate(hostContract, "replica %d says that nothing is due for %d ticks, but acts within them", n.ID(), ticks)
	}
}
