package server

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// holdMax is how long a proposal waits for a snapshot before it is refused with ErrBusy.
const holdMax = fitness.HoldMax

// intake is what the log can take in one iteration of the loop. admission draws it up, and the proposalQueue spends it.
type intake struct {
	gate      backpressure.Gate
	log       budget
	savesFail bool // so a proposal that does not fit into the log gains nothing by waiting
	resigning bool // see admission.resigning

	now, fullSince time.Duration // see admission.fullSince
	obstacle       overload      // the latest cause for which a proposal could not enter
}

// awaitsSnapshot reports whether the log is full, and a snapshot may end that.
func (in *intake) awaitsSnapshot() bool { return in.log.used >= in.log.free && !in.savesFail }

// open reports whether another proposal may leave the queue.
func (in *intake) open() bool {
	switch {
	case in.awaitsSnapshot():
		in.obstacle = overloadLog
	case in.resigning:
		in.obstacle = overloadWait
	case in.gate.Open():
		return true
	case in.gate.Room.Open():
		in.obstacle = overloadMachine
	default:
		in.obstacle = overloadBandwidth
	}
	return false
}

// inTime reports whether a proposal that entered the log now would be answered before its deadline.
func (in *intake) inTime(r *request) bool {
	switch {
	case in.gate.InTime(r.deadline, r.light):
		return true
	case in.gate.CommitsInTime(r.deadline.Sub(in.gate.Now), r.light):
		in.obstacle = overloadMachine
	default:
		in.obstacle = overloadBandwidth
	}
	return false
}

// takes reports whether a proposal fits into the log, and then counts it.
func (in *intake) takes(r *request) bool {
	bytes := r.bytes()
	if !in.log.takes(len(r.data), bytes) {
		in.obstacle = overloadLog
		return false
	}
	in.gate.Admit(bytes)
	return true
}

// isOverdue reports whether a proposal has waited too long for a snapshot.
func (in *intake) isOverdue(r *request) bool {
	return in.awaitsSnapshot() && in.fullSince != 0 && in.now-max(r.since, in.fullSince) >= holdMax
}
