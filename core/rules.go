package core

// Earlier rules, for the replay of recordings.
//
// A recording holds a replica's inputs and the hashes of its states, so it replays only under the rules that made it. The
// core therefore keeps each earlier behaviour behind a predicate of this file. With Config.Rules at zero and the deprecated
// flags unset, which is how a live replica runs, every predicate is true. A reader who verifies the protocol can take each
// call for true, and skip the other branch.
//
// For example, a recording of v0.7.0 sets Config.Rules to 6. In its replay, the predicates of versions 3 to 6 are true, and
// those of versions 7 to 9 are false.

// The values of Config.Rules. Each is also a version in package recording. Version 3 is named after its one rule, and each
// later one after the first release that has it.
//
// A change to how a replica responds to its inputs takes the next version, once in a release. A fix that changes only the runs
// that meet the bug may do without a predicate, although several below have one. An old recording of such a run then stops at
// the first state hash that differs, and the error names the release that can replay it. A version is never a reason to leave
// a bug.
const (
	rulesPeerDisks = 3
	rulesOfV04     = 4
	rulesOfV05     = 5
	rulesOfV06     = 6
	rulesOfV08     = 7
	rulesOfV09     = 8
	rulesOfV010    = 9
	rulesLatest    = rulesOfV010
)

// follows reports whether the replica follows the rules that a version has added. Only the predicates below call it.
//
// Config.Rules names the last version to follow. Of the deprecated flags, RulesOfV03 and RulesOfV04 do the same: they turn off
// every version after that release. IgnoresPeerDisks turns off version 3 alone, and leaves the later ones on.
func (c *Config) follows(rules uint32) bool {
	switch {
	case c.RulesOfV03 && rules >= rulesOfV04, c.RulesOfV04 && rules >= rulesOfV05:
		return false
	case c.IgnoresPeerDisks && rules == rulesPeerDisks:
		return false
	}
	return c.Rules == 0 || c.Rules >= rules
}

// Version 3.

// comparesPeerDisks reports whether a leader asks if another voter's disk does better than its own. Under earlier rules, it
// assumes so.
func (c *Config) comparesPeerDisks() bool { return c.follows(rulesPeerDisks) }

// Version 4.

// discountsPartialTick reports whether a new leader sets its clock back by one tick. Under earlier rules, log time can gain
// a tick with every change of leader.
func (c *Config) discountsPartialTick() bool { return c.follows(rulesOfV04) }

// changesNeedProvenQuorum reports whether a membership change counts neither a voter that has stopped storing entries nor,
// beside a voter with missing entries, one that has not responded to this leader. Under earlier rules, both count.
func (c *Config) changesNeedProvenQuorum() bool { return c.follows(rulesOfV04) }

// releasesSnapshotBeforeAdopting reports whether a leader releases an older snapshot that has no receiver before it adopts a
// new one. Under earlier rules, it can keep that one instead of the one that a peer is still receiving.
func (c *Config) releasesSnapshotBeforeAdopting() bool { return c.follows(rulesOfV04) }

// limitsRetransmission reports whether a leader ignores the responses to appends that it sent before it last went back, and
// narrows its window after a rejection. Under earlier rules, each such response can make it resend a whole window.
func (c *Config) limitsRetransmission() bool { return c.follows(rulesOfV04) }

// Version 5.

// plansAwaitResponses reports whether a new leader continues a planned membership change only with peers that have responded
// to it. Under earlier rules, it assumes for one election timeout that every peer is active.
func (c *Config) plansAwaitResponses() bool { return c.follows(rulesOfV05) }

// keepsRemovedPeerUntilVerified reports whether a removed peer counts as having learned a commit index only as far as an
// append has verified its log. Under earlier rules, the leader can drop the peer before that has committed its own removal.
func (c *Config) keepsRemovedPeerUntilVerified() bool { return c.follows(rulesOfV05) }

// Version 6.

// yieldsWithoutCommits reports whether a leader that commits nothing steps down if the other voters could commit without it.
// Under earlier rules, it leads for as long as a quorum responds.
func (c *Config) yieldsWithoutCommits() bool { return c.follows(rulesOfV06) }

// narrowsElectionTimeout reports whether a timeout that was widened for a slow disk narrows when the disk recovers. Under
// earlier rules, it stays wide until the next timeout is chosen.
func (c *Config) narrowsElectionTimeout() bool { return c.follows(rulesOfV06) }

// takesOverWithPatience reports whether patience lets a replica with a slow disk accept a leadership transfer. Under earlier
// rules, a slow disk always declines.
func (c *Config) takesOverWithPatience() bool { return c.follows(rulesOfV06) }

