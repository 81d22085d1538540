package sim

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// An encoding that drops a field, or a decoder that keeps one from the previous message, may do no visible harm for a
// long time. So each packet remembers the message that it was made from, and the receiver compares the two.

// A sentMessage is a copy of a message, in buffers that are reused.
type sentMessage struct {
	core.Message
	chunk core.InstallSnapshot
}

// keep records that the packet was made from m.
func (p *packet) keep(m *core.Message) {
	if p.sent == nil {
		p.sent = new(sentMessage)
	}
	s := p.sent
	entries := append(s.AppendEntries.Entries[:0], m.AppendEntries.Entries...) // their data never changes
	s.Message = *m
	s.AppendEntries.Entries = entries
	if c := m.InstallSnapshot; c != nil {
		data, compressed := append(s.chunk.Data[:0], c.Data...), append(s.chunk.Compressed[:0], c.Compressed...)
		s.chunk, s.InstallSnapshot = *c, &s.chunk
		s.chunk.Data, s.chunk.Compressed = data, compressed
	}
}

// equals compares every field of two messages, without the help of packages core and wire.
func (s *sentMessage) equals(m *core.Message) bool {
	a, b := &s.AppendEntries, &m.AppendEntries
	return s.Kind == m.Kind && s.Cluster == m.Cluster && s.From == m.From && s.To == m.To && s.Boot == m.Boot &&
		s.Term == m.Term && s.RequestVote == m.RequestVote && s.RequestVoteResponse == m.RequestVoteResponse &&
		s.AppendEntriesResponse == m.AppendEntriesResponse && s.InstallSnapshotResponse == m.InstallSnapshotResponse &&
		s.ReadIndex == m.ReadIndex && s.ReadIndexResponse == m.ReadIndexResponse && s.TimeoutNow == m.TimeoutNow &&
		a.Prev == b.Prev && a.PrevDigest == b.PrevDigest && a.Commit == b.Commit && a.Round == b.Round &&
		a.Sent == b.Sent && a.Lost == b.Lost && a.Found == b.Found &&
		slices.EqualFunc(a.Entries, b.Entries, sameEntry) && sameChunk(s.InstallSnapshot, m.InstallSnapshot)
}

func sameEntry(a, b core.Entry) bool {
	return a.EntryID == b.EntryID && a.Kind == b.Kind && a.Time == b.Time && a.Digest == b.Digest &&
		bytes.Equal(a.Data, b.Data)
}

func sameChunk(a, b *core.InstallSnapshot) bool {
	if a == nil || b == nil {
		return a == b
	}
	s, t := &a.Snapshot, &b.Snapshot
	c, d := &s.Configuration, &t.Configuration
	return a.Offset == b.Offset && a.Length == b.Length && a.Round == b.Round && a.Sent == b.Sent &&
		bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Compressed, b.Compressed) &&
		s.EntryID == t.EntryID && s.Digest == t.Digest && s.Time == t.Time &&
		s.Size == t.Size && s.Checksum == t.Checksum && c.EntryID == d.EntryID && c.Highest == d.Highest &&
		slices.Equal(c.Voters, d.Voters) && slices.Equal(c.Outgoing, d.Outgoing) &&
		slices.Equal(c.Learners, d.Learners) && slices.Equal(c.Planned, d.Planned) && slices.Equal(c.Members, d.Members)
}

// fieldsText formats the fields of a message that are set. Message.String omits some.
func fieldsText(m *core.Message) (text string) {
	for field, value := range reflect.ValueOf(m).Elem().Fields() {
		if !value.IsZero() {
			text += fmt.Sprintf(" %s:%.400s", field.Name, fmt.Sprintf("%+v", reflect.Indirect(value)))
		}
	}
	return "{" + text + " }"
}
