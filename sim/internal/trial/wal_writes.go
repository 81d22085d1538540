package trial

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// tryWrites gives a log writes of all kinds, and then repeats them while one call to its directory fails. The log must
// report the error and stop writing, and the next start must find everything that was synced.
func (s *diskCopy) tryWrites(d *Rand) error {
	const steps = 12
	script := *d
	whole := &failingDir{files: s.files.Clone()}
	err := s.write(whole, script, steps)
	for i := 0; i < 3 && err == nil; i++ {
		dir := &failingDir{files: s.files.Clone(), failAt: whole.drawCall(d)}
		if err = s.write(dir, script, steps); err != nil {
			err = fmt.Errorf("the log cannot %v: %w", dir.failed, err)
		}
	}
	return err
}

// repeatsRemoval reports whether the call that has failed is a removal, and the log makes up for it when it is asked.
func (f *failingDir) repeatsRemoval(log *wal.Log) bool {
	_ = log.RemoveObsolete() // the file shows the result
	_, err := f.files.Read(f.failed.name)
	return f.failed.verb == "remove" && errors.Is(err, fs.ErrNotExist)
}

// tryLostVote cuts the power during a write with a vote and an entry, so that either may survive without the other. The
// next process votes again, and the start after that must find this vote with its commit index.
func (s *diskCopy) tryLostVote(d *Rand) error {
	const calls = 6 // a write and a sync each for the log and both copies of the vote
	w := &logWriter{Rand: *d, dir: &failingDir{files: s.files.Clone()}}
	if err := w.open(s.options); err != nil {
		return err
	}
	w.advance()
	w.hard.Term++
	w.dir.failAt = 1 + d.Index(calls)
	if err := w.put(replica.Write{HardStateSet: true, HardState: w.hard, Entries: []core.Entry{w.last}}); err != nil &&
		!errors.Is(err, errCall) {
		return err
	}
	next := &logWriter{Rand: *d, dir: &failingDir{files: w.dir.files.Crash(d.Index)}}
	if err := next.open(s.options); err != nil {
		return fmt.Errorf("power is lost in the middle of a vote, and the next start fails: %w", err)
	}
	if err := next.vote(); err != nil {
		return err
	}
	if found, err := s.startAgain(next.dir.files, d); err != nil || found.State.HardState != next.hard {
		return fmt.Errorf(
			"power is lost in the middle of a vote, the next process syncs %+v, and a start finds %+v; error: %v",
			next.hard, found.State.HardState, err)
	}
	return nil
}

// A logWriter writes to a log as a replica might, and to a replica.Memory for comparison.
type logWriter struct {
	Rand
	dir    *failingDir
	log    *wal.Log
	memory replica.Memory
	seq    uint64
	hard   core.HardState
	last   core.Entry
	latest core.Snapshot
	data   []byte // the contents of latest
	held   int    // Lock calls minus Unlock calls
	fenced bool   // Append or Sync has failed
}

func (w *logWriter) Lock()   { w.held++ }
func (w *logWriter) Unlock() { w.held-- }

