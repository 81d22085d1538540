package main

import (
	"cmp"
	"math"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica divides its memory so that it refuses writes before it runs out. The store gets only a quarter, because it
// can exist twice: while it changes during a snapshot, and while a snapshot from the leader replaces it. The rest is
// for requests, watches and the garbage collector.
const (
	storeShare = 4
	logShare   = 6
	savesShare = 8 // for the changes that bbolt has not saved yet
)

// logPercent lets the log in memory grow with a store in memory, so that less of it is read back from disk. A full store
// still leaves the log within its share.
const logPercent = 60

// memoryLimit returns the memory that this process may use, or zero if that is unknown. Unless GOMEMLIMIT is set, it
// also makes the garbage collector stay below that.
var memoryLimit = sync.OnceValue(func() uint64 {
	cgroup, _ := memlimit.FromCgroup() // zero if there is no limit
	system, _ := memlimit.FromSystem()
	limit := smallest(cgroup, system, processLimit())
	if own := debug.SetMemoryLimit(-1); own != math.MaxInt64 {
		return smallest(limit, uint64(own))
	}
	if limit != 0 {
		debug.SetMemoryLimit(int64(limit / 4 * 3))
	}
	return limit
})

// smallest returns the smallest limit, where zero is none.
func smallest(limits ...uint64) (least uint64) {
	for _, limit := range limits {
		if limit != 0 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return least
}

// storeOptions describes a replica's store.
type storeOptions struct {
	engine string
	quota  uint64 // zero: the default
	memory uint64 // of the whole replica; zero: unknown
}

// limit sets the limits that the operator has left to their defaults.
func (s storeOptions) limit(c *server.Config, o *kvserver.Options) {
	if s.engine == memory {
		o.QuotaBytes = cmp.Or(s.quota, s.memory/storeShare)
		if c.LogMemoryBytes == 0 {
			c.LogMemoryPercent = logPercent
			if s.memory != 0 && s.quota != 0 {
				c.LogMemoryPercent = uint32(min(logPercent, s.memory/logShare*100/s.quota))
			}
		}
	} else {
		o.QuotaBytes, o.MemoryBytes = s.quota, s.memory/storeShare
	}
	usual := max(160<<20, c.SnapshotBytes/2*5) // see server.Config.LogMemoryBytes
	if share := s.memory / logShare; c.LogMemoryBytes == 0 && share != 0 && share < usual {
		c.LogMemoryBytes = max(share, 1<<20)
	}
}
