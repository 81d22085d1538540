package store

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// lockReserveBytes is how far locks and their waiters may grow the store beyond its quota. The client that would make
// room in a full store may be the one that waits for a lock.
const lockReserveBytes = 1 << 20

// quotaFor returns the kv.Command.Quota of a write.
//
// A store can be far above its limit, because the limit was lowered or is one of memory. The reserve then counts from
// the size that the first lock has found, which monitor.overfull keeps.
func (s *Service) quotaFor(ctx context.Context, c *kv.Command) uint64 {
	m := &s.monitor
	quota := m.commandQuota()
	if quota == 0 || !writesLocks(c) {
		return quota
	}
	if m.overfull.Load() == 0 && m.beyondReserve() && s.Barrier(ctx) == nil { // a replica that lags would measure too little
		m.overfull.CompareAndSwap(0, s.Usage(ctx).Bytes)
	}
	return max(quota, max(quota, m.overfull.Load())+lockReserveBytes) // the sum may overflow
}

// beyondReserve reports whether the store is larger than locks alone could have made it.
func (m *monitor) beyondReserve() bool {
	quota, size := m.commandQuota(), m.latest.Load().Bytes
	return quota != 0 && size > quota && size-quota > lockReserveBytes
}

// writesLocks reports whether c sets nothing but locks and tickets of package client. It goes by their form, so that
// the clients of earlier releases get the reserve too.
func writesLocks(c *kv.Command) bool {
	isLock := func(key, value []byte, ttl uint64) bool {
		_, _, lock := kvapi.SplitLock(value)
		return ttl != 0 && ttl != kv.KeepTTL && (lock || kvapi.IsTicket(key))
	}
	if c.Op != kv.OpTxn {
		return c.Op == kv.OpCompareAndSet && isLock(c.Key, c.Value, c.TTL)
	}
	sets := false
	for i := range c.Writes {
		if w := &c.Writes[i]; w.Op == kv.OpPut && isLock(w.Key, w.Value, w.TTL) {
			sets = true
		} else if w.Op != kv.OpDelete {
			return false
		}
	}
	return sets
}
