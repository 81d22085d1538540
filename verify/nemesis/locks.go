package nemesis

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// LockTally counts how often locks were held.
type LockTally struct {
	Native int `json:"native"` // by Go clients
	Lost   int `json:"lost"`   // of those, because they could not be renewed
	Redis  int `json:"redis"`  // by Redis clients
}

// lockTTL is longer than a failover and shorter than the longest faults, so that locks both survive and expire.
const lockTTL = 2 * time.Second

// newContest prepares the clients that contend for locks. Their clock is that of work.
func (r *run) newContest(ctx context.Context, work *Workload) *caller.Contest {
	addresses, redis := r.cluster.Addresses(), r.cluster.RedisAddresses()
	return &caller.Contest{
		Name: "nemesis", TTL: lockTTL, Now: work.Now, Dial: lossyDial,
		NewClient: func(dial caller.DialFunc) (*client.Client, error) {
			return client.New(client.Config{Addresses: addresses, Dial: dial})
		},
		NewRedis: func() *respclient.Conn { return newRedisClient(ctx, redis) },
		Pause: func(ctx context.Context) bool {
			time.Sleep(rand.N(100 * time.Millisecond))
			return ctx.Err() == nil
		},
	}
}

// checkLocks adds the holds of the locks to the report, and checks them.
func (r *run) checkLocks(c *caller.Contest) error {
	r.report.Locks.Native += c.Native.Len()
	r.report.Locks.Lost += int(c.Lost.Load())
	r.report.Locks.Redis += c.Redis.Len()
	return c.Check()
}
