package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/journal/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// The rules of recovery.
//
// The state. The copy with the highest number wins. It is either the latest one that any message mentioned or a later
// one that none did, and both are safe. A power loss corrupts at most one file, so two unreadable files mean
// corruption. The replica then refuses to start, because it could vote twice.
//
// The log. A single corrupt block in a frame is rebuilt. If more is lost, what matters is whether the frame was
// durable: a durable frame may have been acknowledged, and must not be dropped silently. A frame was durable if
//
//   - later segments follow its segment;
//   - the state records it as durable; or
//   - a later frame does. Each frame records the last one that was durable when it was written. The later frame's
//     header suffices, and is rebuilt if necessary.
//
// The log then ends before that frame, and core.HardState.Missing identifies the lost entries or records that their IDs
// are unknown. The corrupt files are quarantined until the entries have been recovered.
//
// Otherwise the frame is a torn write from a power loss, and the log ends before it. One case is indistinguishable from
// that: corruption of several blocks of a frame that nothing readable records as durable, because it was the last frame
// or everything after it is destroyed too. The state records what is durable after every sync, so it takes the loss of that
// mark too, as in a power loss soon afterwards. Even then the window is at most a MiB; see mark.go. If an earlier frame is
// lost as well, Missing likewise ends at the last readable header.
//
// Read errors. A failed read is repeated, and then counts as corruption. Unlike zeros or garbage, it is no evidence
// that a write was incomplete. So after a crash, a frame also counts as durable if several blocks that it may occupy
// have read errors. A single one, as a torn sector may cause, cannot hide a complete frame.
//
// The latest snapshot. If it is unreadable, recovery uses another snapshot or none, and reports its entries as missing.
//
// A file that exists but cannot be opened does not count as corrupt: Open fails, and a later attempt may succeed.

// DamageError is returned by Open if the directory is too corrupt to recover safely. Open has not modified the
// directory.
type DamageError struct {
	File   string
	Offset int64
	What   string
	Next   string // advice for the operator
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("wal: %s is damaged at %d: %s; %s", e.File, e.Offset, e.What, e.Next)
}

// Unwrap returns replica.ErrCorrupt.
func (e *DamageError) Unwrap() error { return replica.ErrCorrupt }

// ErrEmpty is returned by Open if the directory is empty and Options.New is not set.
var ErrEmpty = errors.New("wal: the directory is empty, and this replica is not new")

// errNoVote is fatal because a replica that has forgotten its vote could vote twice.
var errNoVote = &DamageError{stateNames[0], 0, "term and vote are missing", nextReplace}

const nextReplace = "remove this replica from its cluster, and add it again under a new id, with an empty directory"

var stateNames = [2]string{"vote-0", "vote-1"}

// Open implements replica.Storage. It recovers and repairs the directory as described in the package documentation. It
// returns ErrEmpty for an unexpectedly empty directory, a *DamageError if recovery is unsafe, and an error that wraps
// replica.ErrFull if the disk is full.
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
	journal, tail, err := l.askJournal()
	if err != nil {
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
		err = l.initialize()
		l.here = l.image
	} else {
		err = l.read(names, journal, tail)
	}
	if err != nil {
		return replica.Opened{}, err
	}
	return l.recover(journal)
}

// read loads the log and the snapshots.
func (l *Log) read(names []string, journal uint64, tail *logtail.Tail) error {
	l.wasClosed = l.state.phase == phaseClosed
	if err := l.checkUnclaimed(names); err != nil {
		return err
	}

	lost, err := l.readLog(names)
	if err != nil {
		return err
	}
	redo, err := l.readTail(journal, tail, lost)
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
	if err := l.checkDiscard(lost); err != nil {
		return err
	}
	if !l.image.begun {
		l.image = l.here
	}
	l.noteExpendable(names)
	if err := l.resume(lost); err != nil || !redo {
		return err
	}
	return l.redo(tail)
}

