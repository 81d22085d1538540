package nemesis

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/lockload"
)

// LockTally counts how often locks were held.
type LockTally struct {
	Native int `json:"native"` // by Go clients
	Lost   int `json:"lost"`   // of those, because they could not be renewed
	Redis  int `json:"redis"`  // by Redis clients
}

// lockTTL is longer than a failover and shorter than the longest faults, so that locks both survive and expire.
const lockTTL = 2 * time.Second

// newContest prepares the clients that contend for locks in the era of work.
func (r *run) newContest(ctx context.Context, work *Workload) *lockload.Contest {
	credentials, addresses, redis := r.cluster.credentials, r.cluster.Addresses(), r.cluster.RedisAddresses()
	return &lockload.Contest{
		Name: fmt.Sprint(r.eras), TTL: lockTTL, Now: work.Now, Dial: lossyDial,
		NewClient: func(dial lockload.DialFunc) (*client.Client, error) {
			return credentials.client(client.Config{Addresses: addresses, Dial: dial})
		},
		NewRedis: func() *respclient.Conn { return credentials.redis(ctx, redis) },
		Pause: func(ctx context.Context) bool {
			time.Sleep(rand.N(100 * time.Millisecond))
			return ctx.Err() == nil
		},
	}
}

// checkLocks checks the locks of an era. Fencing tokens must also grow from one era to the next.
func (r *run) checkLocks(c *lockload.Contest) (err error) {
	r.report.Locks.Native += c.Native.Len()
	r.report.Locks.Lost += int(c.Lost.Load())
	r.report.Locks.Redis += c.Redis.Len()
	r.token, err = c.Check(r.token)
	return err
}
