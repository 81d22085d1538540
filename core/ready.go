package core

// Ready lists the actions that the host must perform after a step, in the order of its fields. The host may overlap
// them, provided that Held messages wait for the disk. A zero field requires no action, and an empty Ready is common.
//
// The caller owns the Ready and passes it to every Step, which resets it first. Its slices are valid until the next
// Step, except for Committed.
type Ready struct {
	// (1) Storage. WriteSet reports that the fields from HardState to Compact must be written. Chunk and Released may
	// be set without it. A step requests at most one write, and writes must reach the disk in the order of their steps.
	// A write need not be atomic: after a crash before fsync, the disk may hold any prefix of the changes to the log,
	// with or without the new hard state. But if it keeps a truncation with neither the first new entry nor the new term, the
	// previous leader may report EventDiskLost.
	WriteSet bool
	// HardState replaces the stored hard state. It is complete whenever WriteSet is true, even if unchanged.
	HardState HardState
	// Reset means that all stored entries must be deleted before Entries are appended. The log then starts at the
	// snapshot that was just installed, which is Restore in this Ready. For a crash between the installation and this
	// write, see State.Entries.
	Reset bool
	// Truncate, if not zero, means that the entries from this index on must be deleted before Entries are appended.
	Truncate Index
	Entries  []Entry
	// LogMark identifies the log after this write. Return it in Input.Persisted once the write is durable.
	LogMark LogMark
	// Compact, if not zero, means that the entries up to and including this index may be deleted. A durable snapshot
	// covers them.
	Compact Index
	// Chunk, if ChunkSet is true, is the next part of a snapshot that is being received. Chunks arrive in order and
	// without gaps, and Offset zero starts a new snapshot. After the chunk with Last, storage must verify and fsync the
	// snapshot, make it the latest one unless it has a newer one, and report InputSnapshotInstalled or
	// InputSnapshotFailed. Discard a partial snapshot after a crash.
	ChunkSet bool
	Chunk    SnapshotChunk
	// Released lists snapshots that the core no longer needs; it never includes the latest one. Until a snapshot is
	// released, an InstallSnapshot message may need its data. The host must keep a released snapshot while the state
	// machine is still being restored from it.
	Released []Snapshot
	// The next four fields are used only with Config.Fetches, and may be set without WriteSet.
	//
	// Keep, if KeepSet is true, is the first compacted entry that peers still need, or zero if they need none. Storage
	// should keep the entries from there on, as far as it has space, and need not recover them after a restart.
	KeepSet bool
	Keep    Index
	// Fetches lists entries to read from storage, which must reflect this write and all earlier ones.
	Fetches []Fetch
	// WantSnapshot, if not zero, asks for a snapshot up to this index or later: a peer needs one, and the entries after
	// the latest cannot be read. It is repeated with each heartbeat.
	WantSnapshot Index

	// (2) Messages may be sent immediately. Before it sends an InstallSnapshot, the host must fill in Data with Length
	// bytes of that snapshot, starting at Offset.
	Messages []Message

	// (3) Held messages must not be sent until this write, if there is one, and all earlier writes are durable, because
	// they acknowledge what those writes contain. Dropping a held message is safe; sending it early is not.
	Held []Message

	// (4) The state machine. Restore, if RestoreSet is true, is a durable snapshot that must replace the state before
	// Committed is applied. It is set after a snapshot from the leader is installed. It is also set at startup, to the
	// latest snapshot, if State.Applied precedes that snapshot or is not in the log. A Restore with index zero has no
	// data and means that the state machine must be reset to its initial state. That happens only after starting with a
	// non-zero State.Applied.
	//
	// Committed lists the entries to apply, in order. Skip every entry that is not an EntryCommand. The entries need
	// not be durable locally, and may even be in Entries of the same Ready, because a quorum of other replicas can
	// commit them. Only one batch is outstanding at a time: the next follows InputApplied, and until then this slice
	// stays valid, even across calls to Step.
	RestoreSet bool
	Restore    Snapshot
	Committed  []Entry

	// (5) Reads lists confirmed reads. Each may be answered once the state machine has applied its Index, which may
	// require entries from a later Ready.
	Reads []ReadReady

	// (6) The outcomes of tagged requests. An accepted entry is in Entries of the same Ready and appears in Committed
	// only in a later one, so the host has time to record which client is waiting for it.
	Accepted []Accepted
	Done     []Done
	Refusals []Refusal

	// (7) LeaderChanged reports that the role, the leader or the term has changed.
	LeaderChanged bool
	Leader        ReplicaID // zero: unknown
	Term          Term
	// LostLeadership reports that this replica was the leader before the step and no longer is. The outcome of its
	// pending proposals is unknown: they may still be committed.
	LostLeadership bool

	// (8) Configuration, if ConfigurationSet is true, is the new latest configuration in the log, whether committed or
	// not. It lists the replicas that the host must be able to reach. At startup, get it from Raft.Configuration. A
	// joining replica receives its first messages before it knows the sender's address, so the host must reply over the
	// incoming connection.
	ConfigurationSet bool
	Configuration    Configuration

	// (9) Events are for logging and alerting. They require no action.
	Events []Event

	// (10) WantJitter asks the host to set Input.Jitter with the next tick. It stays set until the host does so.
	WantJitter bool
}

