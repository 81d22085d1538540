package core

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/core/quorum"
)

// Role is what a replica does in its term (dissertation §3.3).
type Role uint8

const (
	RoleFollower Role = iota
	RolePreCandidate
	RoleCandidate
	RoleLeader
)

func (r Role) String() string {
	return [...]string{"follower", "pre-candidate", "candidate", "leader"}[r]
}

// Limits bound what a replica holds in memory and sends at once. All are in bytes unless they
// say otherwise. A message of MessageBytes or ChunkBytes must cross each link in a fraction
// of ElectionTicks, unless heartbeats can overtake it: until it has arrived, its receiver
// hears nothing from the leader.
type Limits struct {
	EntryBytes       uint64 // one proposal's data
	MessageBytes     uint64 // entries of one AppendEntries; one entry always fits
	InflightMessages uint32 // AppendEntries on their way to one peer, messages
	InflightBytes    uint64 // the same in bytes
	// UnappliedBytes bounds the entries that the state machine has not applied. A leader
	// refuses proposals beyond it, but one always fits. A follower takes no entries beyond it
	// while its state machine lags behind the commit index.
	UnappliedBytes uint64
	ApplyBytes     uint64 // one page of committed entries; one entry always fits
	TrailingBytes  uint64 // log kept after a snapshot for slow followers
	ChunkBytes     uint32 // one InstallSnapshot's data
	Reads          uint32 // reads waiting, number
}

// LimitBytesMax bounds Limits.EntryBytes, MessageBytes and ChunkBytes: every peer must be
// able to read what a leader may send. Package wire refuses messages longer than 256 MiB, and
// what a message has besides entries or a chunk fits into the difference.
const LimitBytesMax = 255 << 20

// DefaultLimits returns limits that suit a server: entries of up to 1 MiB, messages of 256 KiB
// and 64 of them in flight to each peer, and 64 MiB of entries that are not applied yet.
func DefaultLimits() Limits {
	return Limits{
		EntryBytes:       1 << 20,
		MessageBytes:     256 << 10,
		InflightMessages: 64,
		InflightBytes:    4 << 20,
		UnappliedBytes:   64 << 20,
		ApplyBytes:       1 << 20,
		TrailingBytes:    16 << 20,
		ChunkBytes:       256 << 10,
		Reads:            4096,
	}
}

// Config is what a replica is told at its start. Every field except Jitter and
// Limits.TrailingBytes must be non-zero.
type Config struct {
	// ID identifies this replica forever. It is never given to another, not even to one that
	// replaces it.
	ID ReplicaID
	// Cluster is chosen when the cluster is founded, and is the same for all its replicas.
	Cluster ClusterID
	// Boot is how often this replica has been started, this time included. Storage counts it,
	// and makes it durable before New is called.
	Boot Boot
	// ElectionTicks is the least election timeout; each timeout is drawn from ElectionTicks
	// up to twice that. HeartbeatTicks is the time between a leader's heartbeats;
	// ElectionTicks must be at least three times that. Both must be the same on all replicas
	// of a cluster, because a leader's lease relies on the timeouts of its followers. A
	// message and its answer should take less than HeartbeatTicks together: with 10 ms
	// ticks, 100 and 10 suit most networks. To change them, see Settings.
	ElectionTicks  uint32
	HeartbeatTicks uint32
	// Jitter is the first random number for an election timeout; see Input.Jitter.
	Jitter uint32
	Limits Limits
}

// State is what storage found at the start. The first start of a replica finds a new disk,
// and there are two kinds of first start:
//
//   - A replica that founds a cluster, together with others or alone, starts with
//     State{Snapshot: Snapshot{Configuration: founding}}. founding lists all founding replicas
//     in Voters, in order and including this one, and their addresses in Members, if hosts need
//     them. It must be the same for all of them: two different ones found two clusters.
//   - A replica that joins a cluster later starts with State{}. It waits until a leader that was
//     told to add it (InputChange) contacts it.
//
// A disk that has lost its contents is not a new disk. Never start its replica again under
// the same ID: it may have voted and acknowledged entries, and could now vote or acknowledge
// differently.
type State struct {
	HardState HardState
	// Snapshot is the latest durable one. Before the first, it has position zero and the
	// configuration that the cluster was founded with, at every start.
	Snapshot Snapshot
	// Entries follow each other without a gap. They begin at or before the position after the
	// snapshot; Base is the position before the first of them, with its digest and log time.
	// Without entries, Base is the snapshot's position.
	//
	// A log that ends before the snapshot, or has another entry at its position, is left over
	// from a crash before the write with Ready.Reset. Delete it from the disk, and pass no
	// entries.
	Base       EntryID
	BaseDigest uint64
	BaseTime   uint64
	Entries    []Entry
	// Applied is the last entry that the state machine has applied. Zero means that the state
	// machine is empty, as one in memory is at every start. Do not load the snapshot into it
	// before New: the first Ready brings it as Restore.
	//
	// A state machine with durable state of its own names here the last entry it has applied,
	// and gets only what follows. It must store this EntryID together with the entry's
	// effect, so that a crash leaves both or neither. If a power loss has left it ahead of
	// the log, it goes back to the snapshot: it gets Restore.
	Applied EntryID
}

