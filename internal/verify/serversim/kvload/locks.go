package kvload

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/verify/lockload"
	"github.com/seaworthy-raft/seaworthy/internal/verify/respclient"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/simclient"
)

func isLock(key string) bool { return strings.HasPrefix(key, lockload.KeyPrefix) }

// startLocks lets clients contend for locks in every third run. The other runs keep their idle periods.
func (l *workload) startLocks(ctx context.Context, h *history) {
	if l.world.Plan.Seed%3 != 0 {
		return
	}
	random := l.world.NewRandom()
	contest := &lockload.Contest{
		Name: h.cluster.Name, TTL: time.Duration(500+random.IntN(1500)) * time.Millisecond,
		Now: l.world.Now, Valid: func() bool { return !h.cluster.Ended() }, Dial: h.cluster.Dial,
		NewClient: func(dial lockload.DialFunc) (*client.Client, error) {
			return client.New(client.Config(l.world.ClientConfig(dial, simclient.Addresses()...)))
		},
		NewRedis: func() *respclient.Conn { return &l.newUser(h, "").Redis },
		Pause: func(ctx context.Context) bool {
			for serversim.Sleep(ctx, 2*l.world.Pause(l.world.NewRandom())) && !h.cluster.Ended() {
				if !l.world.ReadOnly() {
					return true
				}
			}
			return false
		},
	}
	l.world.Go(func() {
		var err error
		for err == nil && ctx.Err() == nil && !h.cluster.Ended() {
			active, cancel := l.world.UntilIdle(ctx)
			err = contest.Run(active)
			cancel()
		}
		_, violation := contest.Check(0)
		l.world.Logf("locks: %d native holds, %d of them lost, and %d through Redis", contest.Native.Len(),
			contest.Lost.Load(), contest.Redis.Len())
		if err := errors.Join(err, violation); err != nil {
			l.world.Fail(plan.MutualExclusion, err.Error())
		}
	})
}
