package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// What a start believes.
//
// The state. Of two copies the one with the higher number: it is the latest that was spoken of, or a
// later one that nobody has heard of, and both are right. Two bad copies are damage, since a power
// loss spoils only one: then the replica does not start, because it could vote twice.
//
// The log. Any one damaged sector of a frame is rebuilt. The question is what a frame means of which more
// is gone. If it was durable, something was promised because of it, and to leave it out would be a
// lie. It was durable
//
//   - in a segment that others follow;
//   - if the state says so;
//   - if a later frame says so: a frame names the last one that was durable when it was written. Its header is
//     enough, and is rebuilt if need be.
//
// Then the log ends before it, and what is missing is named, or is known to have lost its name: see
// core.HardState.Missing. The damaged files are kept as they are until nothing is missing.
//
// Otherwise the power failed while the frame was being written, and the log ends before it. One case
// cannot be told from that: damage to several sectors of a frame of which nothing that can be read says
// more, because it was the last, or because all that followed is destroyed too. The state says what is
// durable at least every MiB (markEvery), and when the log is closed: that window is no larger.
//
// The latest snapshot. If it cannot be read, another one will do, or none: what it held is missing.
//
// A file that is there and cannot be opened is not damaged: the start fails, and the next one may succeed.

// DamageError is the error of Open if nothing safe can be done with what the disk holds. Nothing has
// been changed.
type DamageError struct {
	File   string
	Offset int64
	What   string
	Next   string // what to do about it
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("wal: %s is damaged at %d: %s; %s", e.File, e.Offset, e.What, e.Next)
}

// Unwrap returns replica.ErrCorrupt.
func (e *DamageError) Unwrap() error { return replica.ErrCorrupt }

// ErrEmpty is the error of Open for an empty directory without Options.New.
var ErrEmpty = errors.New("wal: the directory is empty, and this replica is not new")

// errNoVote: a replica that has forgotten its vote could give it twice.
var errNoVote = &DamageError{stateNames[0], 0, "term and vote are missing", nextReplace}

const nextReplace = "remove this replica from its cluster, and add it again under a new id, with an empty directory"

var stateNames = [2]string{"vote-0", "vote-1"}

// Open implements replica.Storage.
func (l *Log) Open() (replica.Opened, error) {
	o, err := l.open()
	if err != nil {
		_ = l.closeFiles()
		if errors.Is(err, vfs.ErrFull) {
			err = fmt.Errorf("%w: %w", replica.ErrFull, err)
		} else if e, ok := errors.AsType[*fs.PathError](err); ok && e.Op == "open" {
			err = fmt.Errorf("%w; if the file is there and cannot be made readable, move it out of the directory: then it counts as missing", err)
		}
		return replica.Opened{}, err
	}
	l.opened = true
	return o, nil
}

func (l *Log) open() (replica.Opened, error) {
	names, err := l.dir.Names()
	if err != nil {
		return replica.Opened{}, err
	}
	if err := l.readState(names); err != nil {
		return replica.Opened{}, err
	}
	for _, name := range names {
		n, _ := snapshotNumber(strings.TrimPrefix(name, damagedPrefix))
		l.files = max(l.files, n)
		l.damaged = l.damaged || isDamaged(name)
	}
	if l.state.number <= 1 { // it was never opened
		if !l.options.New {
			return replica.Opened{}, ErrEmpty
		}
		err = l.found()
		l.here = l.image
	} else {
		err = l.read(names)
	}
	if err != nil {
		return replica.Opened{}, err
	}
	return l.recover()
}

// read finds out what the log and the snapshots hold.
func (l *Log) read(names []string) error {
	lost, err := l.readLog(names)
	if err != nil {
		return err
	}
	if err := l.readFounding(); err != nil {
		return err
	}
	l.here = l.image
	if err := l.findSnapshot(names, lost != nil || l.image.hole || l.state.phase == phaseCut); err != nil {
		return err
	}
	if !l.image.begun {
		l.image = l.here
	}
	return l.goOn(lost)
}

// recover makes the state that was found that of this start.
func (l *Log) recover() (replica.Opened, error) {
	m := &l.here
	o, err := replica.Recover(l.state.boot+1, core.State{
		HardState: l.state.hard,
		Snapshot:  m.latest.Snapshot,
		Base:      m.base.EntryID, BaseDigest: m.base.digest, BaseTime: m.base.time, Entries: m.entries,
	})
	if err != nil {
		return replica.Opened{}, err
	}
	l.next.boot = uint64(o.Boot)
	if l.missed && l.state.phase != phaseCut {
		// No crash may make anybody forget what is missing.
		l.state.phase = phaseCut
		if err := l.writeState(); err != nil {
			return replica.Opened{}, err
		}
	}
	if err := l.beginAfter(&o); err != nil {
		return replica.Opened{}, err
	}
	l.state.boot, l.state.phase = o.Boot, phaseOpen
	if err := l.writeState(); err != nil {
		return replica.Opened{}, err
	}
	if err := l.removeOthers(); err != nil {
		return replica.Opened{}, err
	}
	o.State.Entries = slices.Clone(o.State.Entries)
	o.Repairs = l.repairs
	l.order = replica.NewOrder(&o)
	l.snapshots = []stored{m.latest}
	l.here, l.image.entries = image{}, nil
	return o, nil
}