// ErrBadMessage: no replica of this cluster that follows the protocol could have sent this
// message. The state is unchanged.
var ErrBadMessage = errors.New("core: bad message")

// ErrHalted: the replica found that its host or its disk broke a promise, and does nothing
// any more; see Raft.Halted.
var ErrHalted = errors.New("core: halted")

// New returns one of these errors, wrapped with the details; errors.Is tells which. Step
// returns ErrConfig for bad settings.
var (
	ErrConfig = errors.New("core: bad configuration")
	// ErrLostLog: the disk has lost data that was durable. To continue could undo what was
	// acknowledged.
	ErrLostLog = errors.New("core: the log ends before its commit index")
	ErrState   = errors.New("core: bad stored state")
)

// Raft is the state of one replica, as plain data: no maps, no function values, no
// interfaces, and no pointers to anything that another Raft also changes. Clone copies it,
// Hash identifies its state.
type Raft struct {
	cfg    Config
	halted HaltReason
	// told is the timing that this replica was last given, agreed the one that all other
	// replicas are known to have been given. While they differ, cfg holds values that are
	// safe with both, and a lease lasts leaseTicks; see Settings.
	told, agreed timing
	leaseTicks   uint32

	// Hard state, and how much of it is durable.
	term        Term
	vote        ReplicaID
	durableTerm Term
	durableVote ReplicaID
	writtenTerm Term // in the latest write, like writtenVote
	writtenVote ReplicaID
	// writtenCommit is the commit index in the latest write.
	writtenCommit Index
	// missing is the last entry that this replica had acknowledged and has lost, and
	// writtenMissing the one in the latest write.
	missing, writtenMissing EntryID

	log raftLog
	// configurations are those in the log, preceded by the one in effect at its base. The
	// last one is in effect, committed or not; if its entry is truncated, the previous one is
	// again. There is always at least one.
	configurations []Configuration
	// snapshot is the latest durable one.
	snapshot Snapshot
	// restoreOwed: the first Ready after the start has to bring the snapshot as Restore.
	restoreOwed bool

	role   Role
	leader ReplicaID // zero: unknown
	// clock is the log time in ticks: that of the entry appended last, and the ticks since then.
	clock uint64
	// ticks have passed since the start.
	ticks uint64

	// The election timer, and the one random number that it may use.
	electionElapsed uint32
	electionTimeout uint32
	jitter          uint32
	jitterUsed      bool
	// jitterWanted: a Ready has asked for another, jitterTicks ago.
	jitterWanted bool
	jitterTicks  uint32
	// waitTold: EventMembersUnknown was reported, or EventEntriesMissing of this replica.
	waitTold bool
	// contactTicks have passed since a leader was heard; it stops at ElectionTicks.
	contactTicks uint32
	// stalledTicks have passed since anything became durable, while a write was waiting.
	stalledTicks uint32
	// diskTicks is about how long a write took on this replica's disk when it was last
	// measured, which was when ticks was diskMeasured; see diskPace. An election takes at
	// least as long.
	diskTicks    uint32
	diskMeasured uint64
	// diskWrites counts the writes since the start, up to stallWrites.
	diskWrites uint32
	// resigned: this replica does not campaign until it is started again.
	resigned bool
	// lost: a leader has proof that this disk has lost what it had acknowledged. The replica
	// takes part in nothing until it is started again.
	lost bool

	follower   follower
	candidate  candidate
	lead       leaderState
	transfer   transfer
	preference preference

	// readCounter numbers the read index requests of this boot, voteRounds its rounds of
	// pre-votes.
	readCounter uint64
	voteRounds  uint64
	// appendedFrom is the first index appended in the current step; zero: none.
	appendedFrom Index
}

