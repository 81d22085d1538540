package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A host owns a write until it completes it, and a real one appends it some time after Submit. The simulator appends at
// once, and so would not notice a write that points into a message, or into memory that the core reuses.

// An ownedWrite is a write that has not been completed, with the digest that it had when it was submitted.
type ownedWrite struct {
	write  *replica.Write
	digest uint64
}

// borrowedDigest covers the parts of a write that are in slices. The data of entries never changes.
func borrowedDigest(wr *replica.Write) uint64 {
	sum := digest.Bytes(digest.Bytes(0, wr.Chunk.Data), wr.Chunk.Compressed)
	for i := range wr.Entries {
		sum = digest.Word(sum, wr.Entries[i].Digest)
	}
	for i := range wr.Released {
		sum = digest.Word(sum, uint64(wr.Released[i].Index))
	}
	return sum
}

// checkWritesUnchanged is called just before the writes up to seq are completed.
func (mon *replicaMonitor) checkWritesUnchanged(seq uint64) {
	n := 0
	for ; n < len(mon.owned) && mon.owned[n].write.Seq <= seq; n++ {
		if o := mon.owned[n]; borrowedDigest(o.write) != o.digest {
			mon.fail(propertyWriteOrder, "write %d has changed while its host owned it", o.write.Seq)
		}
	}
	mon.owned = append(mon.owned[:0], mon.owned[n:]...)
}

// chunkRead checks that s has not been released. Storage may delete a snapshot as soon as it has the write that
// releases it.
func (mon *replicaMonitor) chunkRead(s *core.Snapshot) {
	for _, o := range mon.owned {
		for i := range o.write.Released {
			if r := &o.write.Released[i]; r.EntryID == s.EntryID && r.Size == s.Size && r.Checksum == s.Checksum {
				mon.fail(check.PropertyReleased, "it sends the snapshot up to %v, which write %d has released", s.EntryID, o.write.Seq)
			}
		}
	}
}
