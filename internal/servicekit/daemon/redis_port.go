package daemon

import (
	"net"
	"sync/atomic"
)

// redisPort is a listener that can stay open while its server drains. A drain takes seconds, during which the replica cannot
// be restarted. Most Redis clients have only one address, and go-redis fails its callers once that has refused connections for
// half a second. The port therefore stays open until the connections of such a client have ended. Those that it opens
// while its last refusals are withheld wait in the backlog, and are then reset, after which it dials again.
type redisPort struct {
	net.Listener // nil if the process does not serve Redis
	kept         atomic.Bool
}

// Close closes the listener, unless it is kept open until release.
func (p *redisPort) Close() error {
	if p.kept.Load() {
		return nil
	}
	return p.Listener.Close()
}

// release closes a listener that was kept open.
func (p *redisPort) release() {
	if p.kept.Swap(false) && p.Listener != nil {
		_ = p.Listener.Close() // its server may have closed it just now
	}
}