// New starts a replica as a follower from what storage found.
func New(cfg Config, st State) (*Raft, error) {
	if err := checkConfig(&cfg); err != nil {
		return nil, err
	}
	if err := checkState(&st); err != nil {
		return nil, err
	}
	if s := &st.Snapshot; s.IsZero() && len(s.Configuration.Voters) > 0 && !s.Configuration.Has(cfg.ID) {
		return nil, fmt.Errorf("%w: replica %d is not among the founding members: a replica that joins later starts with no configuration",
			ErrState, cfg.ID)
	}
	ticks := timing{cfg.ElectionTicks, cfg.HeartbeatTicks}
	r := &Raft{
		cfg:            cfg,
		told:           ticks,
		agreed:         ticks,
		leaseTicks:     ticks.electionTicks,
		term:           st.HardState.Term,
		vote:           st.HardState.Vote,
		configurations: []Configuration{st.Snapshot.Configuration.Clone()},
		snapshot:       st.Snapshot.clone(),
		jitter:         cfg.Jitter,
	}
	if len(st.Entries) == 0 {
		r.log = newLog(st.Snapshot.EntryID, st.Snapshot.Digest, st.Snapshot.Time)
	} else {
		r.log = newLog(st.Base, st.BaseDigest, st.BaseTime)
	}
	for i := range st.Entries {
		e := &st.Entries[i]
		r.log.append(st.Entries[i:i+1], e.Term)
		if e.Kind == EntryConfiguration && e.Index > st.Snapshot.Index {
			r.configurations = append(r.configurations, mustDecode(e))
		}
	}
	last := r.log.last()
	// A power loss may keep an entry and lose the hard state written along with it. No
	// message has mentioned its term yet, so this replica's vote in that term is still free.
	if last.Term > r.term {
		r.term, r.vote = last.Term, 0
	}
	r.durableTerm, r.durableVote = st.HardState.Term, st.HardState.Vote
	r.writtenTerm, r.writtenVote = st.HardState.Term, st.HardState.Vote
	r.writtenCommit = st.HardState.Commit
	r.missing, r.writtenMissing = st.HardState.Missing, st.HardState.Missing
	r.log.acceptTerm = last.Term
	r.log.persistedIndex = last.Index
	r.log.commitIndex = max(min(st.HardState.Commit, last.Index), st.Snapshot.Index)
	if err := r.resume(st.Applied); err != nil {
		return nil, err
	}
	r.clock = r.log.lastTime()
	r.restartElectionTimer()
	return r, nil
}

// Step takes one input and writes the resulting duties into out, which it empties first. For
// a bad message it returns ErrBadMessage and for bad settings ErrConfig; the state and out
// are then as if the input had only brought its reports (Persisted, Applied), if any. Once
// the replica has halted it returns ErrHalted, with refusals for the tags in this input and
// for all that were waiting.
func (r *Raft) Step(in *Input, out *Ready) error {
	out.reset()
	if r.halted != HaltNone {
		r.refuseAll(in, out, RefusedHalted)
		return ErrHalted
	}
	var before SoftState
	r.readSoftState(&before)
	r.appendedFrom = 0
	reports := r.handleReports(in, out)
	var err error
	switch in.Kind {
	case InputTick:
		r.handleTick(in, out)
	case InputMessage:
		err = r.handleMessage(in.Message, out)
	case InputPropose:
		r.handlePropose(in.Proposals, out)
	case InputRead:
		r.handleRead(in, out)
	case InputChange:
		r.handleChange(in.Tag, &in.Change, out)
	case InputTransfer:
		r.handleTransfer(in.Tag, in.Target, out)
	case InputCampaign:
		r.handleCampaign(in.Tag, out)
	case InputResign:
		r.handleResign(in.Tag, out)
	case InputPersisted, InputApplied: // handled above, as reports may come with any input
	case InputSnapshotTaken:
		r.handleSnapshotTaken(&in.Snapshot, out)
	case InputSnapshotInstalled:
		r.handleSnapshotInstalled(&in.Snapshot, out)
	case InputSnapshotFailed:
		r.handleSnapshotFailed(&in.Snapshot, out)
	case InputConfigure:
		err = r.handleConfigure(&in.Settings, out)
	default:
		r.halt(HaltUnknownInput)
	}
	if err != nil && !reports {
		return err
	}
	if r.halted != HaltNone {
		out.reset()
		r.refuseAll(in, out, RefusedHalted)
		return ErrHalted
	}
	r.finish(&before, out)
	return err
}