// write opens the log in dir, takes the given number of random steps or stops at the first error, and restarts.
func (s *diskCopy) write(dir *failingDir, script Rand, steps int) error {
	w := &logWriter{Rand: script, dir: dir}
	if err := w.open(s.options); err != nil {
		return err
	}
	kinds := [...]func() error{w.appendEntry, w.appendEntry, w.appendEntry, w.vote, w.save, w.save, w.receive, w.read}
	var err error
	for i := 0; i < steps && err == nil; i++ {
		err = kinds[w.Index(len(kinds))]()
	}
	if err == nil && dir.failAt == 0 {
		err = w.appendOutOfOrder()
	}
	if w.fenced && (w.log.Append(&replica.Write{Seq: w.seq + 1}) == nil || w.log.Sync(w.seq) == nil ||
		w.log.SaveSnapshot(&w.latest, simdisk.Bytes(nil)) == nil) {
		return fmt.Errorf("it takes more writes after the error: %w", err)
	}
	if closed := w.log.Close(); err == nil {
		err = closed
	}
	switch {
	case err != nil && !errors.Is(err, errCall):
		return err
	case err == nil && dir.failed != nil && (dir.failed.changes() || dir.failed.verb == "read") && !dir.repeatsRemoval(w.log):
		return errors.New("it reports no error")
	case dir.files.InUse != 0 || w.held != 0:
		return fmt.Errorf("the log is closed, but has %d files open and holds its lock %d times",
			dir.files.InUse, w.held)
	}
	found, err := s.startAgain(dir.files, &w.Rand)
	if err != nil {
		return fmt.Errorf("the next start fails: %w", err)
	}
	if _, _, ok := simdisk.Survivors(&w.memory, &found.State); !ok {
		synced, _ := simdisk.AfterPowerLoss(&w.memory, 0, 0)
		return fmt.Errorf("the next start finds %s%s; synced was %s",
			simdisk.StateText(&found.State), simdisk.RepairsText(found.Repairs), simdisk.StateText(&synced))
	}
	return nil
}

func (w *logWriter) open(o wal.Options) error {
	o.Lock, o.SegmentBytes = w, 8*int64(o.BlockBytes)
	w.log, w.dir.suspended = wal.New(w.dir, o), true
	found, err := w.log.Open()
	if err != nil {
		return err
	}
	st := &found.State
	w.data, err = simdisk.SnapshotBytes(w.log, &st.Snapshot)
	if err != nil {
		return err
	}
	w.dir.suspended = false
	w.dir.lasting = true
	w.hard, w.latest, w.last = st.HardState, st.Snapshot, core.Entry{EntryID: st.Base, Digest: st.BaseDigest,
		Time: st.BaseTime}
	if n := len(st.Entries); n > 0 {
		w.last = st.Entries[n-1]
	}
	w.memory.Replace(&found, w.data)
	_, err = w.memory.Open()
	return err
}

// put appends a write and syncs it.
func (w *logWriter) put(wr replica.Write) error {
	w.seq++
	wr.Seq = w.seq
	want := wr
	if err := w.memory.Append(&want); err != nil {
		return err
	}
	err := w.log.Append(&wr)
	switch {
	case err != nil:
	case wr.SnapshotFailed == want.SnapshotFailed:
		err = w.log.Sync(w.seq)
	case wr.SnapshotFailed && w.dir.failed != nil:
		return errCall
	default:
		return fmt.Errorf("the log sets SnapshotFailed to %t, want %t", wr.SnapshotFailed, want.SnapshotFailed)
	}
	w.fenced = err != nil
	if w.fenced {
		return err
	}
	for i := range wr.Released {
		if _, err := w.log.OpenSnapshot(&wr.Released[i]); !errors.Is(err, replica.ErrNoSnapshot) {
			return fmt.Errorf("the log opens a snapshot that was released with the error %v", err)
		}
	}
	return w.memory.Sync(w.seq)
}

// content returns up to 32 KiB of data, usually much less.
func (w *logWriter) content() []byte {
	return bytes.Repeat([]byte{byte(w.below(256)), 1}, 1+w.Index(1<<w.below(15)))
}

func (w *logWriter) advance() {
	e := core.Entry{Kind: core.EntryCommand, Time: w.last.Time + 1, Data: w.content()}
	e.Term, e.Index = max(w.hard.Term, w.last.Term, 1), w.last.Index+1
	e.Digest = e.Chain(w.last.Digest)
	w.last = e
}

func (w *logWriter) appendEntry() error {
	w.advance()
	return w.put(replica.Write{Entries: []core.Entry{w.last}})
}

func (w *logWriter) vote() error {
	w.hard = core.HardState{Term: w.hard.Term + 1, Vote: 1, Commit: w.last.Index}
	return w.put(replica.Write{HardStateSet: true, HardState: w.hard})
}

