package server

import "time"

// With Config.LogMemoryPercent, the log can be a good part of a replica's memory, and would stay so after the last write.
// A pause in the writes is also the cheapest time for a snapshot. One is therefore due earlier then.
const (
	// The log is idle if it has grown by less than idleLogBytes in idleLogTime.
	idleLogTime  = time.Second
	idleLogBytes = 16 << 10
	// idleLogFactor is how many times smaller than usual the log may be that causes such a snapshot.
	idleLogFactor = 4
)

// idleLog is the size of the log since the latest snapshot, at some time.
type idleLog struct {
	bytes uint64
	at    time.Duration
}

// logIsIdle reports whether writes have paused, with enough log to be worth a snapshot of a state of that size.
func (l *loop) logIsIdle(size uint64) bool {
	r := &l.retention
	if l.s.tuning.Load().LogMemoryPercent == 0 || l.now-r.idle.at < idleLogTime {
		return false
	}
	before := r.idle.bytes
	r.idle = idleLog{l.replica.Core().LogBytesAfter(l.seen.Snapshot.Index), l.now}
	worth := max(r.share()/idleLogFactor, min(r.stateBytes, size/2))
	return before >= worth && r.idle.bytes >= before && r.idle.bytes-before < idleLogBytes
}