// handleMessage checks a message once, adopts its term if that is newer, and passes it to its
// handler. The handlers trust everything in it.
func (r *Raft) handleMessage(m *Message, out *Ready) error {
	if m == nil {
		r.halt(HaltUnknownInput)
		return nil
	}
	if err := r.checkMessage(m); err != nil {
		return err
	}
	if m.Term > r.term && r.adopts(m) {
		r.adoptTerm(min(m.Term, r.term+termLeapMax), out)
		if m.Term > r.term {
			return nil // not there yet: see termLeapMax
		}
	}
	switch m.Kind {
	case KindRequestVote:
		r.handleRequestVote(m, out)
	case KindRequestVoteResponse:
		r.handleRequestVoteResponse(m, out)
	case KindAppendEntries:
		r.handleAppendEntries(m, out)
	case KindAppendEntriesResponse:
		r.handleAppendEntriesResponse(m, out)
	case KindInstallSnapshot:
		r.handleInstallSnapshot(m, out)
	case KindInstallSnapshotResponse:
		r.handleInstallSnapshotResponse(m, out)
	case KindReadIndex:
		r.handleReadIndex(m, out)
	case KindReadIndexResponse:
		r.handleReadIndexResponse(m, out)
	case KindTimeoutNow:
		r.handleTimeoutNow(m, out)
	}
	return nil
}

// adopts reports whether a message of a newer term moves this replica to that term. A
// pre-vote never does (dissertation §9.6), and a candidate's request does not while a leader
// is heard, unless that leader asked for the campaign (§4.2.3).
func (r *Raft) adopts(m *Message) bool {
	if m.Kind != KindRequestVote {
		return true
	}
	return !m.RequestVote.Pre && (m.RequestVote.Transfer || !r.hearsLeader())
}

// adoptTerm moves to a newer term as a follower, with no known leader and no vote given.
func (r *Raft) adoptTerm(term Term, out *Ready) {
	r.becomeFollower(out)
	r.term, r.vote = term, 0
}

func (r *Raft) handleTick(in *Input, out *Ready) {
	if in.JitterSet {
		r.jitter, r.jitterUsed, r.jitterWanted, r.jitterTicks = in.Jitter, false, false, 0
	}
	if r.jitterWanted && r.jitterTicks < r.cfg.ElectionTicks {
		if r.jitterTicks = saturatingAdd(r.jitterTicks, in.Ticks); r.jitterTicks >= r.cfg.ElectionTicks {
			out.Events = append(out.Events, Event{EventJitterMissing, r.cfg.ID})
		}
	}
	r.clock += uint64(in.Ticks)
	r.ticks += uint64(in.Ticks)
	// A role that begins in this step is not charged with the ticks that passed before it.
	role := r.role
	r.tickTransfer(in.Ticks, out)
	r.tickDisk(in.Ticks, out)
	if r.role != role {
		return
	}
	switch r.role {
	case RoleFollower:
		r.tickFollower(in.Ticks, out)
	case RolePreCandidate, RoleCandidate:
		r.tickCandidate(in.Ticks, out)
	case RoleLeader:
		r.tickLeader(in.Ticks, out)
	}
}

// handleReports handles what the input says of the disk and the state machine, and reports
// whether that was anything.
func (r *Raft) handleReports(in *Input, out *Ready) bool {
	disk, machine := in.Persisted != (Persisted{}), in.Applied != 0
	if disk {
		r.handlePersisted(in.Persisted, out)
	}
	if machine {
		r.handleApplied(in.Applied)
	}
	return disk || machine
}

