package sim

// A replica that refused every read with RefusedTimeout at once would meet the bounds of monitor_reads.go. This file has the
// opposite bound, which monitor_refusals.go applies to each such refusal: some read that the replica has not ended yet must have
// arrived at least 2 T ago. T is the minimum election timeout.
//
// It need not be the read that is refused, because a follower refuses its younger reads together with the oldest. For example,
// let T be 10 ticks, and let reads arrive at the ticks 100 and 115. Both may be refused at tick 120, and neither before.

// mayTimeOut reports whether the replica may refuse a read with RefusedTimeout now.
func (rc *readWaitCheck) mayTimeOut() bool {
	h, now := rc.host, rc.host.clock.Delivered
	if rc.oldReadFoundAt == now {
		return true // the old read may have been refused already, earlier in this tick
	}

	// While the cluster changes its timeouts, a replica has its own new one and the one that all have agreed on.
	timeout := uint64(min(h.configured.own.election, h.configured.agreed.election))
	if rc.hasReadAsOldAs(readTimeouts * timeout) {
		rc.oldReadFoundAt = now
		return true
	}
	return false
}

// hasReadAsOldAs reports whether a pending read has arrived at this host at least the given number of ticks ago. It searches
// the simulator's table of all clients' operations.
func (rc *readWaitCheck) hasReadAsOldAs(ticks uint64) bool {
	h := rc.host
	for i := range h.w.requests.slots {
		op := &h.w.requests.slots[i]
		pendingHere := op.out && int(op.host) == h.index // out: a replica has it, and has not ended it
		arrivedAt := op.ticks
		if op.read && pendingHere && h.clock.Delivered-arrivedAt >= ticks {
			return true
		}
	}
	return false
}
