package daemon

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
)

// redisPort is a resp.Port.
type redisPort struct {
	net.Listener // nil if the process does not serve Redis
	kept         atomic.Pointer[time.Timer]
}

// KeepOpen implements resp.Port.
func (p *redisPort) KeepOpen() { p.kept.Store(time.AfterFunc(resp.AdmitTime, p.release)) }

// Close closes the listener, unless it is kept open until release.
func (p *redisPort) Close() error {
	if p.kept.Load() != nil {
		return nil
	}
	return p.Listener.Close()
}

// release closes a listener that was kept open.
func (p *redisPort) release() {
	if timer := p.kept.Swap(nil); timer != nil {
		timer.Stop()
		_ = p.Listener.Close() // its server may have closed it just now
	}
}
