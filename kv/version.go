package kv

import (
	"bytes"
	"encoding/binary"

	"github.com/seaworthy-raft/seaworthy/internal/session"
)

// Cluster versions. A machine starts at version 1 and changes version only by applying an upgrade command, so all
// replicas switch behaviour at the same entry.
const (
	versionFirst = 1
	// versionChecked adds Command.Fingerprint, Command.Revision, ConditionAbsentSince and the history id.
	versionChecked = 2
	// versionBounded adds Command.Quota, Command.Clock and absolute deadlines. It bounds the work of deleting a range
	// and of removing expired keys.
	versionBounded = 3
	// versionWide adds Command.Wide, Command.Count and Command.Claim.
	versionWide   = 4
	versionLatest = versionWide
)

// An upgrade command is upgradeMagic, u32(version) and u64(history), little-endian. DecodeCommand rejects it, so a
// server that decodes what clients send never lets them propose one.
const (
	upgradeMagic = "\xffupgrade"
	upgradeBytes = len(upgradeMagic) + 4 + 8
)

// Versions returns the cluster version in effect and the highest one that this build supports. Together with
// UpgradeCommand, UpgradeVersion and History it implements replica.Versioned.
func (m *Machine) Versions() (current, supported uint32) { return m.version, versionLatest }

// UpgradeCommand returns the command that raises the cluster version. The first upgrade also sets the history id.
func (*Machine) UpgradeCommand(version uint32, history uint64) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint32([]byte(upgradeMagic), version), history)
}

// UpgradeVersion returns the version to which command upgrades, or zero if it is not an upgrade command.
func (*Machine) UpgradeVersion(command []byte) uint32 {
	if len(command) != upgradeBytes || !bytes.HasPrefix(command, []byte(upgradeMagic)) {
		return 0
	}
	return binary.LittleEndian.Uint32(command[len(upgradeMagic):])
}

// History returns the random id of the cluster's history, and the index of its latest Fork. Both are zero at
// version 1, whose snapshots cannot hold them.
func (m *Machine) History() (id, epoch uint64) { return m.history, m.epoch }

// maybeUpgrade applies command if it is an upgrade to a supported version, and reports whether it was.
func (m *Machine) maybeUpgrade(command []byte) bool {
	version := m.UpgradeVersion(command)
	if version == 0 || version > versionLatest {
		return false
	}
	if m.version == versionFirst && version > versionFirst {
		m.history = binary.LittleEndian.Uint64(command[upgradeBytes-8:])
		m.removals.reset(m.revision) // until now it depended on when this replica last restored a snapshot
	}
	m.version = max(m.version, version)
	m.reply.Status = StatusOK
	return true
}

// Fork implements replica.Forker. It starts a new history at index, after a restore or a recovery. The revision jumps
// to index, so no version is issued twice, and all sessions are closed. Keys keep their values, versions and deadlines.
// A non-zero history replaces the history ID.
func (m *Machine) Fork(index, history uint64) {
	m.index, m.revision = index, max(m.revision, index)
	m.table = session.NewTable()
	m.removals.reset(m.revision)
	if m.version >= versionChecked {
		m.epoch = index
		if history != 0 {
			m.history = history
		}
	}
	if m.observer != nil {
		m.observer.Restored(index)
	}
}
