package audit

// Gauges are the quantities that a replica adapts to its circumstances, and that its status does not show.
type Gauges struct {
	// PatienceTicks is the addition to the election timeout.
	PatienceTicks uint32
	// LogFull is set while the log has no memory for another entry, and LogCapped while it may not grow with the state.
	LogFull, LogCapped bool
	// HeldProposals counts the proposals that wait for memory.
	HeldProposals int
	// Orders counts the writes and tasks that the replica has ordered, and has not got back.
	Orders int

	// The following fields describe a leader's voters.

	// InflightMessages is the largest number of appends in flight to one of them.
	InflightMessages int
	// Narrowed counts those whose window has shrunk after a loss, Throttled those that get one append per heartbeat, and
	// Declining those that do not accept leadership.
	Narrowed, Throttled, Declining int
}

// SetGauges records the gauges at the end of an iteration of the replica's loop.
func (t *Trail) SetGauges(g Gauges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.gauges = g
}

// Gauges returns the latest gauges.
func (t *Trail) Gauges() Gauges {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.gauges
}
