package sim

import "github.com/seaworthy-raft/seaworthy/replica"

// A cluster has recovered when all replicas have applied the leader's whole log. That moment never comes if a periodic
// timer fires faster than the slowest replica follows, or has a long leap of the clock to make up for. So some time
// after the faults, the timers of a user's state machines stop, as the clients already have. Only a timer that advances
// is stopped: one that stays due has a bug, and still fails the recovery.

// timerTimeouts is how long timers keep firing after the faults, in election timeouts. It leaves most of the bound
// for the recovery itself.
const timerTimeouts = 10

// A machineTimer follows the results of a state machine's Due method.
type machineTimer struct {
	due     uint64 // the latest result that had a command, or zero
	stopAt  uint64 // in virtual time; zero until the timer has advanced after the faults
	stopped bool
}

// Due implements replica.Timed, if the workload's state machine does.
func (m *tracedMachine) Due() (time uint64, command []byte) {
	timed, ok := m.machine.(replica.Timed)
	if !ok {
		return 0, nil
	}
	time, command = timed.Due()
	if command == nil {
		return time, nil
	}

	w := m.h.w
	if !w.ownCommands[string(command)] {
		w.ownCommands[string(command)] = true
	}
	if w.options.Workload != nil && w.phase == phaseHealed && m.timerAdvancesTo(time) {
		if m.timer.stopAt == 0 {
			m.timer.stopAt = w.now + timerTimeouts*uint64(w.scenario.ElectionTicks)*w.scenario.TickNanos
		}
		m.timer.stopped = w.now >= m.timer.stopAt
	}
	m.timer.due = time
	if m.timer.stopped {
		return 0, nil
	}
	return time, command
}

// timerAdvancesTo reports whether the task in progress has moved the timer forward. A timer that only returns the time of
// the latest entry does not advance by itself.
func (m *tracedMachine) timerAdvancesTo(due uint64) bool {
	if m.task == nil || len(m.task.Entries) == 0 || m.timer.due == 0 {
		return false
	}
	return due > m.timer.due && due != m.task.Entries[len(m.task.Entries)-1].Time
}
