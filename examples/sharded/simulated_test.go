//go:build progsim

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// simulatedHosts are three founders, and a host that takes over its share.
var simulatedHosts = []string{"a", "b", "c", "d"}

// TestSimulatedProgram runs main on simulated machines. Each addition must count exactly once.
func TestSimulatedProgram(t *testing.T) {
	progsim.Run(t, testsize.Pick(2, 100), func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		var addresses []string
		for _, host := range simulatedHosts {
			addresses = append(addresses, host+":7000 "+host+":8000")
		}
		for i, host := range simulatedHosts {
			w.Machine(host, func(dir string) error {
				os.Args = []string{"sharded", "-trust-network", "-dir", dir, "-address", addresses[i], "-founders", strings.Join(addresses[:3], ",")}
				main()
				return nil
			})
		}

		for i := range 4 {
			c := &simulatedClient{world: w, name: fmt.Sprint("c", i)}
			w.Repeat(200*time.Millisecond, c.add)
			w.Eventually("all counters are exact", c.readAll)
		}
	})
}

// A simulatedClient is the only writer of its counters, so it knows their values.
type simulatedClient struct {
	world *progsim.World
	name  string
	sums  [8]int
	// The latest addition has the serial and the key. It is pending until it has been acknowledged.
	serial, key       int
	pending, inFlight bool
}

// add makes a new addition, or repeats the pending one.
func (c *simulatedClient) add(ctx context.Context) error {
	if c.inFlight {
		return errors.New("an addition is still in flight")
	}
	c.inFlight = true
	defer func() { c.inFlight = false }()

	if !c.pending {
		c.serial++
		c.key = rand.N(len(c.sums))
		c.sums[c.key] += c.serial
		c.pending = true
	}
	err := c.expect(ctx, "POST", c.key, fmt.Sprintf("?by=%d&client=%s&serial=%[1]d", c.serial, c.name))
	c.pending = err != nil
	return err
}

func (c *simulatedClient) readAll(ctx context.Context) error {
	err := c.add(ctx)
	for key := 0; err == nil && key < len(c.sums); key++ {
		err = c.expect(ctx, "GET", key, "")
	}
	return err
}

// expect sends a request for a counter to any host, and checks the sum in the response.
func (c *simulatedClient) expect(ctx context.Context, method string, key int, query string) error {
	host := simulatedHosts[rand.N(len(simulatedHosts))]
	body, ok := fetch(ctx, method, fmt.Sprintf("http://%s:8000/counters/%s-%d%s", host, c.name, key, query))
	if !ok {
		return fmt.Errorf("%s has not answered: %q", host, body)
	}
	if body != strconv.Itoa(c.sums[key]) {
		c.world.Failf("Sums", "counter %d of %s is %s, want %d", key, c.name, body, c.sums[key])
	}
	return nil
}
