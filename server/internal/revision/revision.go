// Package revision gates the formats of a library that builds state machines for its users, such as package service.
//
// The cluster version of such a state machine belongs to the user, so the library has a number of its own. It starts at
// 0, and rises by the same three rules as the cluster version; see version.go in package server.
package revision

import (
	"fmt"
	"sync/atomic"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Machine is a state machine that has a revision. Only Revisions may use the state.
type Machine interface {
	// Revisions returns the revision in effect and the highest one that this build supports.
	Revisions() (current, supported uint32)
	// RevisionCommand returns a command that puts a revision into effect.
	RevisionCommand(revision uint32) []byte
	// RevisionOf returns the revision of a command from RevisionCommand, and zero for any other command.
	RevisionOf(command []byte) uint32
}

// Gate knows which revision a replica supports, and which one it requires of other builds. It is safe for concurrent use.
type Gate struct {
	Machine   Machine // nil: the revision is always 0
	Supported uint32
	required  atomic.Uint32
}

// Init prepares the gate for m, which may be nil.
func (g *Gate) Init(m Machine) {
	g.Machine = m
	if m != nil {
		_, g.Supported = m.Revisions()
	}
}

// Required returns the revision that peers must support, and builds that open the data directory.
func (g *Gate) Required() uint32 { return g.required.Load() }

// Require raises Required.
func (g *Gate) Require(revision uint32) {
	for old := g.Required(); old < revision && !g.required.CompareAndSwap(old, revision); {
		old = g.Required()
	}
}

// NoteEntries requires the revisions of entries that are being appended to the log.
func (g *Gate) NoteEntries(entries []core.Entry) {
	for i := 0; i < len(entries) && g.Required() < g.Supported; i++ {
		if e := &entries[i]; e.Kind == core.EntryCommand {
			if revision := g.Machine.RevisionOf(e.Data); revision <= g.Supported {
				g.Require(revision)
			}
		}
	}
}

// NoteState requires and returns the revision in effect. Only the state machine's owner may call it.
func (g *Gate) NoteState() (current uint32) {
	if g.Machine != nil {
		current, _ = g.Machine.Revisions()
		g.Require(current)
	}
	return current
}

// Offer is what a replica tells its peers in a handshake.
type Offer struct {
	Supported uint32 `json:"supported"`
	Required  uint32 `json:"required"`
}

// Offer returns this replica's offer.
func (g *Gate) Offer() Offer { return Offer{g.Supported, g.Required()} }

// Conflict returns why the replicas with these offers cannot work together, or "".
func (ours Offer) Conflict(theirs Offer) string {
	const format = "the cluster needs revision %d of the seaworthy library, and %s build has only %d; rebuild it with a newer one"
	switch {
	case theirs.Supported < ours.Required:
		return fmt.Sprintf(format, ours.Required, "its", theirs.Supported)
	case ours.Supported < theirs.Required:
		return fmt.Sprintf(format, theirs.Required, "this", ours.Supported)
	}
	return ""
}
