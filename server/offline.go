package server

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// Rescue recovers from permanent loss of quorum, like RecoverCluster in hashicorp/raft. From the next [Start] of the
// replica in dir, the given voters are the only members. They must include that replica; an empty list means that
// replica alone. Rescue returns the replica's ID.
//
// Entries that this replica lacks are lost, even if they were acknowledged. Stop all survivors, call Rescue only for
// the one with the most up-to-date log, and never start a lost replica again. The log continues at a much higher index,
// so that no index that clients may have seen is reused; see [replica.Forker]. The log does not change until the next
// Start, so a second call can correct a wrong list.
//
// Rescue fails while the replica runs. It refuses a replica whose state has diverged, with [ErrDirectory]: choose another
// survivor, even if its log is older. A survivor whose log is newer discards the difference, and logs a warning.
func Rescue(dir string, voters []core.ReplicaID) (core.ReplicaID, error) {
	return Offline{Dir: dir}.Rescue(voters)
}

// Detach makes the stopped replica in dir independent of the files of its persistent state machine, by writing the state
// into the log as a snapshot. Afterwards the replica can start with an empty state machine, persistent or not, or with a
// build that predates [replica.Persistent]. machine must be open on its files, and may be closed and removed once Detach
// has succeeded. Detach fails while the replica runs, and does not support Config.Storage.
func Detach(dir string, machine replica.Persistent) error { return Offline{Dir: dir}.Detach(machine) }

// Refetch prepares the stopped replica in dir to start with an empty state machine, after the files of its persistent one
// have been lost. If the log depends on those files, Refetch discards it. The replica keeps its ID and its votes, and gets
// the state from the leader, as after any corruption of its log. Refetch refuses to do that to a cluster's only voter. It
// fails while the replica runs, and does not support Config.Storage.
//
// Make sure that the other replicas have their state: if a majority refetches, the cluster needs [Rescue] or [Restore].
func Refetch(dir string) error { return Offline{Dir: dir}.Refetch() }

// NeedsState reports whether the log of the stopped replica in dir depends on the files of its persistent state machine.
// If it does not, the replica can rebuild them. NeedsState reports false for a directory that holds no replica. It fails
// while the replica runs, and does not support Config.Storage.
func NeedsState(dir string) (bool, error) { return Offline{Dir: dir}.NeedsState() }

// Offline names the directories of a stopped replica. Use it for a replica with a Config.SnapshotDir whose directories
// have been copied or moved since its last start. The functions that take only a data directory refuse that with
// [ErrDirectory], because the snapshot directory that a copy records is the original's.
type Offline struct {
	// Dir is the data directory.
	Dir string
	// SnapshotDir is where its snapshots are now. The default is the directory that Dir records. It is ignored if Dir
	// records none.
	SnapshotDir string
}

// Rescue is like the function [Rescue].
func (o Offline) Rescue(voters []core.ReplicaID) (core.ReplicaID, error) {
	return datadir.Rescue(datadir.Paths(o), voters)
}

// Detach is like the function [Detach].
func (o Offline) Detach(machine replica.Persistent) error {
	return datadir.Detach(datadir.Paths(o), machine)
}

// Refetch is like the function [Refetch].
func (o Offline) Refetch() error { return datadir.Refetch(datadir.Paths(o)) }

// NeedsState is like the function [NeedsState].
func (o Offline) NeedsState() (bool, error) { return datadir.NeedsState(datadir.Paths(o)) }
