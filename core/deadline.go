package core

// How long an idle host may sleep.
//
// The core has no queue of timers. Each timer is a counter that a tick function, such as tickLeader, advances and compares with a
// limit. Every tick function that can act is followed, in its own file, by a function that adds its timers to a deadline, such as
// leaderDeadline. This file only takes the minimum over those that apply in the present role.
//
// For example, an idle leader has a heartbeat interval of 5 ticks and an election timeout of 30. Its last heartbeat was 2 ticks
// ago, and one peer has been silent for 29. The heartbeat is due in 3 ticks and CheckQuorum in 1, so the deadline is 1.
//
// The invariant is that, without another input, the ticks before the deadline cause no message, write, event, answer or change of
// role. A deadline that is too early only wakes the host for nothing. One that is too late delays a heartbeat or an election.
//
// # The known exception
//
// No timer covers the tick at which PeerStuck becomes true, ElectionTicks after a peer's Match last rose. That tick can release a
// promotion. A leader holds one back while the new voters would be less reliable than the present ones (increasesShortfall), and
// tests that again at the end of every step, even a tick (advanceChange). A present voter that the change removes or demotes, and
// for which PeerStuck becomes true, lowers only the present side of that comparison. The leader may then append the configuration
// before the deadline. A host that sleeps until the deadline delays that by less than a heartbeat interval, which is safe.
//
// # Adding a timer
//
// A tick function that gains an action needs a timer in the function that follows it. Four checks notice its absence, provided
// that they reach a state in which the new timer is the earliest. Each delivers the ticks before the deadline to a copy of the
// replica, and fails if the copy acts:
//
//   - TestNothingHappensBeforeTheDeadline, in the states of clusters under random faults;
//   - TestEveryStepKeepsItsPromises, after each of its random inputs;
//   - the model checker's CheckDeadline;
//   - the simulator's property Deadline, in scenarios whose hosts sleep.
//
// Random runs rarely reach such a state on a leader, whose next heartbeat usually comes first. So a leader's timer also needs a
// case in TestDeadlineOfALeaderBetweenHeartbeats.

// NextDeadline returns the number of ticks, at least 1, until this replica's next timer may fire. An idle host may
// sleep for that long and then deliver the ticks in a single input. If another input arrives sooner, the host must
// deliver the elapsed ticks first; see InputTick.
func (r *Raft) NextDeadline() uint32 {
	if r.hasStartupWork() {
		return 1
	}

	d := deadline{ticks: foreverTicks}
	r.jitterDeadline(&d)
	r.transferDeadline(&d)
	r.diskDeadline(&d)
	switch r.role {
	case RoleFollower:
		r.followerDeadline(&d)
		r.forwardedDeadline(&d)
	case RolePreCandidate, RoleCandidate:
		r.candidateDeadline(&d)
	case RoleLeader:
		r.leaderDeadline(&d)
		r.peersDeadline(&d)
	}
	return d.ticks
}

// deadline is the number of ticks until the earliest of several timers.
type deadline struct{ ticks uint32 }

// addTimer adds a timer that has run for elapsed ticks, and fires when it has run for limit. It ignores a timer that has reached
// its limit, which would otherwise wake the host with every tick. Such a timer is in one of two states:
//
//   - It has fired. That includes a timer whose limit InputPatience or InputConfigure has lowered, because both inputs end by
//     running the tick functions.
//   - Its action waits for a further condition, such as a voter to transfer leadership to. If a message or another input can make
//     that condition true, the caller must test it, and call nextTick if it holds.
func (d *deadline) addTimer(elapsed, limit uint32) {
	if elapsed < limit {
		d.ticks = min(d.ticks, limit-elapsed)
	}
}

// addRemaining adds a timer that fires in the given number of ticks. Like addTimer, it ignores one with no time left.
func (d *deadline) addRemaining(ticks uint32) { d.addTimer(0, ticks) }

// nextTick adds an action whose conditions already hold, so that the next tick takes it.
func (d *deadline) nextTick() { d.ticks = 1 }

// hasStartupWork reports whether the next step, whatever its input, will restore the state machine, write a new term or deliver
// committed entries. Every step ends by doing all three (finish), so such work is left only between New and the first step.
func (r *Raft) hasStartupWork() bool {
	l := &r.log

	// The state machine gets one batch of entries at a time. applyingIndex is the last entry that it has been given.
	machineIdle := l.applyingIndex == l.appliedIndex
	undelivered := l.commitIndex > l.applyingIndex
	fetching := r.awaitsReplay() // the next entry is being read from storage, and only InputFetched can deliver it
	delivers := machineIdle && undelivered && !fetching

	return r.restorePending || r.term != r.writtenTerm || delivers
}
