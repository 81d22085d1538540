package replica

// Versioned is a StateMachine whose behaviour depends on a cluster version, so that builds that interpret commands
// differently can share a cluster during a rolling upgrade without diverging.
//
// The version starts at 1 and is part of the replicated state. Once every member has announced support for a higher
// one, the leader in package server proposes an upgrade command. A replica with that command in its log no longer
// talks to builds that lack the version, and such builds refuse its data directory. There is no downgrade.
//
// UpgradeCommand and UpgradeVersion must not use the state: they are called concurrently with other methods.
type Versioned interface {
	StateMachine

	// Versions returns the version in effect and the highest one that this build supports.
	Versions() (current, supported uint32)

	// UpgradeCommand returns a command that raises the version, and does nothing if it is that high already. history
	// is random and not zero; a state machine without a history id adopts it.
	UpgradeCommand(version uint32, history uint64) []byte

	// UpgradeVersion returns the version of a command from UpgradeCommand, and zero for any other command.
	UpgradeVersion(command []byte) uint32

	// History returns the history ID, which distinguishes this cluster from others with the same ClusterID, and the
	// epoch, which is the index passed to the latest Forker.Fork. Each is zero if unknown.
	History() (id, epoch uint64)
}

// Forker is a StateMachine that issues identifiers, such as versions, session ids or fencing tokens.
//
// Restoring a backup or recovering from the loss of quorum can lose entries whose replies clients still hold. Log
// indexes therefore jump past any that the old history can have reached, and Fork lets the state machine do the same
// for what it has issued. It runs once, on one replica; the others receive the result as a snapshot.
type Forker interface {
	StateMachine

	// Fork starts a new history whose last entry has the given index. After a restore, history is the new ID for
	// Versioned.History. After a recovery it is zero, and the ID stays the same.
	Fork(index, history uint64)
}
