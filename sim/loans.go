package sim

import (
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Code that keeps borrowed memory works until the owner reuses that memory, which a real host may do at once. So the
// simulator overwrites what it lends to a replica or a log, and what a replica lends to it, as soon as the loan ends. The
// usual checks then see the damage. Memory that is lent to a user's code is left alone.

// overwriteMessage ends the loan of a received message and of the bytes from which it was decoded. Only the data of its
// entries may be retained.
func overwriteMessage(m *core.Message, encoded []byte) {
	clear(encoded)
	clear(m.AppendEntries.Entries)
	if c := m.InstallSnapshot; c != nil {
		members := &c.Snapshot.Configuration
		clear(members.Voters)
		clear(members.Outgoing)
		clear(members.Learners)
		clear(members.Planned)
		clear(members.Members)
		clear(c.Data)
		*c = core.InstallSnapshot{}
	}
}

// lendChange requests a membership change.
func (h *host) lendChange(tag uint64, change core.Change) {
	change.Operations = slices.Clone(change.Operations)
	h.replica.Change(tag, change)
	clear(change.Operations)
}

// lendQuery returns the query of a read for the replica. forgetRequest ends the loan.
func (w *world) lendQuery(q *request) []byte {
	if w.options.Workload != nil || w.options.Engine != nil || w.options.OnCall != nil {
		return q.bytes
	}
	q.lent = w.memory.keep(q.bytes)
	return q.lent
}

// A borrower is the outermost Host of a replica without a user's layer.
type borrower struct{ replica.Host }

// Send implements replica.Host.
func (b borrower) Send(m *core.Message) {
	b.Host.Send(m)
	if c := m.InstallSnapshot; c != nil {
		clear(c.Data)
	}
}

// Answer implements replica.Host.
func (b borrower) Answer(a *replica.Answer) {
	b.Host.Answer(a)
	clear(a.Reply)
}

// A lender stands between a replica and its log, and gives each copies of what it must not retain. The other side and
// the shadow still need the originals.
type lender struct {
	write    replica.Write
	entries  []core.Entry
	released []core.Snapshot
	bytes    []byte
	opened   []core.Entry
}

// lendOpened replaces the entries that a storage has recovered by a copy, until endOpen.
func (l *lender) lendOpened(state *core.State) {
	l.opened = slices.Clone(state.Entries)
	state.Entries = l.opened
}

// endOpen is called when a replica has been created.
func (l *lender) endOpen() {
	clear(l.opened)
	l.opened = nil
}

// append appends wr to log.
func (l *lender) append(log replica.Storage, wr *replica.Write) error {
	l.entries = append(l.entries[:0], wr.Entries...)
	l.released = append(l.released[:0], wr.Released...)
	l.bytes = append(append(l.bytes[:0], wr.Chunk.Data...), wr.Chunk.Compressed...)

	l.write = *wr
	l.write.Entries = l.entries
	l.write.Released = l.released
	n := len(wr.Chunk.Data)
	l.write.Chunk.Data = l.bytes[:n:n]
	if wr.Chunk.Compressed != nil {
		l.write.Chunk.Compressed = l.bytes[n:]
	}

	err := log.Append(&l.write)
	wr.SnapshotFailed = l.write.SnapshotFailed
	wr.ChunkErr = l.write.ChunkErr

	l.write = replica.Write{}
	clear(l.entries)
	clear(l.released)
	clear(l.bytes)
	return err
}

// writeTo writes b to the snapshot that a log is saving.
func (l *lender) writeTo(snapshot io.Writer, b []byte) (int, error) {
	l.bytes = append(l.bytes[:0], b...)
	n, err := snapshot.Write(l.bytes)
	clear(l.bytes)
	return n, err
}
