package check

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// A Mark is a coverage mark: a situation that a campaign of many runs must reach. A campaign proves nothing about a
// situation that it never reaches. Many marks are the preconditions of known bugs in other Raft implementations.
type Mark uint8

// The checker detects most marks in the replicas and messages that it examines anyway. The simulator sets those that
// only it can see.
const (
	// Elections.
	MarkLeaderElected Mark = iota
	MarkLeaderAgain
	MarkLedTwice
	MarkSingleReplica
	MarkLeaderDeposedUncommitted
	MarkTwoLeaders
	MarkThreeCandidates
	MarkSplitVote
	MarkEvenSplitVote
	MarkCandidateAppend
	MarkOldTermAppend
	MarkVoteRefusedShorter
	MarkVoteRefusedLog
	MarkVoteRefusedTaken
	MarkVoteRefusedLeader
	MarkVoteAskedAgain
	MarkVoterCampaigns
	MarkVoteForFirst
	MarkVoterBehind
	MarkTermFromVote
	MarkTermFromAppend
	MarkOldTermAnswered

	// Pre-votes and the leader's contact with its quorum.
	MarkPreVoteAtLeader
	MarkPreVoteRefusedLog
	MarkVoteRefusedSticky
	MarkPreVoteFailed
	MarkPreVoteAgain
	MarkStepDownNoQuorum
	MarkUselessLeader

	// Logs that conflict.
	MarkTailTruncated
	MarkTailTruncatedLong
	MarkTruncatedApplied
	MarkTruncationLost
	MarkAppendOverlaps
	MarkHeartbeatAfterAppend
	MarkHeartbeatUnverified
	MarkAppendBelowSnapshot
	MarkStaleSuffixPartial
	MarkCommitBeforeStaleSuffix
	MarkLongerLogRefuses
	MarkRefusedAcrossTerms
	MarkRefusedGap
	MarkRefusalLate
	MarkElectedVoterBehind
	MarkElectedOldEntries
	MarkProposedBeforeOwnCommit
	MarkProposedAfterDeposed

	// What is committed.
	MarkMinorityHeld
	MarkHalfHeld
	MarkOldTermCommitted
	MarkCommitOwnDiskBehind
	MarkAckOverwritten

	// Snapshots and compaction.
	MarkSnapshotTaken
	MarkSnapshotInstalled
	MarkSnapshotInterrupted
	MarkChunkRepeated
	MarkChunkStray
	MarkSnapshotLate
	MarkSnapshotOverConflict
	MarkSnapshotDropsTail
	MarkSnapshotOlderTerm
	MarkSnapshotAfterVote
	MarkCandidateSnapshot
	MarkBoundary
	MarkElectionEmptyLog
	MarkAppliedWhileSaving
	MarkDownWhileSaving
	MarkSaveFailed
	MarkSavedAfterFailure
	MarkRestoreFailed
	MarkSnapshotHuge
	MarkStateKept
	MarkStateAhead
	MarkLieRefused
	MarkLieBelieved

	// Reads.
	MarkReadBeforeOwnCommit
	MarkReadLeadershipLost
	MarkReadWaitsForApply
	MarkFollowerRead
	MarkFollowerReadRefused
	MarkRoundLate
	MarkReadsFull

	// Flow control.
	MarkWindowFull
	MarkUnappliedFull
	MarkPageCut
	MarkFollowerOverloaded
	MarkSendToDown

	// Applying, and sessions.
	MarkMixedPage
	MarkReapplied
	MarkDownBeforeApplied
	MarkCommandFailed
	MarkRetried
	MarkRetryFromTable
	MarkRetryRestoredTable
	MarkSessionUnknown
	MarkSessionUnknownRestored
	MarkRefusedThenApplied
	MarkOutcomeUnknown
	MarkKeyExpired
	MarkTimeEntry
	MarkDeadlineChanged
	MarkReadAtDeadline
	MarkWatchMoved
	MarkWatchCompacted
	MarkBucketDeleted

	// Crashes, power losses and restarts.
	MarkUnsyncedLost
	MarkUnsyncedVoteLost
	MarkHardStateWithoutLog
	MarkLogWithoutHardState
	MarkPowerLossMajority
	MarkPowerLossLeader
	MarkRestartUncommitted
	MarkAllRestarted
	MarkDiskWiped
	MarkDiskRolledBack
	MarkDamageRefused
	MarkLostRemoved
	MarkLossNoticed
	MarkTailTorn
	MarkSnapshotTorn
	MarkSectorRebuilt
	MarkEntriesMissing
	MarkTailMissing
	MarkSnapshotMissing
	MarkEntriesFound
	MarkDiskFull
	MarkDiskFullOver

	// Clocks and processes.
	MarkClockJump
	MarkTicksAtOnce
	MarkLeaderPaused
	MarkClockLeap
	MarkSlowDiskLeads

	// Members change.
	MarkConfigurationAppended
	MarkConfigurationTruncated
	MarkTwoConfigurationsUncommitted
	MarkConfigurationUncommittedAtElection
	MarkChangeRefusedTermNotOpen
	MarkChangeRefusedPending
	MarkChangeRefusedMoved
	MarkChangeRefusedLastVoter
	MarkChangeRefusedSilent
	MarkLearnerAdded
	MarkLearnerPromoted
	MarkLearnerDemoted
	MarkLearnerStays
	MarkLearnerUpdated
	MarkLearnersHeld
	MarkLearnerCampaigns
	MarkCatchUpRepeated
	MarkReplicaJoined
	MarkLeaderRemoved
	MarkLeaderDemoted
	MarkRemovedLeaderShort
	MarkRemovedDisturbs
	MarkRemovedTold
	MarkRemovedStopped
	MarkVoteOfNonVoter
	MarkCandidateOfPreviousConfiguration
	MarkStrangerHeard
	MarkQuorumShrunkCommits
	MarkReadsWaitingOnChange
	MarkRestartAfterChange
	MarkRestartUncommittedConfiguration

	// Joint configurations.
	MarkJointEntered
	MarkJointLeft
	MarkJointLeftByAnother
	MarkMembersReplaced
	MarkElectedWhileJoint
	MarkElectedOutgoing
	MarkJointHalfHeld

	// Members and snapshots.
	MarkSnapshotInJoint
	MarkSnapshotSameConfiguration
	MarkSnapshotBringsConfiguration
	MarkSnapshotBeatsOwnConfiguration

	// Transfers of leadership.
	MarkTransferBegun
	MarkTransferDone
	MarkTransferAborted
	MarkTransferToLagging
	MarkTransferRefusedTarget
	MarkTimeoutNowStale
	MarkVoteOverStickiness
	MarkTransferRefusedProposal
	MarkDiskStallTransfer
	MarkPriorityTransfer
	MarkResigned
	MarkCampaignAsked
	MarkLimitsChanged
	MarkTimeoutsChanged
	MarkDrilled
	MarkLastResort

	// Leases.
	MarkLeaseRead
	MarkLeaseExpired
	MarkLeaseBeforeOwnCommit
	MarkLeaseVoidAfterTransfer
	MarkVoteRefusedFresh

	// Entries that have left memory, and are read back.
	MarkFetchedEvicted
	MarkFetchedCompacted
	MarkFetchedOwn
	MarkFetchGivenUp
	MarkFetchFailed
	MarkFetchedCorrupt
	MarkFetchedForeign

	MarkCount
)

