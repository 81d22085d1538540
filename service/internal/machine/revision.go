package machine

import "math/rand/v2"

// The cluster version belongs to the service's author, so this package gates its own formats with a revision. Package
// server raises it once every member supports it. At revision 0, a replica proposes and saves only what commit 3456f39
// understands. Revision 1 adds stamps, typed errors and snapshot format 3. From revision 2 on, the reply to a command
// may have corrections, which v0.3.0 would pass on to its clients as part of the result, and a call may have
// AcceptedBy. Revision 3 adds the users of sessions and Rejection.Wraps, and snapshots keep the fields of a struct that
// has only MarshalJSON. From revision 4 on, they also keep the strings and bytes of a value that its methods do not give back.
// Revision 5 puts the initial state into the log, and adds the flag for fixed offsets; see initial.go and offsets.go.
const (
	revisionCorrections   = 2
	RevisionAcceptedBy    = 2
	RevisionUsers         = 3
	revisionWraps         = 3
	revisionByFields      = 3
	revisionCorrectsState = 4
	RevisionInitial       = 5
	revisionFixedZones    = 5
	revisionLatest        = 5
)

// Revised reports whether revision 1 or a later one is in effect.
func (m *Machine) Revised() bool { return m.revision > 0 }

// StartRevised puts the latest revision into effect on a new machine, for a simulator that proposes no revision. A
// snapshot that fails is then an error of the machine, which the simulator reports.
func (m *Machine) StartRevised() {
	m.revision, m.least = revisionLatest, revisionLatest
}

// Revisions implements the server's revision.Machine.
func (m *Machine) Revisions() (current, supported uint32) {
	m.maybeOfferInitial()
	return m.revision, revisionLatest
}

// RevisionCommand implements the server's revision.Machine. Its stamp also dates the commands that were proposed before
// it, but follow it in the log.
func (m *Machine) RevisionCommand(revision uint32) []byte {
	command := []byte{kindRevise, byte(revision)}
	if initial := m.offer.Load(); initial != nil && revision >= RevisionInitial {
		command = append(command, *initial...)
	}
	return Stamp(command)
}

// RevisionOf implements the server's revision.Machine.
func (*Machine) RevisionOf(command []byte) uint32 {
	_, rest := cutStamp(command)
	if (len(rest) != 2 || rest[0] != kindRevise) && initialIn(command) == nil {
		return 0
	}
	return uint32(rest[1])
}

// applyRevision applies command if it names a supported revision, and reports whether it did.
func (m *Machine) applyRevision(command []byte) bool {
	revision := m.RevisionOf(command)
	if revision == 0 || revision > revisionLatest {
		return false
	}
	m.revision = max(m.revision, revision)
	return true
}

// NewHistory returns a history ID for Register. It is even, as are those that package server draws. Commit 3456f39 drew
// odd ones.
func NewHistory() uint64 { return rand.Uint64()&^1 | 2 }

// Lacks reports whether a command begins a version or a revision that this build does not support.
func (d *Definition) Lacks(command []byte) bool {
	var m Machine
	return m.UpgradeVersion(command) > d.Version || m.RevisionOf(command) > revisionLatest
}
