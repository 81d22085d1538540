package servicetest_test

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

type Counter struct{ Sum int64 }

func (c *Counter) Add(_ service.Entry, n int8) (int64, error) {
	c.Sum += int64(n)
	return c.Sum, nil
}

var (
	Service = &service.Service[Counter]{Name: "counter"}
	Add     = service.Command(Service, "add", (*Counter).Add)
)

// This test simulates a service under faults, and then calls it in a real cluster.
func Example() {
	_ = func(t *testing.T) { // func TestCounter(t *testing.T)
		servicetest.Simulate(t, Service, servicetest.Options[Counter]{Seeds: 3})

		c, _ := servicetest.Start(t, Service)
		if sum, err := Add.Call(t.Context(), c, 5); sum != 5 || err != nil {
			t.Errorf("Add returned %d, %v; want 5", sum, err)
		}
	}
}