// SnapshotChunk is a part of a snapshot's data. Data aliases the message that carried it, so the host must keep that
// buffer intact until the chunk is written.
type SnapshotChunk struct {
	Snapshot Snapshot
	Offset   uint64
	Data     []byte
	Last     bool
	// Compressed is InstallSnapshot.Compressed, and is borrowed like Data. A storage may ignore it.
	Compressed []byte
}

// ReadReady confirms the read identified by Tag. The read is linearizable if it is answered after the state machine has
// applied Index.
type ReadReady struct {
	Tag   uint64
	Index Index
	Lease bool // confirmed by a lease, so it relies on Input.LeaseDriftPPM
}

// Accepted reports that the leader has appended the proposal or change identified by Tag as entry ID. The entry may or
// may not be committed later.
type Accepted struct {
	Tag uint64
	ID  EntryID
}

// Done reports that the request identified by Tag has succeeded. After InputTransfer, Leader is the new leader. After
// InputResign, this replica is not the leader. After InputCampaign, it is the leader already or has started to
// campaign.
type Done struct {
	Tag    uint64
	Leader ReplicaID // zero: unknown yet
}

// EventKind is the type of an Event.
type EventKind uint8

const (
	// EventPromoted reports that the promotion of Replica from learner to voter is committed.
	EventPromoted EventKind = iota + 1
	// EventRemoved reports that the removal of Replica is committed.
	EventRemoved
	// EventTransfer reports that this leader has started to transfer leadership to Replica without being asked to.
	EventTransfer
	// EventTransferAborted reports that a transfer to Replica, requested or not, was aborted because it took an
	// election timeout or because Replica cannot take over.
	EventTransferAborted
	// EventDiskStalled reports that a local write is pending and nothing has become durable for much longer than usual.
	// The threshold is between one and ten election timeouts, and ten at a leader whose peers are just as slow.
	EventDiskStalled
	// EventJitterMissing reports, once, that the host has ignored Ready.WantJitter for an election timeout. Elections
	// continue with weaker randomization.
	EventJitterMissing
	// EventDiskLost reports that Replica has lost data that it had acknowledged, as if its disk had been wiped or
	// rolled back. The leader ignores Replica for the rest of its term, and Replica stops participating. After a restart, it
	// has missing entries until a later leader has repaired it. Remove it, and add a replacement with a new ID.
	EventDiskLost
	// EventMembersUnknown reports, once, that this replica has no configuration and has had no contact with a leader
	// for an election timeout. That is normal for a joining replica that has not been added yet. If it was meant to
	// bootstrap a cluster, it was started without the initial configuration (State.Snapshot) and will wait forever.
	EventMembersUnknown
	// EventEntriesMissing reports that Replica has lost acknowledged entries to corruption, so its disk may be failing.
	// The leader sends the entries again; see HardState.Missing. A replica reports this about itself only if it knows
	// no other voter and has had no contact with a leader for an election timeout. No peer can resend the entries then;
	// use Rescue to continue without them.
	EventEntriesMissing
	// EventEntriesFound reports that this replica has recovered all its missing entries.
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

// Event is a notification for logs and alerts. Replica is the replica that it concerns.
type Event struct {
	Kind    EventKind
	Replica ReplicaID
}

// Refusal reports that the request identified by Tag had no effect and never will. The exception is a transfer that had
// begun; see RefusedTransferAborted and RefusedLeadershipLost.
type Refusal struct {
	Tag    uint64
	Reason RefusalReason
	Leader ReplicaID // the leader, or the target of a transfer in progress; zero: unknown
}

// RefusalReason is the reason why a request was refused.
type RefusalReason uint8

const (
	RefusedNone RefusalReason = iota
	// RefusedNotLeader: only the leader can do this.
	RefusedNotLeader
	// RefusedNoLeader: the follower knows no leader to forward the read to.
	RefusedNoLeader
	// RefusedLeadershipLost: the leader changed before the read was confirmed, or a replica
	// other than the transfer's target was elected.
	RefusedLeadershipLost
	// RefusedTooLarge: the proposal is larger than Limits.EntryBytes.
	RefusedTooLarge
	// RefusedUnappliedFull: the entries waiting to be committed and applied would exceed Limits.UnappliedBytes.
	RefusedUnappliedFull
	// RefusedReadsFull: the number of pending reads has reached Limits.Reads.
	RefusedReadsFull
	// RefusedTimeout: the leader did not confirm the read within twice ElectionTicks or, in package replica, the local
	// state machine did not catch up in that time; see Replica.SetMachineFit there.
	RefusedTimeout
	// RefusedHalted: the replica has halted; see Raft.Halted.
	RefusedHalted
	// RefusedTransferring: the leader is transferring leadership; Refusal.Leader is the
	// target.
	RefusedTransferring
	// RefusedTransferAborted: the target cannot take over, or did not within an election timeout. If this replica is
	// still the leader, it accepts proposals again. A request to campaign cannot be recalled, so the target may yet take over.
	RefusedTransferAborted
	// RefusedNoTarget: the requested target, or every other voter if there was none, is unreachable or unable to take
	// over.
	RefusedNoTarget
	// RefusedNotVoter: this replica may not campaign, because it is not a voter, has resigned, is installing a
	// snapshot, or has a disk that has stalled or lost data.
	RefusedNotVoter
	// RefusedLeaderHeard: this replica was in contact with a leader within the last election timeout, or may have been
	// before it restarted. That leader relies on it not to elect another.
	RefusedLeaderHeard
	// RefusedTermNotOpen: the leader may not change the membership until it has committed an entry of its own term.
	RefusedTermNotOpen
	// RefusedChangePending: the previous change is not committed, or its joint configuration
	// has not been left.
	RefusedChangePending
	// RefusedConfigurationMoved: the configuration named by Change.If is no longer in effect.
	RefusedConfigurationMoved
	// RefusedNoChange, RefusedUsedID, RefusedNoMember, RefusedTwice, RefusedNoVoters,
	// RefusedTooManyMembers: the change is invalid; see the errors of package confchange.
	RefusedNoChange
	RefusedUsedID
	RefusedNoMember
	RefusedTwice
	RefusedNoVoters
	RefusedTooManyMembers
	// RefusedQuorumSilent: the new configuration would have no working quorum, because too many of its voters are
	// missing entries, are stuck (see Raft.PeerStuck), are blocked (see AppendEntriesResponse.Blocked), or have not
	// responded for an election timeout. The cluster would stall until they recovered.
	RefusedQuorumSilent
	// RefusedFarID: the ID of a new member is too far above the highest ID used so far; see confchange.IDLeapMax.
	RefusedFarID
	// RefusedDiskStalled: the leader's disk has stalled, its last entries are not committed, and no other replica could
	// take over. All disks may be full or stalled. Reads continue to work, and proposals are accepted again as soon as
	// the disks recover.
	RefusedDiskStalled
	refusedEnd
)

var refusalNames = [...]string{
	"none", "not leader", "no leader", "leadership lost", "too large",
	"unapplied full", "reads full", "timeout", "halted",
	"leadership is being transferred", "transfer aborted", "no target", "not a voter", "a leader is heard",
	"no entry of the term committed yet", "a change is pending", "configuration moved on",
	"nothing changes", "the id is taken or too low; use one above all earlier ones", "no such member", "two operations on one replica",
	"no voters would be left", "too many members",
	"too many voters are silent, cannot store entries or are catching up",
	"id too far above those used", "disk stalled",
}

func (r RefusalReason) String() string {
	if int(r) < len(refusalNames) {
		return refusalNames[r]
	}
	return "unknown"
}

// reset empties the Ready for the next step. It reuses the Ready's own memory but drops all other pointers: Entries,
// Committed and the entries in messages point into the log and would keep compacted entries alive. It runs on every
// step, so it clears large fields only if they were used.
func (rd *Ready) reset() {
	if rd.ChunkSet {
		rd.ChunkSet, rd.Chunk = false, SnapshotChunk{}
	}
	if rd.RestoreSet {
		rd.RestoreSet, rd.Restore = false, Snapshot{}
	}
	rd.HardState = HardState{} // in a tuple assignment it would be built in a temporary and copied
	rd.LogMark = LogMark{}
	rd.WriteSet, rd.Reset, rd.Truncate, rd.Compact = false, false, 0, 0
	rd.Entries, rd.Committed = nil, nil
	rd.KeepSet, rd.Keep = false, 0
	rd.Fetches, rd.WantSnapshot = rd.Fetches[:0], 0
	clear(rd.Released)
	rd.Released = rd.Released[:0]
	clearReferences(rd.Messages)
	clearReferences(rd.Held)
	rd.Messages, rd.Held = rd.Messages[:0], rd.Held[:0]
	rd.Reads, rd.Accepted, rd.Refusals = rd.Reads[:0], rd.Accepted[:0], rd.Refusals[:0]
	rd.Done, rd.Events = rd.Done[:0], rd.Events[:0]
	if rd.ConfigurationSet {
		rd.ConfigurationSet, rd.Configuration = false, Configuration{}
	}
	rd.LeaderChanged, rd.LostLeadership = false, false
	rd.Leader, rd.Term, rd.WantJitter = 0, 0, false
}

// clearReferences drops the pointers in messages. The other fields are overwritten when a slot is reused.
func clearReferences(messages []Message) {
	for i := range messages {
		m := &messages[i]
		m.AppendEntries.Entries = nil
		m.InstallSnapshot = nil
	}
}