// beginAfter has the log name the latest snapshot that is here, if that is another than it says, and begin there if
// nothing else is left.
func (l *Log) beginAfter(o *replica.Opened) error {
	m := &l.here
	w, content := replica.Write{}, []byte(nil)
	// The number of a file may have been that of another snapshot before.
	if m.latest.file != l.image.latest.file || !m.latest.Same(&l.image.latest.Snapshot) {
		content = appendLatest(nil, &m.latest)
	}
	// The end of a log whose beginning nobody knows may be right, and the log is of no use all the same.
	if len(o.State.Entries) == 0 && (l.image.hole || l.image.last() != atSnapshot(&m.latest.Snapshot)) {
		w.Reset, w.ResetTo = true, m.latest.Snapshot
	}
	if content = appendWrite(content, &w); len(content) == 0 {
		return nil
	}
	if err := l.room(len(content)); err != nil {
		return err
	}
	l.image.apply(&w, &m.latest)
	l.image.hole = false
	if err := l.writeFrame(content); err != nil {
		return err
	}
	return l.syncLog()
}

// readState finds the copy of the state that counts. Number zero means that there is none, and that
// none is missing.
func (l *Log) readState(names []string) error {
	there, good := 0, 0
	var files [len(stateNames)][]byte
	for i, name := range stateNames {
		if !slices.Contains(names, name) {
			continue
		}
		there++
		f, err := l.dir.Open(name)
		if err != nil {
			return err
		}
		l.copies[i] = f
		data, err := contents(f, name)
		if err != nil {
			return err
		}
		files[i] = data
		latest, n := latestState(data, l.state)
		l.state, good = latest, good+n
	}
	l.block = int(l.state.block)
	if there == 2 && good == 0 {
		return &DamageError{stateNames[0], 0, "neither copy of term and vote can be read", nextReplace}
	}
	if good == 0 {
		return l.mustBeNew(names)
	}
	if l.state.number > 1 {
		for i, data := range files {
			l.noteCopies(stateNames[i], data)
		}
	}
	// The second file is written when the first is durable. If that has begun, it may not have ended.
	first, _ := latestState(files[0], state{})
	if second, _ := latestState(files[1], state{}); second.number == 0 || second.number == first.number {
		l.second = first.encode(nil)
	}
	return nil
}

// secureSecond makes the second file of the state durable, if only the first is sure to be. That one is written next, and a power loss
// then would leave neither.
func (l *Log) secureSecond() error {
	if l.second == nil {
		return nil
	}
	if _, err := l.copies[1].WriteAt(l.second, 0); err != nil {
		return err
	}
	l.second = nil
	return l.copies[1].Sync()
}

// noteCopies notes which copies of the state are damaged in a file: it has one in each of its first two blocks.
func (l *Log) noteCopies(name string, data []byte) {
	if data == nil {
		l.mended(replica.RepairCopy, name, 0, "the file is missing")
		return
	}
	for _, at := range []int{0, l.block} {
		if s, ok := decodeState(data[min(at, len(data)):]); !ok || s.life != l.state.life {
			l.mended(replica.RepairCopy, name, at, "a copy of term and vote cannot be read")
		}
	}
}

func (l *Log) mended(kind replica.RepairKind, file string, at int, what string) {
	l.repairs = append(l.repairs, replica.Repair{Kind: kind, File: file, Offset: int64(at), What: what})
}

