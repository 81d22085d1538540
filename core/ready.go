package core

// Ready is what the host must do after a step, from top to bottom. The caller owns it and
// passes it to every Step, which empties it first; slices in it are valid until the next
// Step, except for Committed. A host may overlap duties, as long as those that wait for the
// disk do wait. A field that is not set asks for nothing: an empty Ready is common.
type Ready struct {
	// 1. The disk. Each step asks for at most one write, and writes reach the disk in the
	// order of their steps. WriteSet says that the fields from HardState to Compact are to be
	// written; Chunk and Released may come without them. Of a write that was not synced, a
	// crash may leave only the hard state, or only the first of the changes to the log.
	WriteSet bool
	// HardState is complete whenever WriteSet, changed or not: it replaces the previous one.
	HardState HardState
	// Reset, when set, empties the log: every entry goes before Entries are appended, and the
	// log then begins at the position of the snapshot just installed, which is Restore of
	// this same Ready. A crash may come between that snapshot and this write: see
	// State.Entries.
	Reset bool
	// Truncate, unless zero, is the first index to delete, with all that follow, before
	// Entries are appended.
	Truncate Index
	Entries  []Entry
	// LogMark identifies the log after this write, for Persisted.
	LogMark LogMark
	// Compact, unless zero, is the last index that the log no longer needs to keep. The
	// snapshot that covers it is durable.
	Compact Index
	// Chunk, when ChunkSet, is a piece of a snapshot that is being received. Pieces come in
	// order and without a gap; Offset zero begins anew. The piece with Last completes the
	// stream: storage verifies and syncs it, makes it the latest snapshot unless there is a
	// later one, and answers with InputSnapshotInstalled or InputSnapshotFailed. Pieces of a
	// stream that a crash interrupts are useless.
	ChunkSet bool
	Chunk    SnapshotChunk
	// Released are snapshots that the core will not ask for again; the latest one is never
	// among them. Until a snapshot is released, an InstallSnapshot may need its bytes. A host
	// keeps a released one as long as its state machine is still being restored from it.
	Released []Snapshot

	// 2. Messages that may leave now. For those with an InstallSnapshot the host fills in
	// Data: Length bytes of that snapshot, from Offset on.
	Messages []Message

	// 3. Messages that wait until this write and every earlier one is durable, because they
	// promise what those hold. Without WriteSet they wait for the earlier writes alone.
	// Losing one is allowed, sending one early is not.
	Held []Message

	// 4. The state machine. Restore, when RestoreSet, is a durable snapshot that replaces its
	// state before Committed is applied: one just installed or, after a start, the latest, if
	// State.Applied lies before it or is not in the log. With index zero it has no bytes, and
	// the state is to be that of a new state machine; that happens only after a start with
	// State.Applied.
	//
	// Committed are entries to apply, in order. Skip those that are not an EntryCommand: they
	// are the core's. They need not be durable here, and may even be in Entries of this same
	// Ready, because other replicas have committed them. At most one such page is out at a
	// time: the next comes after InputApplied, and until then this one stays valid, even
	// after the next Step.
	RestoreSet bool
	Restore    Snapshot
	Committed  []Entry

	// 5. Reads that may be answered once the state machine has applied Index, which may be
	// later than this Ready.
	Reads []ReadReady

	// 6. The outcome of inputs that carried a tag. An entry that Accepted names is in Entries
	// of this same Ready, and in Committed of a later one at the earliest, so there is time
	// to note which client waits for it.
	Accepted []Accepted
	Done     []Done
	Refusals []Refusal

	// 7. LeaderChanged says that role, leader or term has changed.
	LeaderChanged bool
	Leader        ReplicaID // zero: unknown
	Term          Term
	// LostLeadership says that this replica led before the step and no longer does: clients
	// that wait for its accepted proposals cannot know their outcome.
	LostLeadership bool

	// 8. Configuration, when ConfigurationSet, is now the latest in the log, committed or
	// not: these are the replicas to talk to. At a start it is Raft.Configuration. A replica
	// that joins gets its first messages before it knows the sender's address, so the host
	// sends the answer back the way they came.
	ConfigurationSet bool
	Configuration    Configuration

	// 9. Events are for people: logs and alerts.
	Events []Event

	// 10. WantJitter asks for Input.Jitter with the next tick. It is set in every Ready until
	// a tick has brought one.
	WantJitter bool
}