// testsIdleDisks reports whether a leader with a stalling disk appends a no-op, to see if the voters that have its whole log
// can still write. Under earlier rules, it assumes that they can.
func (c *Config) testsIdleDisks() bool { return c.follows(rulesOfV06) }

// snapshotEndsStall reports whether a durable snapshot that overtakes the log's writes counts as progress of the disk. Under
// earlier rules, only the log's writes do.
func (c *Config) snapshotEndsStall() bool { return c.follows(rulesOfV06) }

// Version 7.

// tiesMissingReportToBoot reports whether a report of missing entries belongs to the boot that sent it. Under earlier rules,
// it belongs to the peer's latest known boot, which may have lost more.
func (c *Config) tiesMissingReportToBoot() bool { return c.follows(rulesOfV08) }

// confirmsRepairBeforeCommit reports whether a leader confirms the repair of missing entries as soon as the peer has stored
// them. Under earlier rules, it also waits until a quorum has.
func (c *Config) confirmsRepairBeforeCommit() bool { return c.follows(rulesOfV08) }

// distrustsSurvivingLog reports whether a follower with missing entries ends its repair only with a log that is known to match
// the leader's. Under earlier rules, any durable log that is up to date enough ends it.
func (c *Config) distrustsSurvivingLog() bool { return c.follows(rulesOfV08) }

// campaignsWithSurvivingLog reports whether a replica with missing entries may campaign if its durable log is as up to date
// as they were. Under earlier rules, it never campaigns before its repair has ended.
func (c *Config) campaignsWithSurvivingLog() bool { return c.follows(rulesOfV08) }

// truncationAwaitsTerm reports whether a follower truncates its log only if the leader's term is durable, or an entry of the
// same write restores it. Under earlier rules, a power loss can keep the truncation and lose the term.
func (c *Config) truncationAwaitsTerm() bool { return c.follows(rulesOfV08) }

// yieldsIfSnapshotCannotHelp reports whether a leader steps down if a voter that it needs cannot store its snapshot, or if it
// has none for that voter. Under earlier rules, it keeps leading, and the state's hash omits Raft.ahead (resume.go).
func (c *Config) yieldsIfSnapshotCannotHelp() bool { return c.follows(rulesOfV08) }

// heartbeatSparesSnapshot reports whether a response that shows a long enough log makes the leader probe that log. Under
// earlier rules, a peer whose acknowledgements were lost gets a snapshot.
func (c *Config) heartbeatSparesSnapshot() bool { return c.follows(rulesOfV08) }

// pacesSnapshotRestarts reports whether a snapshot transfer that the follower has failed to store begins again at most once
// in a tick. Under earlier rules, it begins again at once.
func (c *Config) pacesSnapshotRestarts() bool { return c.follows(rulesOfV08) }

// dropsChunksOfReleasedSnapshot reports whether a step that releases a snapshot withdraws its own messages with chunks of it.
// Under earlier rules, they stay in the Ready.
func (c *Config) dropsChunksOfReleasedSnapshot() bool { return c.follows(rulesOfV08) }

// Version 8.

// reportsWipedDiskAtOnce reports whether a leader that has proved a peer's disk wiped notifies the peer in the same step.
// Under earlier rules, the next heartbeat does.
func (c *Config) reportsWipedDiskAtOnce() bool { return c.follows(rulesOfV09) }

// storesWipedDisk reports whether a replica whose disk was proved wiped records that in its hard state. Under earlier rules,
// a restart forgets it.
func (c *Config) storesWipedDisk() bool { return c.follows(rulesOfV09) }

// hasApplyRounds reports whether a planned voter measures its state machine; see apply_rounds.go. Under earlier rules, a
// promotion looks only at the learner's log.
func (c *Config) hasApplyRounds() bool { return c.follows(rulesOfV09) }

// Version 9.

// promotesLaggingLearners reports whether a learner whose state machine lags is promoted if the quorum does not need it and
// it replaces no healthy voter. Such a voter then declines leadership, and is still joining. Under earlier rules, every learner
// waits for as long as it gains.
func (c *Config) promotesLaggingLearners() bool { return c.follows(rulesOfV010) }

// roundsIgnoreBareHeartbeats reports whether a heartbeat without a commit index leaves the apply rounds as they are. Under
// earlier rules, it can begin the first round, as if the leader had committed nothing.
func (c *Config) roundsIgnoreBareHeartbeats() bool { return c.follows(rulesOfV010) }

// timesEachWriteOnce reports whether only a new term or vote counts as a write of the hard state. Under earlier rules, a
// replica that has not voted in its term counts one in every report of its disk, and so underestimates the disk's latency.
func (c *Config) timesEachWriteOnce() bool { return c.follows(rulesOfV010) }
