package servertest

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/cmdline"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Service describes a service for [Simulate]. New and Request are required. The functions are called concurrently.
type Service struct {
	// New returns an empty state machine. It is called at each start of a replica.
	New func() replica.StateMachine
	// Close, if set, releases a state machine when its replica has stopped.
	Close func(replica.StateMachine)
	// Request draws a command or, if read is set, a query.
	Request func(r *rand.Rand) (input []byte, read bool)
	// Model, if set, is what the replies must be linearizable against. Without it, replies are not checked.
	Model linearizability.Model

	// Serve and Call bring the service's own protocol into the simulation. Set both or neither. Without them, clients
	// call Server.Submit and Server.Read at random replicas.
	//
	// Serve serves clients on l until ctx is done. It then closes l and all its connections, and returns.
	Serve func(ctx context.Context, s *server.Server, l net.Listener)
	// Call makes one request as the service's client would, with any retries, and returns the state machine's reply.
	// It must return when ctx is done, and leave no connection open. An error must match server.ErrUnknown unless the
	// request has certainly had no effect.
	Call func(ctx context.Context, network Network, input []byte, read bool) ([]byte, error)
}

// Network is how a simulated client reaches a cluster.
type Network struct {
	// Addresses are those of the members' listeners, in random order.
	Addresses []string
	// Dial has the signature of net.Dialer.DialContext.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// seedVariable selects a single seed.
const seedVariable = "SEAWORTHY_SERVER_SEED"

// Simulate runs a service on the real server, with seeds 1 to seeds, as subtests. The network, disks and clocks are
// simulated in a testing/synctest bubble, where a run of ten seconds takes a fraction of a second. Each seed is a plan
// of crashes, power losses, partitions, full disks, membership changes, restores and operator mistakes. Simulate checks
// that replies are linearizable, that states converge, that the cluster recovers, and that no goroutine leaks.
//
// Under go test, a seed fixes the plan but not the order of goroutines, so a failure may not repeat. Under
// "simrun server test" it repeats exactly. The environment variable SEAWORTHY_SERVER_SEED selects one seed.
// A panic in the service ends the test binary; -v shows which seed was running.
//
// The service must not use real sockets. Under go test, it must also not wait for the network or a timer while it holds
// a mutex that another goroutine needs, because that stops the simulated clock.
func Simulate(t *testing.T, seeds int, service Service) {
	t.Helper()
	if service.New == nil || service.Request == nil || (service.Serve == nil) != (service.Call == nil) || seeds < 1 {
		t.Fatal("servertest.Simulate needs at least one seed, Service.New, Service.Request, and both or neither of Serve and Call")
	}
	first, last, selected := uint64(1), uint64(seeds), os.Getenv(seedVariable)
	if selected != "" {
		var err error
		if first, err = strconv.ParseUint(selected, 10, 64); err != nil {
			t.Fatalf("%s=%q: want the number of a seed", seedVariable, selected)
		}
		last = first
	}
	if !serversim.Exact {
		t.Log("seeds fix the faults but not the order of goroutines; simrun server test makes runs repeat exactly")
	}
	for seed := first; seed-first <= last-first && !t.Failed(); seed++ {
		pattern := runPattern(t.Name())
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			if serversim.Exact && os.Getenv(workerVariable) == "" {
				runAlone(t, pattern, seed)
			} else {
				runSeed(t, pattern, seed, &service)
			}
		})
	}
}

// runPattern returns the value of -run that selects one test.
func runPattern(name string) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(name), "/", "$/^") + "$"
}

// timelineLines is how much of the timeline a failure shows, unless its seed was selected.
const timelineLines = 40

func runSeed(t *testing.T, pattern string, seed uint64, service *Service) {
	var timeline bytes.Buffer
	p := plan.New(seed)
	p.SnapshotBytes = 16 << 10 // the commands are few, and most restarts should restore a snapshot
	r := serversim.Run(t, p, service.workload, &timeline)
	if r.Property == "" {
		t.Logf("%d requests, %d acknowledged, hash %016x", r.Operations, r.Acknowledged, r.Hash)
		if r.Unchecked {
			t.Skip("the other checks passed, but the history was too hard to check for linearizability")
		}
		return
	}
	lines := strings.SplitAfter(timeline.String(), "\n")
	if os.Getenv(seedVariable) == "" || os.Getenv(workerVariable) == "brief" {
		lines = lines[max(0, len(lines)-timelineLines):]
	}
	again := "repeat it, with the whole timeline"
	if !r.Exact {
		again = "run its plan again, with the whole timeline (the order of goroutines will differ, so it may pass)"
	}
	t.Errorf("seed %d violates %s: %s\n%s\n\nthe timeline ends with:\n%s\nto %s:\n%s", seed, r.Property,
		p.Meaning(r.Property), r.Detail, strings.Join(lines, ""), again, repeatCommand(pattern, seed))
}

func repeatCommand(pattern string, seed uint64) string {
	return fmt.Sprintf("%s=%d simrun server test -run %s", seedVariable, seed, cmdline.Quote(pattern))
}

// workerVariable is set in the process that runAlone starts.
const workerVariable = "SEAWORTHY_SERVER_WORKER"

// runAlone runs a seed in a new process, because earlier runs would affect it through caches and pools.
func runAlone(t *testing.T, pattern string, seed uint64) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	detail := "brief"
	if os.Getenv(seedVariable) != "" {
		detail = "full"
	}
	cmd := exec.CommandContext(t.Context(), self, "-test.run", pattern, "-test.v")
	cmd.Env = append(append(os.Environ(), toolchain.RunEnvironment...), fmt.Sprint(seedVariable, "=", seed), workerVariable+"="+detail)
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", testFraming.ReplaceAll(out, nil)); err != nil {
		t.Errorf("seed %d has failed: %v\n%s", seed, err, repeatCommand(pattern, seed))
	} else if bytes.Contains(out, []byte("--- SKIP: "+t.Name()+" ")) {
		t.SkipNow()
	}
}

var testFraming = regexp.MustCompile(`(?m)^(=== .*| *--- (PASS|FAIL|SKIP): .*|PASS|FAIL)\n`)
