//go:build unix

package server

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// BenchmarkAwait measures the CPU time per write of three in-process replicas, without and with a thousand calls of Await at
// the leader, whose conditions stay false. With one client, each write is a batch of its own, which is the worst case.
func BenchmarkAwait(b *testing.B) {
	for _, clients := range []int{1, 256} {
		for _, waiters := range []int{0, 1000} {
			b.Run(fmt.Sprintf("clients=%d/waiters=%d", clients, waiters), func(b *testing.B) { benchmarkAwait(b, clients, waiters) })
		}
	}
}

func benchmarkAwait(b *testing.B, clients, waiters int) {
	c := comparingCluster(b, DefaultCompareInterval)
	leader := c.leader()
	ctx, cancel := context.WithCancel(b.Context())
	var started, waiting, writing sync.WaitGroup
	tests := 0 // conditions run one at a time
	for range waiters {
		started.Add(1)
		start := sync.OnceFunc(started.Done)
		waiting.Go(func() {
			defer start()
			_ = leader.Await(ctx, func(replica.StateMachine) bool {
				start()
				tests++
				return false
			})
		})
	}
	started.Wait()

	command := encoded(kv.Command{Op: kv.OpPut, Key: []byte("key"), Value: []byte("12345678")})
	b.ResetTimer()
	before := cpuTime(b)
	for client := range clients {
		writing.Go(func() {
			for i := client; i < b.N; i += clients {
				if _, err := leader.Submit(ctx, command); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	writing.Wait()
	b.ReportMetric(float64(cpuTime(b)-before)/float64(b.N), "cpu-ns/write")
	b.StopTimer()

	cancel()
	waiting.Wait()
	b.ReportMetric(float64(tests-waiters)/float64(b.N), "conditions/write")
	for _, s := range c.servers {
		_ = s.Close()
	}
}