// handlePersisted notes what has become durable. A late mark of a log that has changed since
// is ignored: the write with the change is still on its way.
func (r *Raft) handlePersisted(p Persisted, out *Ready) {
	if p.Term > r.term || p.Term == r.term && p.Vote != 0 && p.Vote != r.vote ||
		p.Log.Term > r.log.acceptTerm ||
		p.Log.Term == r.log.acceptTerm && p.Log.Index > r.log.lastIndex() {
		r.halt(HaltPersisted)
		return
	}
	if p.Term > r.durableTerm || p.Term == r.durableTerm && r.durableVote == 0 {
		r.diskMoved()
		r.durableTerm, r.durableVote = p.Term, p.Vote
		if r.role == RoleCandidate && r.durableTerm == r.term && r.durableVote == r.cfg.ID {
			r.countBallot(r.cfg.ID, quorum.BallotYes, out)
		}
	}
	if p.Log.Term == r.log.acceptTerm && p.Log.Index > r.log.persistedIndex {
		r.diskMoved()
		r.log.persistedIndex = p.Log.Index
		r.lookForMissing(out)
		if r.role == RoleLeader {
			r.leaderPersisted(out)
		}
	}
}

func (r *Raft) handleApplied(i Index) {
	if i > r.log.applyingIndex {
		r.halt(HaltApplied)
		return
	}
	r.log.appliedIndex = max(r.log.appliedIndex, i)
}

// finish completes the Ready: the write, entries to apply, and what has changed since before.
func (r *Raft) finish(before *SoftState, out *Ready) {
	if r.role == RoleLeader {
		r.advanceChange(out)
	}
	for i := range out.Refusals {
		// The message that has ended a leadership may say who leads now.
		if f := &out.Refusals[i]; f.Reason != RefusedTransferring {
			f.Leader = r.leader
		}
	}
	if r.appendedFrom != 0 {
		out.Entries, _ = r.log.page(r.appendedFrom, r.log.lastIndex(), ^uint64(0))
	}
	if r.term != r.writtenTerm || r.vote != r.writtenVote || r.missing != r.writtenMissing ||
		len(out.Entries) > 0 || out.Truncate != 0 || out.Reset || out.Compact != 0 || r.owesOwnRemoval() {
		out.WriteSet = true
		out.HardState = HardState{r.term, r.vote, min(r.log.commitIndex, r.log.persistedIndex), r.missing}
		out.LogMark = r.log.mark()
		r.writtenTerm, r.writtenVote, r.writtenCommit, r.writtenMissing = r.term, r.vote, out.HardState.Commit, r.missing
	}
	if r.restoreOwed {
		r.restoreOwed = false
		out.RestoreSet, out.Restore = true, r.snapshot
	}
	if l := &r.log; l.applyingIndex == l.appliedIndex && l.commitIndex > l.applyingIndex {
		out.Committed, _ = l.page(l.applyingIndex+1, l.commitIndex, r.cfg.Limits.ApplyBytes)
		l.applyingIndex += Index(len(out.Committed))
	}
	out.LeaderChanged = r.role != before.Role || r.leader != before.Leader || r.term != before.Term
	out.LostLeadership = before.Role == RoleLeader && r.role != RoleLeader
	out.Leader, out.Term = r.leader, r.term
	if c := r.latestConfiguration(); c.EntryID != before.Configuration {
		out.ConfigurationSet, out.Configuration = true, *c
	}
	out.WantJitter, r.jitterWanted = r.jitterUsed, r.jitterUsed
}

// owesOwnRemoval reports whether this replica knows that it is no longer a member, but would
// forget it in a restart: the commit index on its disk lies before that configuration, and
// may now be written up to it.
func (r *Raft) owesOwnRemoval() bool {
	c := r.latestConfiguration()
	return max(r.writtenCommit, r.snapshot.Index) < c.Index && c.Index <= min(r.log.commitIndex, r.log.persistedIndex) &&
		!c.Has(r.cfg.ID)
}

// appendEntries appends a leader's entries to the log.
func (r *Raft) appendEntries(entries []Entry) {
	r.log.append(entries, r.term)
	for i := range entries {
		r.noteAppended(&entries[i])
	}
}

// noteAppended notes that e is new in the log. A configuration takes effect with that
// (dissertation §4.1).
func (r *Raft) noteAppended(e *Entry) {
	if e.Kind == EntryConfiguration {
		r.configurations = append(r.configurations, mustDecode(e))
	}
	if r.appendedFrom == 0 {
		r.appendedFrom = e.Index
	}
}

