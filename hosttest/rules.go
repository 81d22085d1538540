package hosttest

// A rule is one part of the host's contract. Rules that the simulator also checks have the simulator's names.
type rule struct {
	name   string
	topic  topic  // the events that explain a violation
	remedy string // what the host must do instead
}

var (
	bootIncreases = &rule{"Boot Increases", topicDisk,
		"Increment the boot number at every start, and sync it before core.New. " +
			"A replica that has lost its disk needs a new ID, and each Raft group needs its own hosttest.Cluster."}
	canStartAgain = &rule{"Can Start Again", topicDisk,
		"Pass core.New a valid Config, and the stored state as replica.Recover returns it. " +
			"If Recover drops the log, delete it from the disk too."}
	restartKeepsPromises = &rule{"Restart Keeps Promises", topicDisk,
		"Store all of each write, and sync it before you report it or send its Held messages. " +
			"At a start, load all of it, and sync what an earlier process may have left unsynced."}
	storedAsWritten = &rule{"Stored As Written", topicDisk,
		"Store HardState, Reset, Truncate, Entries and Compact of every write, in this order and in the order of the " +
			"steps. Copy them before the next Step, and never reuse the memory of an entry's data. " +
			"Store all fields of a snapshot, and never replace it by an older one."}
	trueDurability = &rule{"True Durability", topicDisk,
		"Report a write or a snapshot only after all of it is stored and synced, and Synced has returned. " +
			"Report a write with the LogMark, Term and Vote of its own Ready."}
	durableBeforeSent = &rule{"Durable Before Sent", topicDisk,
		"Send Ready.Held only after the write of its step and all earlier writes are stored and synced, even if the " +
			"step has no write. With package replica, call Completed only after Storage.Sync. Call Synced before either."}
	trueMessages = &rule{"True Messages", topicNetwork,
		"Encode or Clone a message before the next Step, and keep all its fields. Give an InstallSnapshot exactly " +
			"Length bytes from Offset. Never reuse a buffer whose bytes the core has received. Pass every input to Input."}
	wholeSnapshot = &rule{"Whole Snapshot", topicDisk,
		"Send the bytes of the snapshot that the message names, from its Offset. Copy each chunk before its buffer is " +
			"reused, start over at offset zero, and use one checksum function everywhere. " +
			`If this test corrupts snapshots or fails their writes, call Without("Whole Snapshot").`}
	appliedInOrder = &rule{"Applied In Order", topicMachine,
		"Load Ready.Restore first, and then apply each EntryCommand of Ready.Committed once, in order, and no other " +
			"entry. Report InputApplied only after that. Call Restored and Applied, or Ran, for each of these."}
	sameState = &rule{"Same State", topicMachine,
		"Apply commands deterministically. A snapshot must hold the whole state at exactly its index, and a restore " +
			"must replace the whole state. A state on disk must be stored atomically with its State.Applied."}
	trueOutcomes = &rule{"True Outcomes", topicRequests,
		"Report success only when Ready.Committed has the index and the term that Ready.Accepted gave to that tag. " +
			"After LostLeadership or a timeout, tell the client that the outcome is unknown, even if the core refuses a " +
			"further attempt. Drop a request from every queue before you refuse it."}
	readsCurrent = &rule{"Reads Current", topicRequests,
		"Answer a read only after Ready.Reads has confirmed its tag, and the state machine has applied that Index. " +
			"A read must not join an InputRead that precedes its arrival. For a lease read, deliver all elapsed ticks first."}
	freshTimeouts = &rule{"Fresh Timeouts", topicNetwork,
		"After a Ready with WantJitter, pass a new random uint32 with the next tick, and set JitterSet."}
	noHalt = &rule{"No Halt", topicMachine,
		"Report only work that a Ready has asked for, with the values of that Ready. Take a snapshot's metadata from " +
			"Raft.SnapshotAt, and report it after the InputApplied that covers it."}
	electionSafety = &rule{"Election Safety", topicDisk,
		"Start all founders with the same configuration, and a joining replica with none."}
	stateMachineSafety = &rule{"State Machine Safety", topicDisk,
		"Start all founders with the same configuration, and a joining replica with none."}
)

