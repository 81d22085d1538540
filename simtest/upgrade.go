package simtest

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// upgradeOperations is the number of commands and queries in the longest runs of Upgrade.
const upgradeOperations = 800

// An UpgradeSpec describes two builds of a state machine to [Upgrade]. Old, New, and Command or NextCommand are required.
//
// Seeds run in parallel, so the functions are called from several goroutines.
type UpgradeSpec struct {
	// Old and New return an empty state machine of each build. The new one must be a [replica.Versioned] that supports
	// the old one's version or a higher one. They may have different types, and different digests. A state machine with a
	// Close method is closed at the end of the run.
	Old, New func() replica.StateMachine
	// Command returns a random command, and must depend only on its arguments. version is the cluster version in
	// effect. Return commands of later versions too, unless your clients never send them early.
	Command func(r *rand.Rand, version uint32) []byte
	// Query, if not nil, returns a random query in the same way.
	Query func(r *rand.Rand, version uint32) []byte
	// NextCommand and NextQuery replace Command and Query, as in [Spec]. m is a state machine of the new build.
	NextCommand, NextQuery func(r *rand.Rand, m replica.StateMachine, past []Exchange) []byte
	// Agree, if not nil, reports whether the builds may give these different replies to a command or a query before the
	// version rises, such as an error in other words.
	Agree func(input, older, newer []byte) bool
	// Describe, if not nil, formats a command or a query for reports. The default quotes the bytes.
	Describe func(input []byte) string
	// Config selects seeds and faults. Its Workload must be nil.
	Config Config
}

// upgradeCounts says how much the seeds of a test have compared.
type upgradeCounts struct {
	replies, digests atomic.Int64
	transferred      atomic.Int64   // snapshots of the old build that the new one has restored
	changed          [2]atomic.Bool // by build: a command of a client has changed its digest
	varied           atomic.Bool    // two commands, or two queries, have had different replies
}

func (c *upgradeCounts) evidence() evidence {
	e := evidence{verified: fmt.Sprintf("compared %d replies between the builds, and %d digests with a reference; "+
		"the new build restored %d snapshots of the old one", c.replies.Load(), c.digests.Load(), c.transferred.Load())}
	for b := range c.changed {
		if !c.changed[b].Load() {
			e.verified += fmt.Sprintf("\nnot compared: the states of %v, because no command has changed its Digest", build(b))
		}
	}
	if !c.changed[newBuild].Load() && !c.varied.Load() {
		e.vacuous = "no command changed the new build's Digest, and the replies never varied, so no states were compared. " +
			"Check that the commands are valid, and that Digest or a query shows the state"
	}
	return e
}

// Upgrade tests a rolling upgrade of a state machine. In each seed the cluster starts with the old build. Under faults,
// its replicas are restarted with the new build, some are rolled back, and the cluster version rises once all have the
// new one. It checks these properties, and reports failures as [Seeds] does:
//
//   - Builds Agree: until the version rises, both builds give the same reply to each command and query.
//   - Readable Snapshots: each build restores the snapshots that it is given by the other. In every seed, the new build
//     gets some of the old one.
//   - Same As Reference: a replica's replies and digest equal those of a copy of its build that has only applied the
//     log, whichever builds its state has passed through.
//
// With a constant Digest only replies are compared, and the test logs that. It fails if the replies never vary either.
func Upgrade(t *testing.T, spec UpgradeSpec) {
	t.Helper()
	if spec.Old == nil || spec.New == nil || (spec.Command == nil && spec.NextCommand == nil) || spec.Config.Workload != nil {
		t.Fatal("simtest: the UpgradeSpec needs Old, New and Command, and its Config must not set Workload")
	}
	c := spec.Config
	var counts upgradeCounts
	c.Workload = func() sim.Workload { return newUpgradeWorkload(&spec, &counts) }
	runSeeds(t, c, func(seed uint64) *sim.Scenario { return shortScenario(&spec.Config, upgradeOperations, seed) }, counts.evidence)
}
