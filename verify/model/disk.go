package model

import (
	"bytes"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// The values in this file are copied with their node. Their slices are therefore never modified in place.

// Position identifies a log up to and including one entry.
type Position struct {
	core.EntryID
	Digest uint64
}

func positionOf(e *core.Entry) Position { return Position{e.EntryID, e.Digest} }

// Log is a log as the host has it, built only from the writes that the core requests.
type Log struct {
	Base    Position // the last entry that was compacted
	Entries []core.Entry

	baseTime          uint64
	baseConfiguration core.Configuration
}

// Last returns the last entry, or the base if there is none.
func (l *Log) Last() Position {
	if n := len(l.Entries); n > 0 {
		return positionOf(&l.Entries[n-1])
	}
	return l.Base
}

// at returns the position at i, which is known from the base to the end.
func (l *Log) at(i core.Index) (Position, bool) {
	switch {
	case i < l.Base.Index || i > l.Base.Index+core.Index(len(l.Entries)):
		return Position{}, false
	case i == l.Base.Index:
		return l.Base, true
	}
	return positionOf(&l.Entries[i-l.Base.Index-1]), true
}

// has reports whether the log has an entry with this index and term, or begins right after it.
func (l *Log) has(id core.EntryID) bool {
	p, ok := l.at(id.Index)
	return ok && p.EntryID == id
}

// covers reports whether the log has p, or has compacted its index. Only committed entries are compacted, and State
// Machine Safety has checked those.
func (l *Log) covers(p Position) bool {
	own, _ := l.at(p.Index)
	return own == p || p.Index < l.Base.Index
}

// configurationAt returns the latest configuration at or before i.
func (l *Log) configurationAt(i core.Index) core.Configuration {
	for _, e := range slices.Backward(l.Entries) {
		if e.Index <= i && e.Kind == core.EntryConfiguration {
			c, err := confchange.Decode(e.Data)
			if err != nil {
				violate(hostContract, "entry %v holds no configuration: %v", e.EntryID, err)
			}
			return c
		}
	}
	return l.baseConfiguration
}

func (l *Log) reset(s *core.Snapshot) {
	*l = Log{Base: Position{s.EntryID, s.Digest}, baseTime: s.Time, baseConfiguration: s.Configuration}
}

// write makes the changes that w asks for. A write that no storage could perform is a violation.
func (l *Log) write(w *Write) {
	if w.reset != nil {
		l.reset(w.reset)
	}
	if w.Truncate != 0 {
		if w.Truncate <= l.Base.Index || w.Truncate > l.Last().Index {
			violate(hostContract, "a log from %v to %v is to be truncated at %d", l.Base.EntryID, l.Last().EntryID, w.Truncate)
		}
		l.Entries = l.Entries[:w.Truncate-l.Base.Index-1]
	}
	last := l.Last()
	for i := range w.Entries {
		e := &w.Entries[i]
		if e.Index != last.Index+1 || e.Term < last.Term || e.Digest != e.Chain(last.Digest) {
			violate(hostContract, "entry %v is to be appended to a log that it does not continue, after %v", e.EntryID, last.EntryID)
		}
		last = positionOf(e)
	}
	l.Entries = append(slices.Clip(l.Entries), w.Entries...)
	if w.compact > last.Index {
		violate(hostContract, "a log that ends at %v is to be compacted up to %d", last.EntryID, w.compact)
	}
	if w.compact > l.Base.Index {
		n := w.compact - l.Base.Index
		e := &l.Entries[n-1]
		*l = Log{positionOf(e), l.Entries[n:], e.Time, l.configurationAt(e.Index)}
	}
}

// Snapshot is a snapshot with its data: the commands that were applied, joined by newlines.
type Snapshot struct {
	core.Snapshot
	data []byte
}

// Write is a write that is not durable yet, with the messages that wait for it.
type Write struct {
	Set       bool // whether the fields from HardState to Entries are to be written
	HardState core.HardState
	Truncate  core.Index
	Entries   []core.Entry
	Chunk     *core.SnapshotChunk
	Taken     *Snapshot // a snapshot of the local state machine
	Held      []core.Message

	mark     core.LogMark
	reset    *core.Snapshot
	compact  core.Index
	released []core.Snapshot
}

// newWrite copies what a step asks of the disk.
func newWrite(out *core.Ready) Write {
	w := Write{Set: out.WriteSet, HardState: out.HardState, Truncate: out.Truncate, Entries: slices.Clone(out.Entries),
		mark: out.LogMark, compact: out.Compact, released: slices.Clone(out.Released)}
	if out.Reset {
		w.reset = new(out.Restore)
	}
	if out.ChunkSet {
		w.Chunk = new(out.Chunk)
		w.Chunk.Data = bytes.Clone(out.Chunk.Data)
	}
	return w
}

// Disk is what is durable.
type Disk struct {
	HardState core.HardState
	Log       Log

	snapshots []Snapshot // in the order of their indexes; the first is the initial configuration alone
	incoming  []byte
	truncated []core.Entry // what the latest truncation removed; an append-only file still holds these entries
}

// Latest returns the latest snapshot.
func (d *Disk) Latest() *Snapshot { return &d.snapshots[len(d.snapshots)-1] }

// data returns the data of a snapshot that the core has not released.
func (d *Disk) data(s *core.Snapshot) []byte {
	i := slices.IndexFunc(d.snapshots, func(have Snapshot) bool { return have.Same(s) })
	if i < 0 && !s.IsZero() {
		violate(hostContract, "the snapshot at %v is needed, but is not on the disk", s.EntryID)
	}
	return d.snapshots[max(i, 0)].data
}

// write makes w durable. It returns false if w completes a snapshot that does not match its checksum.
func (d *Disk) write(w *Write) bool {
	if w.Set {
		if w.compact > d.Latest().Index {
			violate(hostContract, "the log is compacted up to %d, but the snapshot is at %v", w.compact, d.Latest().EntryID)
		}
		d.HardState = w.HardState
		d.writeLog(w)
	}
	if w.Taken != nil {
		d.keep(*w.Taken)
	}
	for i := range w.released {
		if w.released[i].Same(&d.Latest().Snapshot) {
			violate(hostContract, "the latest snapshot, at %v, is released", d.Latest().EntryID)
		}
		d.snapshots = slices.DeleteFunc(slices.Clone(d.snapshots), func(s Snapshot) bool { return s.Same(&w.released[i]) })
	}
	c := w.Chunk
	if c == nil {
		return true
	}
	if c.Offset == 0 {
		d.incoming = nil
	}
	if c.Offset != uint64(len(d.incoming)) {
		violate(hostContract, "a chunk at offset %d follows %d bytes", c.Offset, len(d.incoming))
	}
	d.incoming = append(slices.Clip(d.incoming), c.Data...)
	if !c.Last {
		return true
	}
	received := Snapshot{c.Snapshot, d.incoming}
	d.incoming = nil
	if digest.Bytes(0, received.data) != received.Checksum {
		return false
	}
	d.keep(received)
	return true
}

// writeLog makes the changes to the log durable.
func (d *Disk) writeLog(w *Write) {
	old := d.Log
	d.Log.write(w)
	switch {
	case w.reset != nil:
		d.truncated = nil
	case w.Truncate != 0:
		d.truncated = old.Entries[w.Truncate-old.Base.Index-1:]
	}
}

func (d *Disk) keep(s Snapshot) {
	i := len(d.snapshots)
	for d.snapshots[i-1].Index > s.Index {
		i--
	}
	if !d.snapshots[i-1].Same(&s.Snapshot) {
		d.snapshots = slices.Insert(slices.Clone(d.snapshots), i, s)
	}
}

// recover returns what a replica starts with. A log that does not reach the snapshot, or contradicts it, is deleted.
func (d *Disk) recover() core.State {
	latest := d.Latest()
	if !d.Log.has(latest.EntryID) {
		d.Log.reset(&latest.Snapshot)
		d.truncated = nil
	}
	d.Log.baseConfiguration = latest.Configuration
	d.snapshots, d.incoming = []Snapshot{d.snapshots[0], *latest}, nil
	if latest.IsZero() {
		d.snapshots = d.snapshots[:1]
	}
	return core.State{HardState: d.HardState, Snapshot: latest.Snapshot, Entries: slices.Clone(d.Log.Entries),
		Base: d.Log.Base.EntryID, BaseDigest: d.Log.Base.Digest, BaseTime: d.Log.baseTime}
}