// message adds a message to the Ready and fills in its envelope. If the message promises
// something, or mentions a term that is not durable yet, it waits for the disk.
func (r *Raft) message(out *Ready, kind MessageKind, to ReplicaID, promises bool) *Message {
	list := &out.Messages
	if promises || r.durableTerm < r.term {
		list = &out.Held
	}
	if n := len(*list); n < cap(*list) {
		*list = (*list)[:n+1]
		(*list)[n] = Message{}
	} else {
		*list = append(*list, Message{})
	}
	m := &(*list)[len(*list)-1]
	m.Kind, m.Cluster, m.From, m.To = kind, r.cfg.Cluster, r.cfg.ID, to
	m.Boot, m.Term = r.cfg.Boot, r.term
	return m
}

// refuseAll refuses every tag in the input, and every request that is waiting.
func (r *Raft) refuseAll(in *Input, out *Ready, reason RefusalReason) {
	switch in.Kind {
	case InputPropose:
		for i := range in.Proposals {
			r.refuse(out, in.Proposals[i].Tag, reason)
		}
	case InputRead, InputChange, InputTransfer, InputCampaign, InputResign:
		r.refuse(out, in.Tag, reason)
	}
	if r.transfer.tagged {
		r.refuse(out, r.transfer.tag, reason)
		r.transfer = transfer{}
	}
	for _, s := range [...]*sharedReads{&r.lead.reads.out, &r.lead.reads.next} {
		for _, tag := range s.tags {
			r.refuse(out, tag, reason)
		}
		*s = sharedReads{}
	}
	r.refuseForwarded(out, reason)
}

func (r *Raft) refuse(out *Ready, tag uint64, reason RefusalReason) {
	leader := r.leader
	if reason == RefusedTransferring {
		leader = r.transfer.target
	}
	out.Refusals = append(out.Refusals, Refusal{tag, reason, leader})
}

// latestConfiguration is the latest configuration in the log. It is in effect, committed or
// not (dissertation §4.1).
func (r *Raft) latestConfiguration() *Configuration {
	return &r.configurations[len(r.configurations)-1]
}

// voters returns the voters of the latest configuration.
func (r *Raft) voters() quorum.Joint { return r.latestConfiguration().Joint() }

// HaltReason says why a replica halted.
type HaltReason uint8

const (
	HaltNone HaltReason = iota
	// HaltUnknownInput: the host passed an input of unknown kind, or an InputMessage without
	// a message.
	HaltUnknownInput
	// HaltPersisted: the host acknowledged a write that was never requested.
	HaltPersisted
	// HaltApplied: the host reported entries as applied that it was never handed.
	HaltApplied
	// HaltSnapshotIndex to HaltSnapshotConfiguration: the host reported an impossible
	// snapshot of its own. The reason names the first field that differs from what this
	// replica knows: the index is not applied, or term, digest, log time or configuration are
	// not those at that index.
	HaltSnapshotIndex
	HaltSnapshotTerm
	HaltSnapshotDigest
	HaltSnapshotTime
	HaltSnapshotConfiguration
	// HaltSnapshotUnknown: the host reported that a snapshot from a leader was installed, or
	// failed, but it is not the one that it was handed.
	HaltSnapshotUnknown
)

func (h HaltReason) String() string {
	names := [...]string{
		"", "the host passed an unknown input",
		"the host acknowledged a write that was never requested",
		"the host applied entries that it was never handed",
		"the host reported a snapshot at an index that is not applied",
		"the host reported a snapshot whose term is not the log's",
		"the host reported a snapshot whose digest is not the log's",
		"the host reported a snapshot whose log time is not the log's",
		"the host reported a snapshot whose configuration is not the log's",
		"the host reported on a snapshot that it was never handed",
	}
	if int(h) < len(names) {
		return names[h]
	}
	return "unknown"
}

func (r *Raft) halt(reason HaltReason) { r.halted = reason }

// Halted returns why the replica halted, or HaltNone. A halted replica stays halted.
func (r *Raft) Halted() HaltReason { return r.halted }

