package core

// The values of Config.Rules. Each is also a version in package recording, so that a recording replays under the rules
// that made it.
//
// A fix that changes only the runs that meet the bug needs no version. An old recording of such a run stops at its first
// differing checkpoint, and the error names the release that can replay it. Any other change to how a replica responds to
// its inputs takes the next version, once in a release. A version is never a reason to leave a bug.
const (
	// rulesPeerDisks adds that a leader compares its disk with those of its peers.
	rulesPeerDisks = 3
	// rulesOfV04 changes how a leader retransmits entries, retains snapshots, changes members and continues log time.
	rulesOfV04 = 4
	// rulesOfV05 changes how a leader continues planned membership changes and drops removed peers.
	rulesOfV05 = 5
	// rulesOfV06 adds that a leader that commits nothing steps down, that a widened election timeout narrows again, that
	// patience lets a replica with a slow disk take over, and that a leader with a stalling disk tests the others with a no-op.
	// A snapshot that overtakes the log also ends a stall.
	rulesOfV06 = 6
	// rulesOfV08 changes the repair of missing entries: a report belongs to its boot, the leader waits for no commit, and the
	// follower does not rely on the log that survived, unless it campaigns with it. It adds that no truncation can outlive its
	// term, that a leader steps down if a snapshot cannot reach a voter that it needs, and that a heartbeat can spare a snapshot.
	// A failed snapshot begins again at most once in a tick.
	rulesOfV08 = 7
	// rulesOfV09 adds that a leader reports a lost disk to its replica at once, and that the replica stores the loss. A
	// promotion waits for the learner's state machine.
	rulesOfV09 = 8
	// rulesOfV010 adds promotesLaggingLearners and timesEachWriteOnce.
	rulesOfV010 = 9
	rulesLatest = rulesOfV010
)

// follows reports whether the replica follows a rule set, which includes all earlier ones.
func (c *Config) follows(rules uint32) bool {
	switch {
	case c.RulesOfV03 && rules >= rulesOfV04, c.RulesOfV04 && rules >= rulesOfV05:
		return false
	case c.IgnoresPeerDisks && rules == rulesPeerDisks:
		return false
	}
	return c.Rules == 0 || c.Rules >= rules
}

// hasApplyRounds reports whether a planned voter measures its state machine; see joining.go. Under earlier rules, a promotion
// looks only at the learner's log.
func (c *Config) hasApplyRounds() bool { return c.follows(rulesOfV09) }

// promotesLaggingLearners reports whether a learner whose state machine lags is promoted if the quorum does not need it and
// it replaces no healthy voter. Such a voter then declines leadership, and is still joining. Under earlier rules, every learner
// waits for as long as it gains.
func (c *Config) promotesLaggingLearners() bool { return c.follows(rulesOfV010) }

// timesEachWriteOnce reports whether only a new term or vote counts as a write of the hard state. Under earlier rules, a
// replica that has not voted in its term counts one in every report of its disk, and so underestimates the disk's latency.
func (c *Config) timesEachWriteOnce() bool { return c.follows(rulesOfV010) }
