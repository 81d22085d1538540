package workload

import "github.com/seaworthy-raft/seaworthy/replica"

// Disks is implemented by a Workload whose state machine is a replica.Persistent, to test how it recovers from its own
// files. The simulator then takes every replica's state machine from a Disk instead of from Workload.Machine.
//
// Without Disks, the simulator models the disk: after a crash, it rebuilds the state of the last Sync from a snapshot.
type Disks interface {
	// NewDisk returns an empty disk for one replica.
	NewDisk() Disk
}

// A Disk holds the files of a replica's state machine, and outlives its processes. A vfs.Mem can simulate the files.
type Disk interface {
	// Start opens the state machine as a new process would. The previous one has crashed, and is not used again.
	Start() (replica.Persistent, error)
	// PowerLoss discards some of the unsynced data, or none. It must make every random decision with choose(n), which
	// returns a value from 0 to n-1. The next call is Start.
	PowerLoss(choose func(n int) int)
}