func checkConfig(cfg *Config) error {
	l := &cfg.Limits
	switch {
	case cfg.ID == 0:
		return fmt.Errorf("%w: replica id is zero: give each replica one of its own, never used before", ErrConfig)
	case cfg.Cluster == 0:
		return fmt.Errorf("%w: cluster id is zero: choose a number when the cluster is founded, the same for all its replicas", ErrConfig)
	case cfg.Boot == 0:
		return fmt.Errorf("%w: boot number is zero: count the starts of this replica on its disk, from 1", ErrConfig)
	case cfg.HeartbeatTicks == 0 || cfg.HeartbeatTicks > cfg.ElectionTicks/3 || cfg.ElectionTicks > 1<<20:
		return fmt.Errorf("%w: election timeout of %d ticks with a heartbeat every %d: the timeout must be at least 3 heartbeats and at most %d ticks",
			ErrConfig, cfg.ElectionTicks, cfg.HeartbeatTicks, 1<<20)
	case l.EntryBytes == 0 || l.MessageBytes == 0 || l.InflightMessages == 0 || l.InflightBytes == 0 ||
		l.UnappliedBytes == 0 || l.ApplyBytes == 0 || l.ChunkBytes == 0 || l.Reads == 0:
		return fmt.Errorf("%w: a limit is zero, and only TrailingBytes may be: %+v", ErrConfig, *l)
	case l.EntryBytes > LimitBytesMax || l.MessageBytes > LimitBytesMax || l.ChunkBytes > LimitBytesMax:
		return fmt.Errorf("%w: entries of %d bytes, messages of %d, chunks of %d: each may have at most %d",
			ErrConfig, l.EntryBytes, l.MessageBytes, l.ChunkBytes, LimitBytesMax)
	case l.InflightMessages > 1<<12:
		return fmt.Errorf("%w: %d messages in flight: at most %d are allowed", ErrConfig, l.InflightMessages, 1<<12)
	}
	return nil
}

func checkState(st *State) error {
	// A replica that is to be added knows no members until a leader tells it.
	if c := &st.Snapshot.Configuration; st.Snapshot.Index > 0 || len(c.Voters) > 0 {
		if err := c.Check(); err != nil {
			return fmt.Errorf("%w: %w", ErrState, err)
		}
		if c.Index > st.Snapshot.Index || c.Term > st.Snapshot.Term {
			return fmt.Errorf("%w: configuration %v is later than its snapshot at %v", ErrState, c.EntryID, st.Snapshot.EntryID)
		}
	}
	if s, n := &st.Snapshot, Index(len(st.Entries)); st.HardState.Term > termMax || s.Index > indexMax || s.Time > timeMax || st.Base.Index > indexMax-n {
		return fmt.Errorf("%w: out of range: term %d, snapshot at %v with log time %d, %d entries after %v", ErrState, st.HardState.Term, s.EntryID, s.Time, n, st.Base)
	}
	prev, chain, time := st.Base, st.BaseDigest, st.BaseTime
	for i := range st.Entries {
		e := &st.Entries[i]
		if e.Index != prev.Index+1 || e.Term < prev.Term || e.Term > termMax || e.Time < time || e.Time > timeMax {
			return fmt.Errorf("%w: entry %v with log time %d follows %v with log time %d", ErrState, e.EntryID, e.Time, prev, time)
		}
		if e.Digest != e.Chain(chain) {
			return fmt.Errorf("%w: entry %v does not continue the digest of %v", ErrState, e.EntryID, prev)
		}
		if err := checkEntry(e); err != nil {
			return fmt.Errorf("%w: %w", ErrState, err)
		}
		prev, chain, time = e.EntryID, e.Digest, e.Time
	}
	last := st.Snapshot.Index
	if len(st.Entries) > 0 {
		last = prev.Index
		at := st.Base
		if i := st.Snapshot.Index; i > st.Base.Index && i <= last {
			at = st.Entries[i-st.Base.Index-1].EntryID
		}
		if at != st.Snapshot.EntryID {
			return fmt.Errorf("%w: the log from %v to %v does not hold the snapshot's position %v: pass no entries, see State.Entries",
				ErrState, st.Base, prev, st.Snapshot.EntryID)
		}
	}
	if st.HardState.Commit > last && st.HardState.Missing == (EntryID{}) {
		return fmt.Errorf("%w: commit index %d, last index %d", ErrLostLog, st.HardState.Commit, last)
	}
	return nil
}

// newProgress starts tracking id, assuming that its log ends where this leader's does.
func (r *Raft) newProgress(id ReplicaID) progress.Progress {
	return progress.Progress{
		ID:     id,
		Next:   r.log.lastIndex() + 1,
		Window: progress.NewWindow(r.cfg.Limits.InflightMessages, r.cfg.Limits.InflightBytes),
	}
}
