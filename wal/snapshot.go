package wal

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// incoming is a snapshot that is being received.
type incoming struct {
	stored
	to writer
	// failed is the first write error. The remaining chunks are ignored, and the last one reports SnapshotFailed.
	failed error
}

func snapshotName(n uint64) string { return "snapshot-" + strconv.FormatUint(n, 10) }

// snapshotNumber returns the number in the name of a snapshot file.
func snapshotNumber(name string) (uint64, bool) {
	text, ok := strings.CutPrefix(name, "snapshot-")
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 10, 64)
	return n, err == nil && snapshotName(n) == name
}

// Locker is a mutex, such as a *sync.Mutex. It is equivalent to sync.Locker.
type Locker interface {
	Lock()
	Unlock()
}

// guard takes Options.Lock, if there is one, and returns the unlock function. sharedFiles says what it guards.
func (l *Log) guard() func() {
	if l.options.Lock == nil {
		return func() {}
	}
	l.options.Lock.Lock()
	return l.options.Lock.Unlock
}

// create makes the next snapshot file, for s. It keeps none of the slices of s.
func (l *Log) create(s *core.Snapshot, c *codec) (stored, writer, error) {
	release := l.guard()
	l.shared.lastFile++
	k := stored{Snapshot: *s, file: l.shared.lastFile}
	release()
	k.Configuration = s.Configuration.Clone()
	f, err := l.dir.Create(snapshotName(k.file))
	block := c.gather[:0]
	c.gather = nil // until it is given back
	return k, writer{codec: c, file: f, life: l.meta.life, number: k.file, block: block}, err
}

// drop removes an incomplete snapshot file. If that fails, it is removed later.
func (l *Log) drop(w *writer) {
	if w.file != nil {
		_ = w.file.Close()
	}
	_ = l.removeUnpublished(w.number)
	w.codec.gather = w.block
}

// finish makes a snapshot file and its directory entry durable.
func (l *Log) finish(w *writer, s *core.Snapshot) error {
	if err := w.finish(s); err != nil {
		return err
	}
	w.codec.gather = w.block
	return l.dir.Sync()
}

// SaveSnapshot implements replica.Storage.
func (l *Log) SaveSnapshot(s *core.Snapshot, src io.WriterTo) error {
	release := l.guard()
	failed, old := l.failed, l.shared.saved
	l.shared.saved = nil
	release()
	if failed != nil {
		return failed
	}
	if old != nil { // it was never published, so the log does not depend on it
		if err := l.removeUnpublished(old.file); err != nil {
			return err
		}
	}
	_ = l.RemoveObsolete() // the save may fit without their space
	c := &l.saving
	if l.isLean() {
		l.saving, c = codec{}, new(codec)
	}
	k, to, err := l.create(s, c)
	if err == nil {
		_, err = sticky.WriteTo(&to, src)
	}
	if err == nil {
		k.Size, k.Checksum = to.sum.Size(), to.sum.Sum64()
		err = l.finish(&to, &k.Snapshot)
	}
	if err != nil {
		l.drop(&to)
		return err
	}
	s.Size, s.Checksum = k.Size, k.Checksum
	k.fileBytes = to.at
	defer l.guard()()
	l.shared.saved = &k
	return nil
}

// appendSnapshot handles the snapshot part of a write, and returns the snapshot that becomes the latest, or nil.
func (l *Log) appendSnapshot(w *replica.Write) (*stored, error) {
	var s *stored
	if w.PublishSet {
		release := l.guard()
		s, l.shared.saved = l.shared.saved, nil
		release()
		if s == nil || !s.Same(&w.Publish) {
			return nil, fmt.Errorf("%w: publication of %v, which was not saved", replica.ErrNoSnapshot, w.Publish.EntryID)
		}
	} else if w.ChunkSet {
		var err error
		if s, err = l.receive(w); s == nil || err != nil {
			return nil, err
		}
	} else {
		return nil, nil
	}
	if s.Index <= l.order.Latest() {
		l.released = append(l.released, s.file)
		return nil, nil
	}
	l.order.TakeSnapshot(s.Index)
	l.snapshotBytes = s.fileBytes
	defer l.guard()()
	l.shared.snapshots = append(l.shared.snapshots, *s)
	return s, nil
}

// receive stores a chunk, and returns the snapshot if it is complete. A full disk fails the snapshot but not the log.
func (l *Log) receive(w *replica.Write) (*stored, error) {
	c := &w.Chunk
	if c.Offset == 0 {
		if l.incoming != nil {
			l.drop(&l.incoming.to)
		}
		if l.hasQuarantined {
			if err := l.removeQuarantined(); err != nil {
				return nil, l.fail(err)
			}
		}
		k, to, err := l.create(&c.Snapshot, &l.receiving)
		l.incoming = &incoming{stored: k, to: to, failed: err}
	}
	in := l.incoming
	if in == nil || !in.Same(&c.Snapshot) || (in.failed == nil && c.Offset != in.to.sum.Size()) {
		return nil, fmt.Errorf("%w: chunk of snapshot %v at offset %d does not continue the previous one",
			replica.ErrWriteOrder, c.Snapshot.EntryID, c.Offset)
	}
	if in.failed == nil {
		in.failed = in.to.writeChunk(c)
	}
	w.ChunkErr = in.failed
	if !c.Last {
		return nil, nil
	}
	l.incoming = nil
	intact := in.failed == nil && in.to.sum.Size() == in.Size && in.to.sum.Sum64() == in.Checksum
	if intact {
		w.ChunkErr = l.finish(&in.to, &in.Snapshot)
	}
	if !intact || w.ChunkErr != nil {
		w.SnapshotFailed = true
		l.drop(&in.to)
		return nil, nil
	}
	in.fileBytes = in.to.at
	return &in.stored, nil
}

