package core

// patienceTimeouts bounds InputPatience, in election timeouts.
const patienceTimeouts = 9

// handlePatience changes how long the failure detectors wait. Leases, and the promises on which they rest, do not
// depend on it.
func (r *Raft) handlePatience(ticks uint32, out *Ready) {
	before := r.diskStalled()
	r.patience = min(ticks, patienceTimeouts*r.cfg.ElectionTicks)
	r.reportStall(before, out)
	r.handleTick(&Input{}, out) // with less patience, a timer may already be due
}

// failureTicks returns after how long a silent quorum, or a transfer without an outcome, is given up.
func (r *Raft) failureTicks() uint32 { return r.cfg.ElectionTicks + r.patience }