// snapshot makes a snapshot at the last entry the latest one, and returns the snapshots that it replaces.
func (w *logWriter) snapshot() (released []core.Snapshot) {
	if !w.latest.IsZero() {
		released = append(released, w.latest)
	}
	w.data = w.content()
	var sum replica.Checksum
	_, _ = sum.Write(w.data)
	w.latest = core.Snapshot{EntryID: w.last.EntryID, Digest: w.last.Digest, Time: w.last.Time, Size: sum.Size(),
		Checksum:      sum.Sum64(),
		Configuration: core.Configuration{Voters: []core.ReplicaID{1}}}
	return released
}

func (w *logWriter) save() error {
	if err := w.appendEntry(); err != nil {
		return err
	}
	released := w.snapshot()
	for range 1 + w.below(2) { // the second save replaces the first
		if err := errors.Join(w.memory.SaveSnapshot(&w.latest, simdisk.Bytes(w.data)),
			w.log.SaveSnapshot(&w.latest, simdisk.Bytes(w.data))); err != nil {
			return err
		}
	}
	return w.put(replica.Write{PublishSet: true, Publish: w.latest, Compact: w.last.Index, Released: released})
}

func (w *logWriter) chunk(offset uint64, data []byte) replica.Write {
	return replica.Write{ChunkSet: true, Chunk: core.SnapshotChunk{Snapshot: w.latest, Offset: offset, Data: data,
		Last: offset+uint64(len(data)) == w.latest.Size}}
}

func (w *logWriter) receive() error {
	w.advance()
	released := w.snapshot()
	if w.OneIn(2) {
		w.dir.suspended = true // a snapshot with the wrong bytes fails anyway
		err := w.put(w.chunk(0, make([]byte, len(w.data))))
		w.dir.suspended = false
		if err != nil {
			return err
		}
	}
	for _, wr := range []replica.Write{w.chunk(0, w.data[:1]), w.chunk(1, w.data[1:]),
		{Reset: true, ResetTo: w.latest, Released: released}} {
		if err := w.put(wr); err != nil {
			return err
		}
	}
	return nil
}

func (w *logWriter) read() error {
	if w.latest.IsZero() {
		return nil
	}
	at, p := w.Index(len(w.data)+1), make([]byte, 64)
	for _, s := range []replica.Storage{w.log, &w.memory} {
		n, err := s.ReadSnapshot(&w.latest, uint64(at), p)
		if err != nil {
			return err
		}
		if want := w.data[at:min(at+len(p), len(w.data))]; !bytes.Equal(p[:n], want) {
			return fmt.Errorf("%T reads %x at %d of a snapshot, want %x", s, p[:n], at, want)
		}
		if _, err := s.ReadSnapshot(&core.Snapshot{EntryID: w.latest.EntryID, Size: w.latest.Size + 1}, 0,
			p); !errors.Is(err, replica.ErrNoSnapshot) {
			return fmt.Errorf("%T reads a snapshot that it does not have; error: %v", s, err)
		}
	}
	return nil
}

// appendOutOfOrder checks that a write that replica.Storage does not allow at this point is rejected.
func (w *logWriter) appendOutOfOrder() error {
	later := w.latest
	later.Index = w.last.Index + 1
	wrong := []replica.Write{
		{}, {Entries: []core.Entry{w.last}}, {Truncate: w.last.Index + 2}, {Compact: w.latest.Index + 1},
		{Reset: true, ResetTo: later}, w.chunk(1, nil), {PublishSet: true, Publish: later},
	}
	i := w.Index(len(wrong))
	wr, want := &wrong[i], replica.ErrWriteOrder
	wr.Seq = w.seq
	if i > 0 {
		wr.Seq++
	}
	if wr.PublishSet {
		want = replica.ErrNoSnapshot
	}
	w.dir.suspended = true
	defer func() { w.dir.suspended = false }()
	for _, s := range []replica.Storage{w.log, &w.memory} {
		if err := s.Append(wr); !errors.Is(err, want) {
			return fmt.Errorf("after write %d, with a log up to %v, %T answers %+v with %v; want %v",
				w.seq, w.last.EntryID, s, *wr, err, want)
		}
	}
	return nil
}