// DiscardSnapshot destroys the latest snapshot, after which the log must be closed. The next Open reports the snapshot
// and the entries that depend on it as missing, so that the replica gets them again from a leader.
func (l *Log) DiscardSnapshot() error {
	if !l.opened || l.image.latest.file == 0 {
		return replica.ErrNoSnapshot
	}
	f, err := l.dir.Open(snapshotName(l.image.latest.file))
	if err != nil {
		return err
	}
	// Without the file, recovery could not tell which entries are missing.
	return errors.Join(f.Truncate(0), f.Sync(), f.Close())
}

// release forgets a snapshot. The next sync removes its file.
func (l *Log) release(s *core.Snapshot) {
	defer l.guard()()
	for i := range l.shared.snapshots[:len(l.shared.snapshots)-1] {
		if k := &l.shared.snapshots[i]; k.Same(s) {
			l.released = append(l.released, k.file)
			l.shared.snapshots = slices.Delete(l.shared.snapshots, i, i+1)
			return
		}
	}
}

// discardReleased discards the released snapshots. The log has been synced, so it durably names a later one.
func (l *Log) discardReleased() {
	for _, n := range l.released {
		if n == 0 {
			continue // the empty snapshot of a new log has no file
		}
		l.keepSending(l.takeSending()) // an open file would keep its disk space
		l.discard(snapshotName(n))
	}
	l.released = l.released[:0]
}

// source opens the file of a snapshot.
func (l *Log) source(s *core.Snapshot) (*source, error) {
	if file := l.fileOf(s); file != 0 {
		if from, err := l.openSnapshot(file); err == nil || l.fileOf(s) != 0 { // it may have been released meanwhile
			return from, err
		}
	}
	return nil, replica.ErrNoSnapshot
}

// fileOf returns the number of the file of a snapshot; zero: there is none.
func (l *Log) fileOf(s *core.Snapshot) uint64 {
	defer l.guard()()
	for i := range l.shared.snapshots {
		if k := &l.shared.snapshots[i]; k.Same(s) {
			return k.file
		}
	}
	return 0
}

func (l *Log) openSnapshot(n uint64) (*source, error) {
	f, err := l.dir.Open(snapshotName(n))
	if err != nil {
		return nil, err
	}
	s, err := openSource(f, new(codec), l.meta.life, n)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return s, nil
}

// ReadSnapshot implements replica.Storage.
func (l *Log) ReadSnapshot(s *core.Snapshot, offset uint64, p []byte) (int, error) {
	from, err := l.beginSending(s)
	if err != nil {
		return 0, err
	}
	defer l.endSending(from, offset+uint64(len(p)))
	return from.readAt(p, offset)
}

// beginSending returns the open file of a snapshot, and passes its ownership to the caller.
func (l *Log) beginSending(s *core.Snapshot) (*source, error) {
	from := l.takeSending() // a Sync must not close it meanwhile
	if from != nil && from.Same(s) {
		return from, nil
	}
	if from != nil {
		_ = from.Close()
	}
	return l.source(s)
}

// endSending takes back a file that has been read up to the offset end.
func (l *Log) endSending(from *source, end uint64) {
	if end >= from.Size && l.isLean() {
		_ = from.Close()
		return
	}
	l.keepSending(from)
}

// takeSending returns the most recently read snapshot, or nil, and passes its ownership to the caller.
func (l *Log) takeSending() (s *source) {
	defer l.guard()()
	s, l.shared.sending = l.shared.sending, nil
	return s
}

// keepSending keeps s open for the next ReadSnapshot, unless it has been released or another one is kept. It may be
// nil.
func (l *Log) keepSending(s *source) {
	if s == nil {
		return
	}
	release := l.guard()
	keep := l.shared.sending == nil && slices.ContainsFunc(l.shared.snapshots, func(k stored) bool { return k.file == s.number })
	if keep {
		l.shared.sending = s
	}
	release()
	if !keep {
		_ = s.Close()
	}
}

// OpenSnapshot implements replica.Storage.
func (l *Log) OpenSnapshot(s *core.Snapshot) (io.ReadCloser, error) { return l.source(s) }

// verify reads a whole snapshot and returns its metadata.
func (l *Log) verify(n uint64) (stored, error) {
	s, err := l.openSnapshot(n)
	if err != nil {
		return stored{}, err
	}
	defer s.Close()
	for i := range s.blocks[:len(s.blocks)-1] {
		if err := s.load(i); err != nil {
			return stored{}, err
		}
	}
	return stored{s.Snapshot, n, s.blocks[len(s.blocks)-1].offset}, nil
}