// mustBeNew returns an error if there is a log without a state.
func (l *Log) mustBeNew(names []string) error {
	for _, name := range names {
		if name != segmentName(1) {
			if strings.HasPrefix(name, "log-0") || strings.HasPrefix(name, "snapshot-") {
				return errNoVote
			}
			continue
		}
		// A first segment that was never used is left by a start that was cut short.
		data, err := readAll(l.dir, name)
		if err != nil {
			return err
		}
		err = explainSegment(state{}, name, 1, data, func(f *Frame) error {
			if f.Number > 1 {
				return errNoVote
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// lifeOf returns the life in the header with which data begins.
func lifeOf(data []byte) (life Life) {
	if len(data) >= frameHeaderBytes {
		copy(life[:], data[8:])
	}
	return life
}

// found makes an empty directory that of a new replica.
func (l *Log) found() error {
	if err := l.closeFiles(); err != nil { // of a first start that was cut short
		return err
	}
	names, err := l.dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if isOurs(name) {
			if err := l.dir.Remove(name); err != nil {
				return err
			}
		}
	}
	l.block = l.options.BlockBytes
	l.state = state{life: l.options.Life, firstSegment: 1, segments: 1, block: uint64(l.block)}
	l.image = image{latest: stored{Snapshot: core.Snapshot{Configuration: l.options.Founding.Clone()}}, begun: true}
	l.next = frame{life: l.options.Life, number: 1, block: l.state.block}
	l.founding = l.options.Founding
	if err := l.write(foundingName, encodeFounding(&l.founding, l.block)); err != nil {
		return err
	}
	if err := l.beginAnew(1); err != nil {
		return err
	}
	// The second copy is made when the first is durable: if there are two, one can be read.
	l.state.number = 1
	for i, name := range stateNames {
		f, err := l.dir.Create(name)
		if err != nil {
			return err
		}
		l.copies[i] = f
		if err := l.writeCopy(i); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return l.dir.Sync()
}

// beginAnew makes segment n, where there is none.
func (l *Log) beginAnew(n uint64) error {
	size := l.segmentBytes(4 * frameBytes(len(appendBegin(nil, 0, l.image.last(), &l.image.latest)), l.block))
	f, name, err := l.prepare(size)
	if err != nil {
		return err
	}
	return l.begin(f, name, size, n)
}

// findSnapshot checks the latest snapshot. If it cannot be read, or if what is missing of the log may
// tell of a later one, it takes the latest of those that are there.
func (l *Log) findSnapshot(names []string, lost bool) error {
	m := &l.here
	if m.latest.file != 0 {
		s, err := l.verify(m.latest.file)
		if inaccessible(err) {
			return err
		}
		if err != nil || !s.Same(&m.latest.Snapshot) {
			missing := m.end()
			switch {
			case l.state.phase == phaseClosed && l.state.durable >= l.next.number-1:
				missing = l.state.last
			case l.state.phase == phaseCut && l.state.hard.Missing != (core.EntryID{}):
				// A start that came to nothing has named it. It may have known more, and nothing was acknowledged since.
			case errors.Is(err, fs.ErrNotExist):
				// It was removed when a later one was durable, and of that the log says nothing any more.
				missing = core.EntryID{Term: core.TermUnknown}
			}
			l.miss(missing, replica.Repair{Kind: replica.RepairSnapshot, File: snapshotName(m.latest.file),
				What: fmt.Sprintf("the snapshot at %v cannot be read", m.latest.EntryID)})
			l.spoilt = m.latest.file
			m.latest, lost = stored{Snapshot: core.Snapshot{Configuration: l.founding}}, true
		}
	}
	if !lost {
		return nil
	}
	for _, name := range names {
		n, ok := snapshotNumber(name)
		if !ok {
			continue
		}
		s, err := l.verify(n)
		if inaccessible(err) {
			return err
		}
		if err == nil && s.Index > m.latest.Index {
			m.latest = stored{s, n}
		}
	}
	if !m.begun && m.latest.file == 0 {
		m.latest = stored{Snapshot: core.Snapshot{Configuration: l.founding}}
	}
	if !m.begun || m.hole || m.base.Index > m.latest.Index {
		m.trail, m.begun = trail{}, true // the other image goes on with its own
		m.beginAt(atSnapshot(&m.latest.Snapshot), false)
		l.state.hard.Commit = min(l.state.hard.Commit, m.base.Index)
	}
	return nil
}

// inaccessible reports whether err says nothing about what a file holds: there is no permission, say, or too many are open. To take that
// for damage would give up what is still there.
func inaccessible(err error) bool {
	return err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, replica.ErrCorrupt)
}

// miss notes that what was acknowledged up to id is not all there any more.
func (l *Log) miss(id core.EntryID, r replica.Repair) {
	if h := &l.state.hard; id.UpToDate(h.Missing) {
		h.Missing = id
	}
	l.repairs, l.missed = append(l.repairs, r), true
}

// damagedPrefix begins the names of segments and snapshots that were damaged. They are kept until nothing is
// missing any more, or a leader sends a snapshot, which replaces them and may need their room: somebody may want to
// read what is left in them.
const damagedPrefix = "damaged-"

func isDamaged(name string) bool {
	text, ok := strings.CutPrefix(name, damagedPrefix)
	_, segment := segmentNumber(text)
	_, snapshot := snapshotNumber(text)
	return ok && (segment || snapshot)
}

// goOn makes the log that was found ready for more. lost is what could not be read of it, or nil.
func (l *Log) goOn(lost *lostPart) error {
	for i, name := range stateNames {
		if l.copies[i] == nil { // it was lost
			f, err := l.dir.Create(name)
			if err != nil {
				return err
			}
			l.copies[i] = f
		}
	}
	// The process before may have ended between a change of names and its sync. What is written to such a file would go with its name.
	if err := l.dir.Sync(); err != nil {
		return err
	}
	if err := l.secureSecond(); err != nil {
		return err
	}
	l.next.number = max(l.next.number, 1) // nothing may have been read
	clean := l.state.durable == l.next.number-1 && !l.leftOver
	l.next.life, l.next.block = l.state.life, l.state.block
	l.next.ballot, l.next.commit = l.state.ballot, l.state.hard.Commit
	l.synced = l.next.number - 1
	if lost != nil {
		clean = false
		if err := l.putAside(lost); err != nil {
			return err
		}
	}
	last := l.state.segments
	for _, r := range l.rewrite {
		if r.segment != last {
			if err := l.replace(r.segment, r.data); err != nil {
				return err
			}
		}
		clean = clean && r.segment != last
	}
	if lost != nil && lost.at == 0 {
		l.lastData, l.rewrite = nil, nil
		return l.beginAnew(last)
	}
	name := segmentName(last)
	if !clean {
		// The process before may have ended without a power loss, so what can be read need not be on the
		// disk; and if a sync had failed, another sync of the same file would say that it is. To write it
		// again in place would put at risk what is there.
		data := make([]byte, len(l.lastData))
		copy(data, l.lastData[:l.offset])
		if err := l.replace(last, data); err != nil {
			return err
		}
	}
	l.lastData, l.rewrite = nil, nil
	f, err := l.dir.Open(name)
	l.segment, l.next.segment = f, last
	return err
}

// putAside keeps the damaged segment, and those after it, under other names. Before that the state says
// what is missing, so that no crash can make anybody forget it.
func (l *Log) putAside(lost *lostPart) error {
	if lost.at > 0 {
		if err := l.write(damagedPrefix+segmentName(lost.segment), l.lastData); err != nil {
			return err
		}
	}
	away := lost.later
	if lost.at == 0 {
		away = append([]uint64{lost.segment}, away...)
	}
	l.state.segments, l.state.phase = lost.segment, phaseCut
	if err := l.writeState(); err != nil {
		return err
	}
	for _, n := range away {
		if err := l.dir.Rename(segmentName(n), damagedPrefix+segmentName(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	l.damaged = true
	return l.dir.Sync()
}

// write makes a file with these contents, durable but for its name.
func (l *Log) write(name string, data []byte) error {
	if err := l.dir.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := l.dir.Create(name)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// replace puts data in place of segment n, which stays as it is until that is durable.
func (l *Log) replace(n uint64, data []byte) error {
	if err := l.write(newName, data); err != nil {
		return err
	}
	if err := l.dir.Rename(newName, segmentName(n)); err != nil {
		return err
	}
	return l.dir.Sync()
}

func (l *Log) removeDamaged() error {
	names, err := l.dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if isDamaged(name) {
			if err := l.dir.Remove(name); err != nil {
				return err
			}
		}
	}
	l.damaged = false
	return nil
}

// removeOthers removes the files that belong to nothing: what a crash has left of a segment or a
// snapshot that was being made, or removed.
func (l *Log) removeOthers() error {
	keep := []string{stateNames[0], stateNames[1], foundingName, snapshotName(l.image.latest.file)}
	names, err := l.dir.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if !isOurs(name) || slices.Contains(keep, name) || isDamaged(name) {
			continue
		}
		n, segment := segmentNumber(name)
		if segment && (n >= l.state.firstSegment && n <= l.state.segments || slices.Contains(l.free, n)) {
			continue
		}
		k, snapshot := snapshotNumber(name)
		if snapshot && k != l.spoilt {
			if _, err := l.verify(k); errors.Is(err, replica.ErrCorrupt) {
				l.mended(replica.RepairTorn, name, 0, "a snapshot was cut short")
			}
		}
		switch {
		case segment && n < l.state.firstSegment:
			err = l.setFree(n)
		case snapshot && k == l.spoilt:
			l.damaged = true
			err = l.dir.Rename(name, damagedPrefix+name)
		default:
			err = l.dir.Remove(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isOurs reports whether a log makes files with such a name. Others are left alone.
func isOurs(name string) bool {
	_, segment := segmentNumber(name)
	_, snapshot := snapshotNumber(name)
	return segment || snapshot || isDamaged(name) || name == newName || name == foundingName || slices.Contains(stateNames[:], name)
}
