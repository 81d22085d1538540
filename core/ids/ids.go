// Package ids defines the identifiers used in a cluster: terms, indexes, and the IDs of entries, replicas and reads.
// Each has its own type, so that a term cannot be passed as an index.
package ids

import "fmt"

// Term is a period with at most one leader (dissertation §3.3). Terms start at 1; zero
// means none.
type Term uint64

// Index is a position in the log. The first entry has index 1; zero is the
// position before it.
type Index uint64

// ReplicaID identifies a replica permanently. It is never zero, and must not be reused after the replica has been
// removed or has lost its disk.
type ReplicaID uint64

// ClusterID identifies a cluster. Replicas reject messages from other clusters. Choose a non-zero value that differs
// from that of every cluster whose messages could reach these replicas.
type ClusterID uint64

// Boot counts how often a replica has been started; the first boot is 1. Storage increments and syncs it before the
// replica sends its first message, so two incarnations of a replica never share a number.
type Boot uint64

// EntryID identifies an entry in the whole history of a cluster. It is unique because a term has at most one leader,
// and a leader only appends (dissertation §3.5). It prints as index@term.
type EntryID struct {
	Term  Term
	Index Index
}

// UpToDate reports whether a candidate whose log ends at id may get the vote of a replica
// whose log ends at other: the later term wins, then the longer log (dissertation §3.6.1).
func (id EntryID) UpToDate(other EntryID) bool {
	if id.Term != other.Term {
		return id.Term > other.Term
	}
	return id.Index >= other.Index
}

func (id EntryID) String() string { return fmt.Sprintf("%d@%d", id.Index, id.Term) }

// ReadID identifies a ReadIndex request. The counter restarts with each boot, so the ID includes the boot number: a
// response to an earlier incarnation cannot be mistaken for a response to this one.
type ReadID struct {
	Replica ReplicaID
	Boot    Boot
	Counter uint64
}

// After reports whether id is a later request than other, by the same replica.
func (id ReadID) After(other ReadID) bool {
	if id.Boot != other.Boot {
		return id.Boot > other.Boot
	}
	return id.Counter > other.Counter
}