var rules = []*rule{
	bootIncreases, canStartAgain, restartKeepsPromises, storedAsWritten, trueDurability, durableBeforeSent, trueMessages,
	wholeSnapshot, appliedInOrder, sameState, trueOutcomes, readsCurrent, freshTimeouts, noHalt, electionSafety,
	stateMachineSafety,
}

// A situation is something that a test must reach before a rule can find the mistakes that belong to it.
type situation uint8

const (
	sawRestart situation = iota
	sawRestartFromSnapshot
	sawRestartInTransfer
	sawRestartBeforeReset
	sawWriteLost
	sawSynced
	sawTruncation
	sawCompaction
	sawReset
	sawSnapshotTaken
	sawHeld
	sawSent
	sawSnapshotInstalled
	sawSecondChunk
	sawApplied
	sawRestored
	sawDigestsCompared
	sawAnswered
	sawRefused
	sawProposalArrived
	sawProposalOrphaned
	sawArrived
	sawRead
	sawReadConfirmed
	sawReadWait
	sawSecondLeader
	sawMembershipChange
	situationCount
)

// unseen gives each situation's rule, and the words for its absence.
var unseen = [situationCount]struct {
	rule *rule
	text string
}{
	sawRestart:             {restartKeepsPromises, "no replica was restarted"},
	sawRestartFromSnapshot: {restartKeepsPromises, "no replica was restarted from a snapshot"},
	sawRestartInTransfer:   {restartKeepsPromises, "no replica was restarted with a part of a snapshot"},
	sawRestartBeforeReset:  {restartKeepsPromises, "no start found a snapshot that had not replaced the log yet; storagetest does that"},
	sawWriteLost:           {restartKeepsPromises, "no restart lost a write that was in flight"},
	sawSynced:              {storedAsWritten, "Synced was never called"},
	sawTruncation:          {storedAsWritten, "no log was truncated"},
	sawCompaction:          {storedAsWritten, "no log was compacted"},
	sawReset:               {storedAsWritten, "no log was replaced by a snapshot"},
	sawSnapshotTaken:       {trueDurability, "no snapshot was taken"},
	sawHeld:                {durableBeforeSent, "no message had to wait for the write of an earlier step"},
	sawSent:                {trueMessages, "Sent was never called"},
	sawSnapshotInstalled:   {wholeSnapshot, "no snapshot was installed"},
	sawSecondChunk:         {wholeSnapshot, "no snapshot arrived in several chunks"},
	sawApplied:             {appliedInOrder, "neither Applied nor Ran reported a command"},
	sawRestored:            {appliedInOrder, "neither Restored nor Ran reported a restore"},
	sawDigestsCompared:     {sameState, "no digests were compared"},
	sawAnswered:            {trueOutcomes, "Answered was never called"},
	sawRefused:             {trueOutcomes, "Refused was never called"},
	sawProposalArrived:     {trueOutcomes, "Arrived has announced no proposal, so one that follows its own refusal would pass"},
	sawProposalOrphaned:    {trueOutcomes, "no leader stepped down with uncommitted entries"},
	sawArrived:             {readsCurrent, "Arrived was never called"},
	sawReadConfirmed:       {readsCurrent, "the core confirmed no read"},
	sawRead:                {readsCurrent, "Read was never called"},
	sawReadWait:            {readsCurrent, "no read had to wait for the state machine"},
	sawSecondLeader:        {electionSafety, "there was no second election"},
	sawMembershipChange:    {stateMachineSafety, "the membership never changed"},
}

// unseenWithReplica replaces those words for a host of package replica. An empty text stands for a call that such a host
// does not make.
var unseenWithReplica = map[situation]string{
	sawAnswered:        "Replied got no proposal that had succeeded",
	sawRefused:         "Replied got no proposal that was refused",
	sawProposalArrived: "",
	sawArrived:         "",
	sawRead:            "",
}