// SnapshotChunk is a piece of the bytes of Snapshot. Data is that of the message that brought
// it: keep those bytes until the chunk is written.
type SnapshotChunk struct {
	Snapshot Snapshot
	Offset   uint64
	Data     []byte
	Last     bool
}

// ReadReady releases the read with this Tag: it is linearizable if answered from a state that
// has applied Index.
type ReadReady struct {
	Tag   uint64
	Index Index
	Lease bool // confirmed by a lease, so it relies on Input.LeaseDriftPPM
}

// Accepted says that the proposal or change with this Tag is in this leader's log as ID.
// Whether it will be committed is not known yet.
type Accepted struct {
	Tag uint64
	ID  EntryID
}

// Done says that the request with this Tag has succeeded: after InputTransfer Leader leads,
// after InputResign this replica does not, and after InputCampaign it leads already or has
// begun to campaign.
type Done struct {
	Tag    uint64
	Leader ReplicaID // zero: unknown yet
}

// EventKind says what happened.
type EventKind uint8

const (
	// EventPromoted: the configuration that made the learner Replica a voter is
	// committed.
	EventPromoted EventKind = iota + 1
	// EventRemoved: the configuration that no longer includes Replica is committed.
	EventRemoved
	// EventTransfer: this leader transfers leadership to Replica on its own initiative.
	EventTransfer
	// EventTransferAborted: a transfer to Replica, requested or not, was given up, because it
	// took an election timeout or because Replica cannot take over.
	EventTransferAborted
	// EventDiskStalled: nothing has become durable here for much longer than writes usually take,
	// though one is waiting: for an election timeout at least, and ten at most.
	EventDiskStalled
	// EventJitterMissing: the host was asked for a random number (WantJitter) and has
	// delivered ticks for an election timeout without one. Elections continue with worse
	// random numbers. Reported once.
	EventJitterMissing
	// EventDiskLost: Replica's disk has lost what it had acknowledged. The leader that
	// reports this ignores Replica for the rest of its term; Replica itself takes part in
	// nothing until it is started again. Remove it, and add a new replica under a new ID.
	EventDiskLost
	// EventMembersUnknown: this replica has heard no leader for an election timeout and knows
	// no members. If it is joining, it waits for a leader to add it. If it was meant to found
	// a cluster, it was started without the founding configuration and waits forever
	// (State.Snapshot). Reported once.
	EventMembersUnknown
	// EventEntriesMissing: Replica has told this leader that its disk has lost entries that it
	// had acknowledged. It gets them again; see HardState.Missing. Its disk may be failing. If it
	// is this replica itself, it has heard no leader for an election timeout, and as far as it
	// knows it is the only voter: then nobody can send the entries again, and Rescue gives them up.
	EventEntriesMissing
	// EventEntriesFound: nothing is missing on this replica's disk any more.
	EventEntriesFound
)

var eventNames = [...]string{"none", "promoted", "removed", "transfer", "transfer aborted", "disk stalled", "jitter missing", "disk lost",
	"members unknown", "entries missing", "entries found"}

func (k EventKind) String() string {
	if int(k) < len(eventNames) {
		return eventNames[k]
	}
	return "unknown"
}

// Event is something that happened at this replica; it concerns Replica.
type Event struct {
	Kind    EventKind
	Replica ReplicaID
}

// Refusal says that the request with this Tag had no effect and never will.
type Refusal struct {
	Tag    uint64
	Reason RefusalReason
	Leader ReplicaID // the leader, or the target of a transfer under way; zero: unknown
}

// RefusalReason says why a request was refused.
type RefusalReason uint8

