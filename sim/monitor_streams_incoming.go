package sim

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// incoming is what a monitor knows, from a replica's writes, of the snapshot that it is receiving.
type incoming struct {
	snapshot core.Snapshot // zero: none
	term     core.Term     // in which its first chunk arrived
	received uint64
	last     uint64 // the write with its last chunk, or zero
	failed   bool   // the disk has rejected it

	chunks uint64         // counts the chunks written
	owed   []owedResponse // in order
}

// An owedResponse must be sent by the time the replica's writes are durable. Match is a lower bound, and if it is not
// zero, Received does not matter.
type owedResponse struct {
	to   core.ReplicaID
	term core.Term
	core.InstallSnapshotResponse
}

// noteWrite records a write with a chunk by the replica, which is in the given term.
func (in *incoming) noteWrite(wr *replica.Write, term core.Term) {
	c := &wr.Chunk
	if c.Offset == 0 {
		in.snapshot, in.term, in.failed = c.Snapshot, term, false
	}
	in.chunks, in.received = in.chunks+1, c.Offset+uint64(len(c.Data))
	if c.Last {
		in.last = wr.Seq
	}
}

// noteResponse records that the replica has sent the InstallSnapshotResponse m.
func (in *incoming) noteResponse(m *core.Message) {
	a := &m.InstallSnapshotResponse
	i := slices.IndexFunc(in.owed, func(o owedResponse) bool {
		return o.to == m.To && o.term == m.Term && o.Snapshot == a.Snapshot && o.Checksum == a.Checksum &&
			o.Round == a.Round && o.Sent == a.Sent && a.Match >= o.Match && (o.Match > 0 || a.Received == o.Received)
	})
	if i >= 0 {
		in.owed = slices.Delete(in.owed, i, i+1)
	}
}

// passChunk passes a chunk from the current leader to the replica, which is in the state before. The replica must
// write the chunk exactly if it continues the snapshot that it is receiving, or begins one that replaces it: a later
// one, or any other from a later leader. Either way it must tell the leader how much it has.
func (mon *replicaMonitor) passChunk(m *core.Message, before *core.SoftState) {
	in, c := &mon.incoming, m.InstallSnapshot
	s := &c.Snapshot
	o := owedResponse{m.From, m.Term, core.InstallSnapshotResponse{Snapshot: s.EntryID, Checksum: s.Checksum,
		Round: c.Round, Sent: c.Sent}}
	wanted := false
	switch {
	case s.Index <= before.Commit:
		o.Match = s.Index
	case s.EntryID == in.snapshot.EntryID && s.Checksum == in.snapshot.Checksum:
		wanted, o.Received = in.last == 0 && c.Offset == in.received && len(c.Data) > 0, in.received
	default:
		wanted = in.last == 0 && c.Offset == 0 && (s.Index > in.snapshot.Index || m.Term > in.term)
	}
	if wanted {
		o.Received = c.Offset + uint64(len(c.Data))
	}
	in.owed = append(in.owed, o)
	had, held, chunks := in.snapshot.EntryID, in.received, in.chunks
	mon.react(m)
	switch wrote := in.chunks != chunks; {
	case mon.replica.Halted() != nil:
	case mon.replica.Leader() != m.From:
		mon.fail(propertySnapshotProgress, "it has got %v from the leader, replica %d, and does not follow it", m, m.From)
	case wrote != wanted:
		mon.fail(propertySnapshotProgress,
			"it has committed up to %d and holds %d bytes of a snapshot up to %v; it writes %v: %t, want %t",
			before.Commit, held, had, m, wrote, wanted)
	}
}

// passInstalled reports the writes up to seq as durable, which include the last chunk of a snapshot. The snapshot must
// take effect without costing the entries that follow it, and the leader must be told.
func (mon *replicaMonitor) passInstalled(seq uint64) {
	in, raft := &mon.incoming, mon.replica.Core()
	s, failed, before := in.snapshot, in.failed, raft.Status()
	in.snapshot, in.received, in.last = core.Snapshot{}, 0, 0
	o := owedResponse{before.Leader, before.Term, core.InstallSnapshotResponse{Snapshot: s.EntryID, Checksum: s.Checksum}}
	if !failed {
		o.Match = s.Index
	}
	if before.Leader != 0 && before.Commit < s.Index {
		in.owed = append(in.owed, o)
	}
	term, _, held := raft.Position(s.Index)
	mon.replica.Completed(seq, nil)
	switch st := raft.Status(); {
	case failed || mon.replica.Halted() != nil:
	case st.Commit < s.Index || st.Snapshot.Index < s.Index:
		mon.fail(propertySnapshotProgress,
			"the snapshot up to %v is durable, but its latest one is %v, and it has committed up to %d",
			s.EntryID, st.Snapshot, st.Commit)
	case !held && st.Missing != (core.EntryID{}) && s.Index > before.Commit && spec.UpToDate(s.EntryID, st.Missing):
		mon.fail(propertySnapshotProgress, "the snapshot up to %v is durable, but it still misses the entries up to %v",
			s.EntryID, st.Missing)
	case held && term == s.Term && st.Last.Index < before.Last.Index:
		mon.fail(propertySnapshotProgress,
			"its log had the last entry of the snapshot up to %v, but it has dropped the entries after that, up to %v",
			s.EntryID, before.Last)
	}
}

// checkChunksAnswered is called at the end of each turn.
func (mon *replicaMonitor) checkChunksAnswered() {
	in := &mon.incoming
	if len(in.owed) == 0 || !mon.diskIdle() {
		return
	}
	if mon.mayHaveDroppedResponses() {
		mon.w.excuse(exempt.ManyHeldResponses) // the replica may have dropped the response
	} else {
		o := &in.owed[0]
		mon.fail(propertySnapshotProgress,
			"all its writes are durable, but it has not sent replica %d, the leader of term %d, the response %+v",
			o.to, o.term, o.InstallSnapshotResponse)
	}
	in.owed = in.owed[:0]
}
