//go:build !race

package client_test

import (
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// The counts include the three replicas and the simulated network.
func TestAllocationsOfABatchedCall(t *testing.T) {
	const callers, rounds = 256, 10
	inCluster(t, kvserver.Options{OfferBatches: true}, func(t *testing.T, c *cluster) {
		cl, _ := c.client(client.Config{Addresses: []string{c.addresses[c.leader()]}})
		check := func(name string, allocsMax float64, call func() error) {
			allocs := testing.AllocsPerRun(2, func() {
				var all sync.WaitGroup
				for range callers {
					all.Go(func() {
						for range rounds {
							if err := call(); err != nil {
								t.Error(err)
							}
						}
					})
				}
				all.Wait()
			})
			if each := allocs / (callers * rounds); each > allocsMax {
				t.Errorf("a %s takes %.1f allocations, want at most %v", name, each, allocsMax)
			}
		}

		value := make([]byte, 256)
		check("put", 29, func() error {
			_, err := cl.Put(t.Context(), "key", value)
			return err
		})
		check("get", 16, func() error {
			_, _, err := cl.Get(t.Context(), "key")
			return err
		})
	})
}
