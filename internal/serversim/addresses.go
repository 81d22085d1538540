package serversim

import "fmt"

// Without the patched runtime, code that forgets the simulated dialer opens a real socket. So all addresses come from the
// ranges that RFC 5737 and RFC 3849 reserve for documentation, and lead to no real machine.

// unusedHost is the host of no simulated machine.
const unusedHost = "192.0.2.99"

// peerPort is the port of every peer address.
const peerPort = ":7000"

// ClientAddress returns the address at which clients reach a slot.
func ClientAddress(slot int) string { return fmt.Sprintf("192.0.2.%d:8000", slot+1) }

// RedisAddress returns the address at which Redis clients reach a slot.
func RedisAddress(slot int) string { return fmt.Sprintf("192.0.2.%d:6379", slot+1) }

// NewPeerAddress returns an address on a host that the run has not used.
func (w *World) NewPeerAddress() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.addresses++
	if w.addresses < 255 {
		return fmt.Sprintf("198.51.100.%d%s", w.addresses, peerPort)
	}
	return fmt.Sprintf("[2001:db8::%x]%s", w.addresses, peerPort)
}
