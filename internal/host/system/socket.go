package system

// Socket is a simulated connection that can stand in for a plain TCP socket.
type Socket interface {
	// SimulatedSocket returns a function that writes as much as the socket accepts without waiting, or nil.
	SimulatedSocket() (tryWrite func([]byte) int)
}