const (
	RefusedNone RefusalReason = iota
	// RefusedNotLeader: only the leader can do this.
	RefusedNotLeader
	// RefusedNoLeader: a follower can forward a read only to a known leader.
	RefusedNoLeader
	// RefusedLeadershipLost: the leader changed before the read was confirmed, or a replica
	// other than the transfer's target was elected.
	RefusedLeadershipLost
	// RefusedTooLarge: the proposal exceeds Limits.EntryBytes.
	RefusedTooLarge
	// RefusedUnappliedFull: Limits.UnappliedBytes are already waiting to be committed and
	// applied.
	RefusedUnappliedFull
	// RefusedReadsFull: Limits.Reads reads are already waiting.
	RefusedReadsFull
	// RefusedTimeout: the leader did not answer within twice ElectionTicks, or, in package
	// replica, this replica's own state machine was not ready for the read by then.
	RefusedTimeout
	// RefusedHalted: the replica has halted; see Raft.Halted.
	RefusedHalted
	// RefusedTransferring: the leader is transferring leadership; Refusal.Leader is the
	// target.
	RefusedTransferring
	// RefusedTransferAborted: the target did not take over within an election timeout, or
	// cannot. This replica continues to lead, if it still leads.
	RefusedTransferAborted
	// RefusedNoTarget: no other voter, or not the one that was named, is in touch and able to
	// take over.
	RefusedNoTarget
	// RefusedNotVoter: this replica may not campaign: it is no voter, has resigned, is
	// installing a snapshot, or its disk has stalled or lost data.
	RefusedNotVoter
	// RefusedLeaderHeard: a leader was heard within an election timeout, or may have been
	// before this replica was started, and relies on this replica not to elect another.
	RefusedLeaderHeard
	// RefusedTermNotOpen: the leader has not committed an entry of its own term yet, and may
	// not change members before it has.
	RefusedTermNotOpen
	// RefusedChangePending: the previous change is not committed, or its joint configuration
	// has not been left.
	RefusedChangePending
	// RefusedConfigurationMoved: Change.If is no longer in effect.
	RefusedConfigurationMoved
	// RefusedNoChange, RefusedUsedID, RefusedNoMember, RefusedTwice, RefusedNoVoters,
	// RefusedTooManyMembers: the change is invalid; see the errors of package confchange.
	RefusedNoChange
	RefusedUsedID
	RefusedNoMember
	RefusedTwice
	RefusedNoVoters
	RefusedTooManyMembers
	// RefusedQuorumSilent: too many voters of the new configuration miss entries, or have not been
	// heard for an election timeout. The cluster would stand still until they came back.
	RefusedQuorumSilent
	// RefusedFarID: the ID of a new member is too far above all that were used; see
	// confchange.IDLeapMax.
	RefusedFarID
	// RefusedDiskStalled: nothing has become durable at this leader for long, the last entries are
	// not committed, and no other replica could take over: all disks may be full, or stalled.
	// Reads go on, and so do proposals as soon as disks do.
	RefusedDiskStalled
	refusedEnd
)

var refusalNames = [...]string{
	"none", "not leader", "no leader", "leadership lost", "too large",
	"unapplied full", "reads full", "timeout", "halted",
	"leadership is being transferred", "transfer aborted", "no target", "not a voter", "a leader is heard",
	"no entry of the term committed yet", "a change is pending", "configuration moved on",
	"nothing changes", "the id is not above all that were ever used", "no such member", "two operations on one replica",
	"no voters would be left", "too many members",
	"too many voters are silent", "id too far above those used", "disk stalled",
}

func (r RefusalReason) String() string {
	if int(r) < len(refusalNames) {
		return refusalNames[r]
	}
	return "unknown"
}

// reset empties the Ready for the next step and keeps its memory, but no pointers to anything
// else: Entries, Committed and the entries of messages point into the log, and would keep
// alive what is compacted. It runs at every step, so large fields are emptied only if they
// were used.
func (rd *Ready) reset() {
	if rd.ChunkSet {
		rd.ChunkSet, rd.Chunk = false, SnapshotChunk{}
	}
	if rd.RestoreSet {
		rd.RestoreSet, rd.Restore = false, Snapshot{}
	}
	rd.HardState = HardState{} // in a list of several, it would be made elsewhere, and copied
	rd.LogMark = LogMark{}
	rd.WriteSet, rd.Reset, rd.Truncate, rd.Compact = false, false, 0, 0
	rd.Entries, rd.Committed = nil, nil
	clear(rd.Released)
	rd.Released = rd.Released[:0]
	letGo(rd.Messages)
	letGo(rd.Held)
	rd.Messages, rd.Held = rd.Messages[:0], rd.Held[:0]
	rd.Reads, rd.Accepted, rd.Refusals = rd.Reads[:0], rd.Accepted[:0], rd.Refusals[:0]
	rd.Done, rd.Events = rd.Done[:0], rd.Events[:0]
	if rd.ConfigurationSet {
		rd.ConfigurationSet, rd.Configuration = false, Configuration{}
	}
	rd.LeaderChanged, rd.LostLeadership = false, false
	rd.Leader, rd.Term, rd.WantJitter = 0, 0, false
}

// letGo drops what the messages point to. Their other fields are overwritten when their slots
// are reused.
func letGo(messages []Message) {
	for i := range messages {
		m := &messages[i]
		m.AppendEntries.Entries = nil
		m.InstallSnapshot = nil
	}
}
