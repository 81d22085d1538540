package simtest

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A hostNameResult is the result of the subtest "host-name".
type hostNameResult struct {
	tested bool
	report string // "" after a pass
}

// runHostName runs the subtest "host-name". Its report waits for concludeHostName, so that it does not stop the seeds: it
// rests on a likeness, and a difference that a seed finds is certain.
func (m *machineTest) runHostName(t *testing.T) {
	const logs = 4
	name, _ := os.Hostname() // If that fails, it does for the state machine too.
	host := calls.NewHostName(name, os.DirFS(startDir))
	if host == nil || testing.Short() || slices.Contains(m.accepted, calls.RiskHostName) {
		return
	}

	t.Run(calls.RiskHostName, func(t *testing.T) {
		report := ""
		m.watch(t, "the search for the host's name", func(dog *watchdog.Dog) {
			if m.subject.Command == nil {
				report = host.Check(m.subject, dog, m.simulatedLog(dog, 2))
				return
			}
			for n := uint64(0); n < logs && report == ""; n++ {
				report = host.Search(m.subject, dog, rand.New(rand.NewPCG(15, n)))
			}
		})

		m.hostName.tested = true
		if report != "" {
			m.hostName.report = report + "\nrepeat it:\n  " + testCommand(m.pkg, t.Name())
		}
	})
}

// concludeHostName fails the test with the report of runHostName, whatever else has failed. It returns a line for the log
// of a pass.
func (m *machineTest) concludeHostName(t *testing.T) string {
	if m.hostName.report != "" {
		fail(t, m.hostName.report)
	}
	switch {
	case m.hostName.tested:
		return "no command put the name of this host in a state or a reply"
	case slices.Contains(m.accepted, calls.RiskHostName):
		return "not tested: use of the host's name, because Spec.AcceptRisks accepts the risk"
	}
	return "not tested: use of the host's name, because that is too common a word, or may be a constant of this package, " +
		"or the subtest host-name was left out"
}
