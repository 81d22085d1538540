package server

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// BenchmarkPropose measures sequential 16-byte writes by concurrent clients, on three in-process replicas with real
// fsyncs.
func BenchmarkPropose(b *testing.B) {
	for _, clients := range []int{1, 16, 256, 1024} {
		b.Run(fmt.Sprint(clients, "-clients"), func(b *testing.B) {
			l := newCluster(b, 3).leader()
			took := make([][]time.Duration, clients)
			b.ResetTimer()
			var all sync.WaitGroup
			for c := range clients {
				all.Go(func() {
					key := fmt.Appendf(nil, "%08d", c)
					for range b.N / clients {
						begin := time.Now()
						command := kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: key, Value: []byte("12345678")})
						if _, err := l.Propose(b.Context(), command); err != nil {
							b.Error(err)
							return
						}
						took[c] = append(took[c], time.Since(begin))
					}
				})
			}
			all.Wait()
			b.StopTimer()
			t := slices.Concat(took...)
			if len(t) == 0 {
				return
			}
			slices.Sort(t)
			b.ReportMetric(float64(len(t))/b.Elapsed().Seconds(), "writes/s")
			b.ReportMetric(float64(t[len(t)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(t[len(t)*99/100].Microseconds()), "p99-µs")
		})
	}
}
