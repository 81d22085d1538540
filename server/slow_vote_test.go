package server

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
)

func TestSlowVoterOnlyDelaysAnElection(t *testing.T) {
	for _, syncTime := range []time.Duration{3500 * time.Millisecond, 8 * time.Second, 20 * time.Second} {
		inLab(t, func(l *lab) {
			var slow atomic.Uint64
			defer slow.Store(0)
			leader, follower := l.startThree(l.hookStorage(func(id core.ReplicaID) hookedStorage {
				return hookedStorage{sync: func() error {
					if slow.Load() == uint64(id) {
						time.Sleep(syncTime)
					}
					return nil
				}}
			}))
			slow.Store(uint64(follower.config.ID))
			third := l.servers[1+2+3-leader.config.ID-follower.config.ID]
			l.stop(leader.config.ID)

			ctx := l.within(20 * syncTime)
			for ctx.Err() == nil {
				if _, err := third.Submit(ctx, kv.AppendCommand(nil, &incrementN)); err == nil {
					return
				}
				time.Sleep(time.Second)
			}
			t.Errorf("with syncs of %v, nothing was committed by term %d", syncTime, third.Leadership().Term)
		})
	}
}