// Marks counts how often each mark was reached.
type Marks [MarkCount]uint32

// markTable gives each mark its name, the bugs that need it (rows of the catalogue that testdata/bugs refers to), and a
// description.
var markTable = [MarkCount]struct{ name, rows, about string }{
	MarkLeaderElected:            {"leader-elected", "", "a leader was elected"},
	MarkLeaderAgain:              {"leader-again", "", "a second or later leader was elected"},
	MarkLedTwice:                 {"led-twice", "B139", "a replica was elected again, without a restart since it was deposed"},
	MarkSingleReplica:            {"single-replica", "", "the only replica of a cluster was elected"},
	MarkLeaderDeposedUncommitted: {"leader-deposed-uncommitted", "B004 B040", "a leader was deposed with uncommitted entries in its log"},
	MarkTwoLeaders:               {"two-leaders", "B010", "a leader was elected while the leader of an older term did not know yet that it was deposed"},
	MarkThreeCandidates:          {"three-candidates", "B015", "three replicas were candidates in one term"},
	MarkSplitVote:                {"split-vote", "", "a term with two or more candidates ended without a leader"},
	MarkEvenSplitVote:            {"even-split-vote", "B074", "a term with two or more candidates and an even number of voters ended without a leader"},
	MarkCandidateAppend:          {"candidate-append", "B015", "a candidate received an append of its own term"},
	MarkOldTermAppend:            {"old-term-append", "B008", "a candidate or pre-candidate received an append of an older term"},
	MarkVoteRefusedShorter:       {"vote-refused-shorter", "B004", "a candidate's log was longer than the voter's, but ended in an older term"},
	MarkVoteRefusedLog:           {"vote-refused-log", "B006", "a vote in a new term was rejected because of the candidate's log"},
	MarkVoteRefusedTaken:         {"vote-refused-taken", "B015 B025", "a vote request reached a voter that had voted for another candidate in that term"},
	MarkVoteRefusedLeader:        {"vote-refused-leader", "B016", "another candidate asked the leader for its vote in the term that it led"},
	MarkVoteAskedAgain:           {"vote-asked-again", "B030", "a candidate repeated its request to a voter that had already voted for it"},
	MarkVoterCampaigns:           {"voter-campaigns", "B025", "a replica that had voted for another became a candidate"},
	MarkVoteForFirst:             {"vote-for-first", "B021", "a vote was given to the replica with the lowest id"},
	MarkVoterBehind:              {"voter-behind", "B005", "a vote request reached a voter that was in an older term"},
	MarkTermFromVote:             {"term-from-vote", "B013", "a candidate or pre-candidate learnt of a higher term from the response to its vote request"},
	MarkTermFromAppend:           {"term-from-append", "B010 B171", "a leader learnt of a higher term from the response to an append or a snapshot"},
	MarkOldTermAnswered:          {"old-term-answered", "B171", "an append of an older term arrived"},

	MarkPreVoteAtLeader:   {"pre-vote-at-leader", "B163", "a pre-vote request reached a leader"},
	MarkPreVoteRefusedLog: {"pre-vote-refused-log", "B166", "a pre-vote was rejected because of the candidate's log"},
	MarkVoteRefusedSticky: {"vote-refused-sticky", "B160 B164", "a vote or pre-vote was rejected because the voter had a current leader"},
	MarkPreVoteFailed:     {"pre-vote-failed", "B161", "a pre-candidate gave up and became a follower again"},
	MarkPreVoteAgain:      {"pre-vote-again", "B161", "a pre-candidate repeated its requests"},
	MarkStepDownNoQuorum:  {"step-down-no-quorum", "B168", "a leader stepped down because it lost contact with its quorum"},
	MarkUselessLeader:     {"useless-leader", "B168", "a leader stepped down because it lost contact with its quorum, while other replicas still followed it"},

	MarkTailTruncated:           {"tail-truncated", "B035 B047", "entries at the end of a log were truncated"},
	MarkTailTruncatedLong:       {"tail-truncated-long", "B047", "more than three entries at the end of a log were truncated at once"},
	MarkTruncatedApplied:        {"truncated-applied", "B058", "an entry was applied at an index where another one had been truncated"},
	MarkTruncationLost:          {"truncation-lost", "B035", "power was lost before a truncation was synced"},
	MarkAppendOverlaps:          {"append-overlaps", "B034", "an append held only entries that the follower's log already had, and ended before that log did"},
	MarkHeartbeatAfterAppend:    {"heartbeat-after-append", "B036", "a heartbeat arrived after a newer append"},
	MarkHeartbeatUnverified:     {"heartbeat-unverified", "B040 B071", "a heartbeat's commit index lay beyond the last entry that it verified"},
	MarkAppendBelowSnapshot:     {"append-below-snapshot", "B037", "an append began before the start of the follower's log"},
	MarkStaleSuffixPartial:      {"stale-suffix-partial", "B041", "an append matched, but the follower's log went on with entries that the leader does not have"},
	MarkCommitBeforeStaleSuffix: {"commit-before-stale-suffix", "B040", "an append with a commit index beyond its last entry matched a log with entries that the leader does not have"},
	MarkLongerLogRefuses:        {"longer-log-refuses", "B043", "a follower whose log reached beyond the end of an append rejected it"},
	MarkRefusedAcrossTerms:      {"refused-across-terms", "B047", "the rejection of an append pointed to an entry of an older term"},
	MarkRefusedGap:              {"refused-gap", "B185", "an append was rejected because a previous append was lost"},
	MarkRefusalLate:             {"refusal-late", "B045 B048", "a rejection arrived for an index that the follower had acknowledged since"},
	MarkElectedVoterBehind:      {"elected-voter-behind", "B054 B073", "a leader was elected while a running voter lacked committed entries"},
	MarkElectedOldEntries:       {"elected-old-entries", "B072", "a leader was elected with uncommitted entries of older terms in its log"},
	MarkProposedBeforeOwnCommit: {"proposed-before-own-commit", "B060", "a leader received a proposal before it had committed an entry of its term"},
	MarkProposedAfterDeposed:    {"proposed-after-deposed", "B059", "a deposed leader received a proposal"},

	MarkMinorityHeld:        {"minority-held", "B065", "a leader was deposed with an uncommitted entry durable on two or more voters, but fewer than half"},
	MarkHalfHeld:            {"half-held", "B074", "a leader was deposed with an uncommitted entry durable on exactly half of the voters"},
	MarkOldTermCommitted:    {"old-term-committed", "", "an entry of an older term was committed along with one of the leader's own term"},
	MarkCommitOwnDiskBehind: {"commit-own-disk-behind", "B069", "a leader committed an entry before its own disk had it"},
	MarkAckOverwritten:      {"ack-overwritten", "B035", "the disk acknowledged a write whose entries the core had already replaced"},

	MarkSnapshotTaken:        {"snapshot-taken", "", "a replica took a snapshot of its own"},
	MarkSnapshotInstalled:    {"snapshot-installed", "B114 B210", "a snapshot from the leader was installed"},
	MarkSnapshotInterrupted:  {"snapshot-interrupted", "", "a snapshot from the leader broke off before its last chunk"},
	MarkChunkRepeated:        {"chunk-repeated", "", "a chunk of a snapshot arrived that had already been received"},
	MarkChunkStray:           {"chunk-stray", "", "a chunk arrived out of order, or of a snapshot that is not being received"},
	MarkSnapshotLate:         {"snapshot-late", "B106", "a snapshot arrived that ended at or before the commit index"},
	MarkSnapshotOverConflict: {"snapshot-over-conflict", "B107", "a snapshot arrived that conflicted with a longer log"},
	MarkSnapshotDropsTail:    {"snapshot-drops-tail", "B108", "an installed snapshot replaced a longer log"},
	MarkSnapshotOlderTerm:    {"snapshot-older-term", "B020", "an installed snapshot ended in an older term than the receiver was in"},
	MarkSnapshotAfterVote:    {"snapshot-after-vote", "B019", "a snapshot was installed in a term in which the receiver had voted"},
	MarkCandidateSnapshot:    {"candidate-snapshot", "B115", "a candidate or pre-candidate received a snapshot from the leader of its term"},
	MarkBoundary:             {"boundary", "B109 B131", "an append began right after the last compacted entry"},
	MarkElectionEmptyLog:     {"election-empty-log", "B119", "a candidate's log had no entries after its snapshot"},
	MarkAppliedWhileSaving:   {"applied-while-saving", "B114", "a command was applied while a snapshot was being saved"},
	MarkDownWhileSaving:      {"down-while-saving", "B129", "a replica went down while a snapshot was being saved"},

	MarkSaveFailed:          {"save-failed", "", "a replica could not save a snapshot of its own"},
	MarkSavedAfterFailure:   {"saved-after-failure", "", "a replica saved a snapshot after an earlier attempt had failed"},
	MarkRestoreFailed:       {"restore-failed", "", "a state machine could not be restored because its snapshot could not be read"},
	MarkSnapshotHuge:        {"snapshot-huge", "", "a snapshot of 64 KiB or more was installed"},
	MarkStateKept:           {"state-kept", "", "a durable state machine resumed from a state later than its snapshot"},
	MarkStateAhead:          {"state-ahead", "", "a durable state machine had applied entries that its log had lost"},
	MarkLieRefused:          {"lie-refused", "", "a replica refused a message of a leader that lies, at the end of a run"},
	MarkLieBelieved:         {"lie-believed", "", "a replica believed a message of a leader that lies, at the end of a run"},
	MarkReadBeforeOwnCommit: {"read-before-own-commit", "B072", "a leader received a read before it had committed an entry of its term"},
	MarkReadLeadershipLost:  {"read-leadership-lost", "B139 B142", "a leader lost its leadership while a read was waiting"},
	MarkReadWaitsForApply:   {"read-waits-for-apply", "B137 B204", "a replica received a read before it had applied everything that it knew to be committed"},
	MarkFollowerRead:        {"follower-read", "", "a follower answered a read"},
	MarkFollowerReadRefused: {"follower-read-refused", "", "the leader refused a follower's read"},
	MarkRoundLate:           {"round-late", "B136", "a response to a round of an earlier term reached the replica that led that term and leads again"},
	MarkReadsFull:           {"reads-full", "", "a read was refused because too many were waiting"},

	MarkWindowFull:         {"window-full", "", "a follower's window was full"},
	MarkUnappliedFull:      {"unapplied-full", "", "a proposal was refused because too much was waiting to be committed and applied"},
	MarkPageCut:            {"page-cut", "B181", "a page of committed entries was cut short by its size limit"},
	MarkFollowerOverloaded: {"follower-overloaded", "", "a follower took only the beginning of an append because too much was not applied yet"},
	MarkSendToDown:         {"send-to-down", "B184", "a leader sent to a replica that was down while another one was up"},

	MarkMixedPage:              {"mixed-page", "B206", "a page held commands and other entries"},
	MarkReapplied:              {"reapplied", "B210", "a restarted replica applied an entry that it had applied before"},
	MarkDownBeforeApplied:      {"down-before-applied", "B204", "a replica went down before it had applied everything that it knew to be committed"},
	MarkCommandFailed:          {"command-failed", "B205", "a command of several parts failed"},
	MarkRetried:                {"retried", "B218", "a command was proposed again"},
	MarkRetryFromTable:         {"retry-from-table", "B218", "a retry was answered from the session table"},
	MarkRetryRestoredTable:     {"retry-restored-table", "B213", "a retry was answered from a session table that was restored from a snapshot"},
	MarkSessionUnknown:         {"session-unknown", "", "a command was not applied because its session was gone or had moved on to later commands"},
	MarkSessionUnknownRestored: {"session-unknown-restored", "B211", "a command was not applied because its session was gone or had moved on, in a table restored from a snapshot"},
	MarkRefusedThenApplied:     {"refused-then-applied", "B215", "a replica applied a command that it had refused before"},
	MarkOutcomeUnknown:         {"outcome-unknown", "", "a proposal's outcome became unknown"},
	MarkKeyExpired:             {"key-expired", "", "a key was removed because its deadline had been reached"},
	MarkTimeEntry:              {"time-entry", "", "a key expired although no client asked for anything, by an entry that the leader proposed by itself"},
	MarkDeadlineChanged:        {"deadline-changed", "", "the deadline of a key was changed"},
	MarkReadAtDeadline:         {"read-at-deadline", "", "a client read a key that was to expire with the next tick"},
	MarkWatchMoved:             {"watch-moved", "", "a watcher moved from one replica to another"},
	MarkWatchCompacted:         {"watch-compacted", "", "a watcher asked a replica for changes that it had compacted"},
	MarkBucketDeleted:          {"bucket-deleted", "", "a client put a key into a bucket while another deleted that"},

	MarkUnsyncedLost:        {"unsynced-lost", "B069", "a power loss took entries that were not synced yet"},
	MarkUnsyncedVoteLost:    {"unsynced-vote-lost", "", "a power loss took a vote that was not synced yet"},
	MarkHardStateWithoutLog: {"hard-state-without-log", "", "a hard state survived a power loss that took its log"},
	MarkLogWithoutHardState: {"log-without-hard-state", "", "a log survived a power loss that took its hard state"},
	MarkPowerLossMajority:   {"power-loss-majority", "B069", "a majority of the voters was without power at the same time"},
	MarkPowerLossLeader:     {"power-loss-leader", "B069", "a leader lost power"},
	MarkRestartUncommitted:  {"restart-uncommitted", "B226", "a replica restarted with uncommitted entries in its log"},
	MarkAllRestarted:        {"all-restarted", "B228", "all replicas were down at the same time, and all members started again"},

	MarkDiskWiped:      {"disk-wiped", "", "a voter started on an empty disk"},
	MarkDiskRolledBack: {"disk-rolled-back", "", "a voter started on an old backup of its disk"},
	MarkDamageRefused:  {"damage-refused", "", "a replica refused to start because its disk was damaged"},
	MarkLostRemoved:    {"lost-removed", "", "a replica whose disk was lost was removed from the cluster and taken away"},
	MarkLossNoticed:    {"loss-noticed", "", "a leader noticed that a follower's disk had lost entries that it had acknowledged"},

	MarkTailTorn:        {"tail-torn", "", "a write to the log was cut short by a power loss, and left out"},
	MarkSnapshotTorn:    {"snapshot-torn", "", "a snapshot was cut short by a crash"},
	MarkSectorRebuilt:   {"sector-rebuilt", "", "a damaged sector of the log was rebuilt"},
	MarkEntriesMissing:  {"entries-missing", "", "a replica started with a log that had lost durable entries, and knew their names"},
	MarkTailMissing:     {"tail-missing", "", "a replica started with a log that had lost durable entries and their names"},
	MarkSnapshotMissing: {"snapshot-missing", "", "a replica started without its latest snapshot, which could not be read"},
	MarkEntriesFound:    {"entries-found", "", "a replica got back from a leader what its disk had lost"},
	MarkDiskFull:        {"disk-full", "", "a write to the log had to wait because the disk was full"},
	MarkDiskFullOver:    {"disk-full-over", "", "a full disk had space again, and the log resumed"},

	MarkClockJump:    {"clock-jump", "", "a clock jumped by more than an election timeout"},
	MarkTicksAtOnce:  {"ticks-at-once", "", "a replica was given many ticks at once"},
	MarkLeaderPaused: {"leader-paused", "B136", "a leader was paused for longer than an election timeout"},

	MarkClockLeap:     {"clock-leap", "", "a clock jumped forward by hours"},
	MarkSlowDiskLeads: {"slow-disk-leads", "", "the replica with the slow disk was elected"},

	MarkConfigurationAppended:              {"configuration-appended", "B086", "a leader appended a configuration"},
	MarkConfigurationTruncated:             {"configuration-truncated", "B083", "a configuration at the end of a log was truncated"},
	MarkTwoConfigurationsUncommitted:       {"two-configurations-uncommitted", "B083", "a log held two configurations that the replica did not know to be committed"},
	MarkConfigurationUncommittedAtElection: {"configuration-uncommitted-at-election", "B079", "a leader was elected with an uncommitted configuration"},
	MarkChangeRefusedTermNotOpen:           {"change-refused-term-not-open", "B079", "a membership change was refused because the leader had not committed an entry of its term"},
	MarkChangeRefusedPending:               {"change-refused-pending", "B079", "a membership change was refused because the previous one was not finished"},
	MarkChangeRefusedMoved:                 {"change-refused-moved", "", "a membership change was refused because it was made for an older configuration"},
	MarkChangeRefusedLastVoter:             {"change-refused-last-voter", "B097", "a membership change was refused because it would have left no voters"},
	MarkLearnerAdded:                       {"learner-added", "B085", "a learner was added"},
	MarkLearnerPromoted:                    {"learner-promoted", "B175", "a learner became a voter"},
	MarkLearnerDemoted:                     {"learner-demoted", "B105", "a voter became a learner"},
	MarkLearnerStays:                       {"learner-stays", "B175 B177", "other members changed while a learner stayed a learner"},
	MarkLearnerUpdated:                     {"learner-updated", "B178", "the address or priority of a learner was changed"},
	MarkLearnersHeld:                       {"learners-held", "B068", "a leader was deposed with an uncommitted entry that a majority would have held if learners voted"},
	MarkCatchUpRepeated:                    {"catch-up-repeated", "", "a learner took too long for a round of catching up, and began another one"},
	MarkReplicaJoined:                      {"replica-joined", "B085", "a new replica learnt that it is a member"},
	MarkLeaderRemoved:                      {"leader-removed", "B067", "a leader appended a configuration of which it is not a member"},
	MarkLeaderDemoted:                      {"leader-demoted", "B104", "a leader appended a configuration in which it is a learner"},
	MarkRemovedLeaderShort:                 {"removed-leader-short", "B067", "a leader that had removed or demoted itself was deposed with an entry that its own vote would have committed"},
	MarkRemovedDisturbs:                    {"removed-disturbs", "B160", "a removed replica asked for votes"},
	MarkRemovedTold:                        {"removed-told", "", "a replica learnt of its own removal"},
	MarkRemovedStopped:                     {"removed-stopped", "", "a removed replica was shut down permanently"},
	MarkChangeRefusedSilent:                {"change-refused-silent", "", "a membership change was refused because the leader was not in contact with enough of the new voters"},
	MarkLearnerCampaigns:                   {"learner-stands", "", "a learner that is to be promoted campaigned"},
	MarkVoteOfNonVoter:                     {"vote-of-non-voter", "", "a replica that is not a voter in its own configuration gave its vote"},
	MarkCandidateOfPreviousConfiguration:   {"candidate-of-previous-configuration", "B090", "a replica campaigned that has a vote only in a configuration before its latest one"},
	MarkStrangerHeard:                      {"stranger-heard", "B095", "a leader received a message from a replica that is not a member"},
	MarkQuorumShrunkCommits:                {"quorum-shrunk-commits", "B141", "a new, smaller quorum committed an entry that the previous quorum had not"},
	MarkReadsWaitingOnChange:               {"reads-waiting-on-change", "B105 B141", "a leader changed members while reads were waiting"},
	MarkRestartAfterChange:                 {"restart-after-change", "B085 B086", "a replica restarted with a configuration other than the founding one"},
	MarkRestartUncommittedConfiguration:    {"restart-uncommitted-configuration", "B084", "a replica restarted with a configuration that it did not know to be committed"},

	MarkJointEntered:       {"joint-entered", "B099", "a leader appended a joint configuration"},
	MarkJointLeft:          {"joint-left", "", "a joint configuration was left"},
	MarkJointLeftByAnother: {"joint-left-by-another", "B103", "a joint configuration was left by another leader than the one that entered it"},
	MarkMembersReplaced:    {"members-replaced", "B099", "a joint configuration both added and removed voters"},
	MarkElectedWhileJoint:  {"elected-while-joint", "B099 B103", "a leader was elected in a joint configuration"},
	MarkElectedOutgoing:    {"elected-outgoing", "B104", "a leader was elected that votes only in the outgoing half of a joint configuration"},
	MarkJointHalfHeld:      {"joint-half-held", "B099", "a leader was deposed with an uncommitted entry held by a majority of only one half of a joint configuration"},

	MarkSnapshotInJoint:               {"snapshot-in-joint", "B126", "a replica took a snapshot while a joint configuration was in effect"},
	MarkSnapshotSameConfiguration:     {"snapshot-same-configuration", "B128", "a replica took a second snapshot with the same configuration as the previous one"},
	MarkSnapshotBringsConfiguration:   {"snapshot-brings-configuration", "B175", "an installed snapshot brought a newer configuration"},
	MarkSnapshotBeatsOwnConfiguration: {"snapshot-beats-own-configuration", "B124", "an installed snapshot replaced a log that held a later configuration"},

	MarkTransferBegun:           {"transfer-begun", "B017", "a leader began to transfer its leadership"},
	MarkTransferDone:            {"transfer-done", "B017", "the target of a transfer was elected"},
	MarkTransferAborted:         {"transfer-aborted", "B157", "a transfer did not succeed in time, and was given up"},
	MarkTransferToLagging:       {"transfer-to-lagging", "B152", "a leader began a transfer to a replica that lacked entries"},
	MarkTransferRefusedTarget:   {"transfer-refused-target", "B153", "a transfer was refused because the target could not take over"},
	MarkTimeoutNowStale:         {"timeout-now-stale", "B158", "a replica was asked to take over by the leader of an older term"},
	MarkVoteOverStickiness:      {"vote-over-stickiness", "", "a replica that followed a leader voted for the target of that leader's transfer"},
	MarkTransferRefusedProposal: {"transfer-refused-proposal", "B157", "a leader refused a proposal because it was transferring its leadership"},
	MarkDiskStallTransfer:       {"disk-stall-transfer", "", "a leader transferred its leadership because its disk had stalled"},
	MarkPriorityTransfer:        {"priority-transfer", "", "a leader transferred its leadership to a voter of higher priority"},
	MarkResigned:                {"resigned", "B017", "a leader was asked to resign before a shutdown, and another replica leads"},
	MarkCampaignAsked:           {"campaign-asked", "", "a replica was asked to campaign"},
	MarkLimitsChanged:           {"limits-changed", "", "a replica got new limits while it ran"},
	MarkLastResort:              {"last-resort", "", "a leader kept its quorum by promoting a learner that had not caught up"},
	MarkDrilled:                 {"drilled", "", "a healed cluster did in time what it was asked for"},
	MarkTimeoutsChanged:         {"timeouts-changed", "", "all replicas got new timeouts, in two rounds"},

	MarkLeaseRead:              {"lease-read", "", "a leader answered a read by its lease"},
	MarkLeaseExpired:           {"lease-expired", "B150", "a leader received a read after its lease had expired"},
	MarkLeaseBeforeOwnCommit:   {"lease-before-own-commit", "B149", "a leader received a read before it had committed an entry of its term, and so had no lease"},
	MarkLeaseVoidAfterTransfer: {"lease-void-after-transfer", "", "a leader received a read without a lease because it had asked another replica to take over"},
	MarkVoteRefusedFresh:       {"vote-refused-fresh", "B145", "a replica rejected a vote request because it had just started"},

	MarkFetchedEvicted:   {"fetched-evicted", "", "a leader read evicted entries after its snapshot for a peer"},
	MarkFetchedCompacted: {"fetched-compacted", "", "a leader read compacted entries from its backlog for a peer"},
	MarkFetchedOwn:       {"fetched-own", "", "a replica read evicted entries for its own state machine, after a start"},
	MarkFetchGivenUp:     {"fetch-given-up", "", "a storage had given up the entries that a peer needed, for lack of space"},
	MarkFetchFailed:      {"fetch-failed", "", "a read of entries for a peer failed with an error of the disk"},
	MarkFetchedCorrupt:   {"fetched-corrupt", "", "a read of entries for a peer noticed corrupt segments"},
	MarkFetchedForeign:   {"fetched-foreign", "", "a storage returned well-formed entries of another history"},
}

