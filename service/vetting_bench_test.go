package service_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

// BenchmarkMixedBuilds sends commands to the leader of three replicas, while all have one build and while one follower
// has another.
func BenchmarkMixedBuilds(b *testing.B) {
	type order struct {
		Customer, Item string
		Count          int
	}
	build := func(version uint32, clients chan<- *service.Client) (runFunc, service.Op[order, int]) {
		s := &service.Service[int]{Name: "orders", Version: version, Setup: func(r *service.Replica) error {
			if clients != nil {
				clients <- r.Client()
			}
			return nil
		}}
		return s.Run, service.Command(s, "order", func(sum *int, _ service.Entry, o order) (int, error) {
			*sum += o.Count
			return *sum, nil
		})
	}

	for _, callers := range []int{1, 64} {
		for version, builds := range []string{"equal", "different"} {
			b.Run(fmt.Sprintf("callers=%d/builds=%s", callers, builds), func(b *testing.B) {
				clients := make(chan *service.Client, 1)
				first, op := build(1, clients)
				second, _ := build(1, nil)
				third, _ := build(uint32(1+version), nil)
				c := newTrio(b, "--log-level=error")
				c.launch(first, 0)
				c.launch(second, 1)
				c.run(third, 2)
				c.await(0, "200", "POST /v1/call/order", "{}")
				c.await(0, "200", "POST /v1/leader?to=1", "")
				client := <-clients

				b.ResetTimer()
				var sent atomic.Int64
				var running sync.WaitGroup
				for range callers {
					running.Go(func() {
						for sent.Add(1) <= int64(b.N) {
							if _, err := op.Call(b.Context(), client, order{"ada", "rope", 1}); err != nil {
								b.Error(err)
							}
						}
					})
				}
				running.Wait()
				b.StopTimer()
			})
		}
	}
}