// recover turns what was read into the state of this boot, and makes that durable.
func (l *Log) recover(journal uint64) (replica.Opened, error) {
	m := &l.here
	o, err := m.recover(l.state.boot+1, l.state.hard)
	if err != nil {
		return replica.Opened{}, err
	}
	l.next.boot = uint64(o.Boot)
	if l.missed && l.state.phase != phaseCut {
		// The record of what is missing must survive any crash from here on.
		l.state.phase = phaseCut
		if err := l.writeState(); err != nil {
			return replica.Opened{}, err
		}
	}
	if err := l.beginAfter(&o); err != nil {
		return replica.Opened{}, err
	}
	l.state.boot, l.state.phase, l.state.journal = o.Boot, phaseOpen, journal
	if err := l.writeState(); err != nil {
		return replica.Opened{}, err
	}
	if l.journal != nil {
		l.journal.Release(l.state.life)
	}
	l.expendable = nil // some are recycled from here on
	if err := l.removeOthers(); err != nil {
		return replica.Opened{}, err
	}
	o.State.Entries = slices.Clone(o.State.Entries)
	o.Repairs = l.repairs
	o.Fetches = l.options.LoadBytes != 0
	l.order = replica.NewOrder(&o)
	l.snapshots = []stored{m.latest}
	l.latestBytes = m.latest.fileBytes
	l.here, l.image.entries = image{}, nil
	l.image.evicted = evicted{}
	return o, nil
}

// beginAfter records the snapshot that recovery chose, if the log names a different one, and resets the log to it if no
// entries are left.
func (l *Log) beginAfter(o *replica.Opened) error {
	m := &l.here
	w, content := replica.Write{}, []byte(nil)
	// A different snapshot may have had the same file number before.
	if m.latest.file != l.image.latest.file || !m.latest.Same(&l.image.latest.Snapshot) {
		content = appendLatest(nil, &m.latest)
	}
	// A log with an unknown base is useless, even if its end is correct.
	if len(o.State.Entries) == 0 && o.State.Evicted == nil && (l.image.hole || l.image.last() != atSnapshot(&m.latest.Snapshot)) {
		w.Reset, w.ResetTo = true, m.latest.Snapshot
	}
	if content = appendWrite(content, &w); len(content) == 0 {
		return nil
	}
	if err := l.reserve(len(content)); err != nil {
		return err
	}
	l.image.apply(&w, &m.latest)
	l.image.hole = false
	if err := l.writeFrame(content); err != nil {
		return err
	}
	return l.syncLog()
}

// readState finds the current copy of the state. It leaves the state's number zero if the directory is new.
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

	// The second file is written only after the first is durable. Either write may have been interrupted.
	first, _ := latestState(files[0], state{})
	second, _ := latestState(files[1], state{})
	switch {
	case second.number == 0 || second.number == first.number:
		l.unfinished = stateWrite{first.encode(nil), 1}
	case second.number < first.number:
		l.unfinished = stateWrite{first.encode(nil), 0}
	}
	return nil
}

// stateWrite is a write of the state that an earlier process may not have finished.
type stateWrite struct {
	data []byte // nil: there is none
	from int    // the first file in which it may not be durable
}