// MarkNames are the names of all marks, as used in summaries and in lists of what a run
// must reach.
var MarkNames = markNames()

func markNames() (names [MarkCount]string) {
	for m := range names {
		names[m] = markTable[m].name
	}
	return names
}

func (m Mark) String() string {
	if m < MarkCount {
		return MarkNames[m]
	}
	return "invalid"
}

// About describes the mark in one line.
func (m Mark) About() string {
	if m < MarkCount {
		return markTable[m].about
	}
	return "invalid"
}

// MarkNamed finds a mark by its name.
func MarkNamed(name string) (Mark, bool) {
	for m, n := range MarkNames {
		if n == name {
			return Mark(m), true
		}
	}
	return 0, false
}

// MarshalJSON encodes an object that maps the name of every mark to its count, in the order of the constants.
func (m Marks) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, n := range m {
		if i > 0 {
			b.WriteByte(',')
		}
		fmt.Fprintf(&b, "%q:%d", MarkNames[i], n)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// UnmarshalJSON decodes the result of MarshalJSON. Absent marks become zero, and an unknown mark is an error.
func (m *Marks) UnmarshalJSON(data []byte) error {
	var counts map[string]uint32
	if err := json.Unmarshal(data, &counts); err != nil {
		return err
	}
	*m = Marks{}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		i, ok := MarkNamed(name)
		if !ok {
			return fmt.Errorf("sim: no mark is called %q", name)
		}
		m[i] = counts[name]
	}
	return nil
}
