package workload

import "github.com/seaworthy-raft/seaworthy/replica"

// Upgrades is implemented by a Workload whose state machine has two builds. Workload.Machine returns the new one, which
// must be a replica.Versioned with the version of the old one or a higher one.
//
// The replicas then start with the old build. While the faults go on, the simulator restarts them one by one with the
// new build, and rolls some back. Once all of them support a higher version, a client submits the upgrade command, and
// there are no more rollbacks. The Model must therefore accept that command, and Digest must be the same in both builds
// until then. simtest.Upgrade needs neither.
type Upgrades interface {
	// OldMachine returns a new, empty state machine of the old build.
	OldMachine() replica.StateMachine
}
