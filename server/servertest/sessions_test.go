package servertest

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// The counter would count a retry, and the lease would see its log time.
func TestSimulateWithSessions(t *testing.T) {
	for name, service := range map[string]Service{"counter": counterService(), "lease": *leaseService(leaseTicks, false)} {
		t.Run(name, func(t *testing.T) {
			service.Sessions = true
			Simulate(t, testsize.Reduce(2, 8), service)
		})
	}
}
