package server

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// lateConn delays each write by a millisecond while late holds the ID of the replica that has dialed it.
type lateConn struct {
	net.Conn
	from core.ReplicaID
	late *atomic.Uint64
}

func (c lateConn) Write(b []byte) (int, error) {
	if c.late.Load() == uint64(c.from) {
		time.Sleep(time.Millisecond)
	}
	return c.Conn.Write(b)
}

func TestASlowPeerGetsFewReadHeartbeatsUntilItIsNeeded(t *testing.T) {
	inLab(t, func(l *lab) {
		var late atomic.Uint64
		leader, slow := l.startThree(func(c *Config) {
			dial, id := c.Dial, c.ID
			c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				conn, err := dial(ctx, address)
				if err != nil {
					return nil, err
				}
				return lateConn{conn, id, &late}, nil
			}
		})
		fast := 6 - leader.config.ID - slow.config.ID
		late.Store(uint64(slow.config.ID))
		toSlow, toFast := leader.peers.Link(slow.config.ID), leader.peers.Link(fast)
		slowBefore, fastBefore := toSlow.Status().Sent, toFast.Status().Sent
		for range 100 {
			l.must(leader.Barrier(l.within(time.Minute)))
		}
		if s, f := toSlow.Status().Sent-slowBefore, toFast.Status().Sent-fastBefore; s > f/10 {
			t.Errorf("the slow peer was sent %d bytes, and the fast one %d", s, f)
		}
		l.net.cut(fmt.Sprint(leader.config.ID), fmt.Sprint(fast))
		begin := time.Now()
		l.must(leader.Barrier(l.within(time.Minute)))
		if took := time.Since(begin); took > 2*transport.PostponeMax {
			t.Errorf("without the fast peer, a read takes %v of simulated time", took)
		}
	})
}
