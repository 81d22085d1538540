package core

import (
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/core/ids"
	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// Aliases for the types of package ids, so that users need to import only core.
type (
	// Term is an election term. Terms start at 1, and each has at most one leader.
	Term = ids.Term
	// Index is a position in the log. The first entry has index 1.
	Index = ids.Index
	// ReplicaID identifies a replica. It is never zero and never reused.
	ReplicaID = ids.ReplicaID
	// ClusterID identifies a cluster, so that messages from other clusters are rejected. It is never zero.
	ClusterID = ids.ClusterID
	// Boot counts how often a replica has been started. The first boot is 1.
	Boot = ids.Boot
	// EntryID is a term and an index. It identifies one entry in the whole history of a cluster.
	EntryID = ids.EntryID
	// ReadID identifies a follower's ReadIndex request.
	ReadID = ids.ReadID
)

// Aliases for the types of package confchange.
type (
	Configuration = confchange.Configuration
	Member        = confchange.Member
	Operation     = confchange.Operation
)

// Aliases for the leader's view of a follower, which Raft.Peers reports.
type (
	// Progress is what a leader knows of one replica: how far its log matches, what is in flight, and how it responds.
	Progress = progress.Progress
	// ProgressState is how a leader sends entries to a follower.
	ProgressState = progress.State
	// SnapshotStream tracks a snapshot that a leader sends to a follower in chunks.
	SnapshotStream = progress.Stream
)

const (
	// ProgressProbe means that the leader is looking for the last entry in which both logs match.
	ProgressProbe = progress.Probe
	// ProgressReplicate means that the leader sends entries without waiting for each response.
	ProgressReplicate = progress.Replicate
	// ProgressSnapshot means that the follower needs entries that are compacted, and gets a snapshot.
	ProgressSnapshot = progress.Snapshot
)

// EntryKind is the type of a log entry.
type EntryKind uint8

const (
	// EntryCommand holds a command for the state machine. The core does not interpret its data.
	EntryCommand EntryKind = iota + 1
	// EntryNoop is the first entry of a leader's term (dissertation §6.4). A leader also appends one after an
	// InputResync or an InputRecordTime, and to compare its disk with the others. It has no data.
	EntryNoop
	// EntryConfiguration changes the membership (dissertation §4). Its data is an encoded Configuration with the same
	// EntryID as the entry.
	EntryConfiguration
)

// Entry is a log entry. The core never copies or modifies Data, and the caller must not modify it once it has been
// proposed.
type Entry struct {
	EntryID
	Kind EntryKind
	// Time is the entry's timestamp ("log time"), in ticks. The leader takes it from its clock, and it never decreases
	// along the log. It is the only clock that a state machine may use (dissertation §6.3).
	Time uint64
	Data []byte
	// Digest is a hash chain over this entry and all earlier ones: two logs with the same digest at an index are
	// identical up to that index. The leader computes it when it appends the entry.
	Digest uint64
}

// entryOverheadBytes is added to the length of an entry's data in every byte limit.
const entryOverheadBytes = 80

// Bytes returns the size that counts towards byte limits: the length of Data plus a fixed overhead.
func (e *Entry) Bytes() uint64 { return uint64(len(e.Data)) + entryOverheadBytes }

// Chain computes the digest of e, given the digest prev of the preceding entry.
func (e *Entry) Chain(prev uint64) uint64 {
	h := digest.Word(prev, uint64(e.Term))
	h = digest.Word(h, uint64(e.Index))
	h = digest.Word(h, uint64(e.Kind)|e.Time<<8)
	return digest.Bytes(h, e.Data)
}

// HardState is the state that a replica must recover after a crash, in addition to its log and snapshot (dissertation
// figure 3.1). Term and Vote are durable before any message mentions them.
//
// Commit is written along with other changes and never causes an fsync of its own. The stored Commit covers only
// entries that were already durable on this replica, so a commit index beyond the end of the log proves that the disk
// has lost data.
type HardState struct {
	Term   Term
	Vote   ReplicaID // zero: no vote in this term
	Commit Index
	// Missing is the last entry that this replica acknowledged and then lost to disk corruption, or zero if nothing is
	// missing. Storage sets it at startup if durable entries are unreadable, and returns the log up to the corruption,
	// with the commit index as of that point. The core clears it once the entries have been replicated again. A term of
	// TermUnknown means that even the IDs of the missing entries are lost. docs/internals/design.md explains why this
	// is safe.
	Missing EntryID
}

// Snapshot is the metadata of a state machine snapshot. The core never sees the snapshot's data, which stays in
// storage. For a local snapshot, Raft.SnapshotAt fills in every field except Size and Checksum.
type Snapshot struct {
	EntryID        // the last included entry
	Digest  uint64 // chain digest of that entry
	Time    uint64 // log time of that entry, in ticks
	Size    uint64 // size of the data, in bytes
	// Checksum is a checksum of the data. It detects corruption and keeps the chunks of different snapshots apart. The
	// core only compares it, so any function of the data will do, even one that can return zero, as long as all
	// replicas of a cluster use the same function.
	Checksum      uint64
	Configuration Configuration
}

// IsZero reports whether s describes no snapshot.
func (s *Snapshot) IsZero() bool { return s.Index == 0 }

// IsMarker reports whether s only marks the position up to which a state machine has made its own state durable. A
// marker lets the core compact the log. The host must not send its chunks; it takes a snapshot with data instead.
func (s *Snapshot) IsMarker() bool { return s.Size == markerSize && s.Checksum == markerChecksum }

// The size and checksum of the fixed text that package replica stores for a marker.
const (
	markerSize     = 70
	markerChecksum = 0x0becd1ff61ce6371
)

// equal reports whether s and o agree in every field.
func (s *Snapshot) equal(o *Snapshot) bool {
	return s.Same(o) && s.Digest == o.Digest && s.Time == o.Time && s.Configuration.Equal(&o.Configuration)
}

// clone returns a copy that shares no slices with s.
func (s *Snapshot) clone() Snapshot {
	c := *s
	c.Configuration = s.Configuration.Clone()
	return c
}

// Same reports whether s and o describe the same data: they have equal EntryID, Size and Checksum.
func (s *Snapshot) Same(o *Snapshot) bool {
	return s.EntryID == o.EntryID && s.Size == o.Size && s.Checksum == o.Checksum
}