// finishState makes the state that recovery has read durable in both files. Recovery acts on that state, and then
// overwrites the first file. A power loss at that point must find the same state in the second.
func (l *Log) finishState() error {
	w := l.unfinished
	l.unfinished = stateWrite{}
	if w.data == nil {
		return nil
	}

	for i, f := range l.copies {
		// A first file that needs no write may still hold an unsynced mark. Writing that again could destroy its only copy.
		if i >= w.from {
			if _, err := f.WriteAt(w.data, 0); err != nil {
				return err
			}
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// noteCopies records the corrupt copies of the state in a file, which has one in each of its first two blocks.
func (l *Log) noteCopies(name string, data []byte) {
	if data == nil {
		l.noteRepair(replica.RepairCopy, name, 0, "the file is missing")
		return
	}
	for _, at := range []int{0, l.block} {
		if s, ok := decodeState(data[min(at, len(data)):]); !ok || s.life != l.state.life {
			l.noteRepair(replica.RepairCopy, name, at, "a copy of term and vote cannot be read")
		}
	}
}

func (l *Log) noteRepair(kind replica.RepairKind, file string, at int, what string) {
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
		// An interrupted initialization leaves an unused first segment.
		data, bad, err := readBlocks(l.dir, name, l.options.BlockBytes)
		if err != nil {
			return err
		}
		if len(bad) > 1 { // enough to hide a frame
			return errNoVote
		}
		err = explainSegment(stateFromFrames(1, data, state{}), name, 1, data, func(f *Frame) error {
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

// lifeOf returns the directory ID in the header at the start of data.
func lifeOf(data []byte) (life Life) {
	if len(data) >= frameHeaderBytes {
		copy(life[:], data[8:])
	}
	return life
}

// initialize sets up an empty directory for a new replica. Its files, if any, are from an interrupted initialization:
// the state has never recorded a boot, so nothing was acknowledged.
func (l *Log) initialize() error {
	if err := l.closeFiles(); err != nil { // from an interrupted initialization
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

// beginAnew creates segment n, which must not exist.
func (l *Log) beginAnew(n uint64) error {
	size := l.segmentBytes(4 * frameBytes(len(appendBegin(nil, 0, l.image.last(), &l.image.latest)), l.block))
	f, name, err := l.prepare(size)
	if err != nil {
		return err
	}
	return l.begin(f, name, size, n)
}

// findSnapshot verifies the latest snapshot. If it is unreadable, or the lost part of the log may have recorded a later
// one, findSnapshot picks the latest readable snapshot file.
func (l *Log) findSnapshot(names []string, lost bool) error {
	m := &l.here
	if m.latest.file != 0 {
		s, err := l.verify(m.latest.file)
		if inaccessible(err) {
			return err
		}
		m.latest.fileBytes = s.fileBytes
		if err != nil || !s.Same(&m.latest.Snapshot) {
			missing := m.end()
			switch {
			case l.state.phase == phaseClosed && l.state.durable >= l.next.number-1:
				missing = l.state.last
			case l.state.phase == phaseCut && l.state.hard.Missing != (core.EntryID{}):
				// An interrupted recovery already recorded it. That recovery may have known more, and nothing has been
				// acknowledged since.
			case errors.Is(err, fs.ErrNotExist):
				// It was removed after a later snapshot became durable, and the log's record of that one is lost.
				missing = core.EntryID{Term: core.TermUnknown}
			}
			l.markMissing(missing, replica.Repair{Kind: replica.RepairSnapshot, File: snapshotName(m.latest.file),
				What: fmt.Sprintf("the snapshot at %v cannot be read", m.latest.EntryID)})
			l.corruptSnapshot = m.latest.file
			if !m.holds(m.latest.EntryID) {
				// The snapshot came from a leader and was about to replace this log. The commit index describes the
				// snapshot, and says nothing about these entries, which may never have been committed.
				l.state.hard.Commit = min(l.state.hard.Commit, m.base.Index)
			}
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
			m.latest = s
		}
	}
	if !m.begun && m.latest.file == 0 {
		m.latest = stored{Snapshot: core.Snapshot{Configuration: l.founding}}
	}
	// The oldest segment may begin after an entry that was never committed, and that the lost part of the log replaced.
	replaced := m.base.Index == m.latest.Index && m.base.Term != m.latest.Term
	if !m.begun || m.hole || m.base.Index > m.latest.Index || replaced {
		m.trail, m.begun = trail{}, true // l.image keeps the old trail
		m.beginAt(atSnapshot(&m.latest.Snapshot), false)
		l.state.hard.Commit = min(l.state.hard.Commit, m.base.Index)
	}
	return nil
}

// checkDiscard calls Options.CheckDiscard if an unreadable segment or snapshot makes recovery report missing entries.
// That includes a log that seems to reach the last of them, because the core still waits for a leader then.
func (l *Log) checkDiscard(lost *lostPart) error {
	damaged := lost != nil || l.corruptSnapshot != 0
	if l.options.CheckDiscard == nil || !damaged || l.state.phase == phaseCut || l.state.hard.Missing == (core.EntryID{}) {
		return nil
	}

	file := snapshotName(l.corruptSnapshot)
	if lost != nil {
		file = segmentName(lost.segment)
	}
	m := &l.here
	if l.image.latest.Index > m.latest.Index { // the log still describes the unreadable snapshot
		m = &l.image
	}
	entries := slices.Concat(m.evicted.configurations, m.entries)
	return l.options.CheckDiscard(file, &core.State{Snapshot: m.latest.Snapshot, Entries: entries})
}

// inaccessible reports whether err says nothing about a file's contents, such as a permission error or too many open
// files. Treating that as corruption would discard intact data.
func inaccessible(err error) bool {
	return err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, replica.ErrCorrupt)
}

// markMissing records that some of the acknowledged entries up to id are lost.
func (l *Log) markMissing(id core.EntryID, r replica.Repair) {
	if h := &l.state.hard; id.UpToDate(h.Missing) {
		h.Missing = id
	}
	l.repairs, l.missed = append(l.repairs, r), true
}

// damagedPrefix starts the names of quarantined segments and snapshots, which an operator may want to examine. They are
// kept until nothing is missing, or until a leader sends a snapshot, which supersedes them and may need their disk
// space.
const damagedPrefix = "damaged-"

func isDamaged(name string) bool {
	text, ok := strings.CutPrefix(name, damagedPrefix)
	_, segment := segmentNumber(text)
	_, snapshot := snapshotNumber(text)
	return ok && (segment || snapshot)
}

// resume prepares the recovered log for new writes. lost is its unreadable part, or nil.
func (l *Log) resume(lost *lostPart) error {
	for i, name := range stateNames {
		if l.copies[i] == nil { // it was lost
			f, err := l.dir.Create(name)
			if err != nil {
				return err
			}
			l.copies[i] = f
		}
	}
	// The previous process may have crashed between renaming a file and syncing the directory. Data written to such a
	// file would be lost with its name.
	if err := l.dir.Sync(); err != nil {
		return err
	}
	if err := l.finishState(); err != nil {
		return err
	}
	if err := l.syncAdoptedSnapshot(); err != nil {
		return err
	}
	l.next.number = max(l.next.number, 1) // nothing may have been read
	clean := l.state.durable == l.next.number-1 && !l.leftOver
	l.next.life, l.next.block = l.state.life, l.state.block
	l.next.ballot, l.next.commit = l.state.ballot, l.state.hard.Commit
	l.synced = l.next.number - 1
	if lost != nil {
		clean = false
		if err := l.quarantine(lost); err != nil {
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
		// The previous process may have crashed without a power loss, so readable data may be only in the page cache.
		// And if an fsync failed, a second fsync of the same file would falsely succeed. Rewriting the segment in place
		// would endanger its durable part, so write a new file.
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

// syncAdoptedSnapshot makes the snapshot that recovery has chosen durable, unless the log already names it. The previous
// process may have crashed before it synced that file, and recovery is about to remove the earlier snapshots.
func (l *Log) syncAdoptedSnapshot() error {
	chosen, named := &l.here.latest, &l.image.latest
	if chosen.file == 0 || (chosen.file == named.file && chosen.Same(&named.Snapshot)) {
		return nil
	}

	f, err := l.dir.Open(snapshotName(chosen.file))
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// quarantine keeps the corrupt segment and all later ones under other names. It first records in the state what is
// missing, so that a crash cannot lose that knowledge.
func (l *Log) quarantine(lost *lostPart) error {
	if lost.at > 0 {
		keep := func() error { return l.write(damagedPrefix+segmentName(lost.segment), l.lastData) }
		if err := l.withRoom(keep); err != nil {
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

// write creates and syncs a file with these contents. It does not sync the directory.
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

// replace atomically replaces segment n with data, which holds all of its frames that recovery has accepted.
func (l *Log) replace(n uint64, data []byte) error {
	if err := l.withRoom(func() error { return l.write(newName, data) }); err != nil {
		return err
	}
	if err := l.dir.Rename(newName, segmentName(n)); err != nil {
		return err
	}
	return l.dir.Sync()
}

// removeDamaged removes the quarantined files. Either nothing is missing, or a leader, which has every committed entry,
// is sending its snapshot.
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

// removeOthers removes orphaned files: segments and snapshots whose creation or removal a crash interrupted. See
// unclaimed.go for why nothing needs them.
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
		isFree := slices.ContainsFunc(l.free, func(f freeSegment) bool { return f.number == n })
		if segment && ((n >= l.state.firstSegment && n <= l.state.segments) || isFree) {
			continue
		}
		k, snapshot := snapshotNumber(name)
		switch {
		case segment && n < l.state.firstSegment:
			l.setFree(n, l.sizeOfFree(name))
		case snapshot && k == l.corruptSnapshot:
			l.damaged = true
			err = l.dir.Rename(name, damagedPrefix+name)
		case snapshot:
			err = l.disposeSnapshot(k)
		default:
			err = l.dir.Remove(name)
		}
		if err != nil {
			return err
		}
	}
	_ = l.RemoveObsolete() // a later call tries again
	return nil
}

// isOurs reports whether a Log creates files with such a name. Other files are left alone.
func isOurs(name string) bool {
	_, segment := segmentNumber(name)
	_, snapshot := snapshotNumber(name)
	return segment || snapshot || isDamaged(name) || name == newName || name == foundingName || slices.Contains(stateNames[:], name)
}
