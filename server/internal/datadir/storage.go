package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/journal"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/sticky"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// Storage is what a server needs of its storage. The methods have the meaning that they have in wal.Log.
type Storage interface {
	replica.Storage
	Identity() (wal.Life, core.Boot)
	Founding() core.Configuration
	ReadCompressed(c *core.InstallSnapshot, buffer *[]byte) error
	// PrepareFetch returns nil if Append must answer the fetch.
	PrepareFetch(f *replica.Fetch) (read func())
	Usage() wal.Usage
	Mark() error
	Trim() error
	RemoveObsolete() error
	Close() error
}

// StorageOptions selects and configures a replica's storage.
type StorageOptions struct {
	// Files is Dir.Files, or a wrapper of it.
	Files vfs.Dir
	// Journal, if not nil, is shared with the other logs of a host.
	Journal *journal.Journal
	// Founding is the initial configuration of a new directory.
	Founding core.Configuration
	// SegmentBytes and Own are Config.SegmentBytes and Config.Storage.
	SegmentBytes int64
	Own          func(founding core.Configuration) (replica.Storage, error)
	Logger       *slog.Logger
	// Repaired, if not nil, is called for each repair that opening a storage has made.
	Repaired func(replica.Repair)
	// Retry repeats an update of the identity file while it lacks space or a file descriptor. Own requires it.
	Retry func(update func() error) error
	// LoadBytes is wal.Options.LoadBytes. Zero means as little as possible.
	LoadBytes uint64
}

// Files returns the directory of the write-ahead log.
func (d *Dir) Files() vfs.Dir { return d.files }

// Storage returns the replica's storage, unopened.
func (d *Dir) Storage(o *StorageOptions) (Storage, error) {
	storage, err := d.selectStorage(o)
	if err != nil {
		return nil, err
	}
	return checkedStorage{o.reportRepairs(storage), d}, nil
}

func (d *Dir) selectStorage(o *StorageOptions) (Storage, error) {
	switch i := &d.identity; {
	case o.Own == nil && i.Storage != nil:
		return nil, refusef("the log of %s is in a storage of the application; set Config.Storage", d.path)
	case o.Own == nil && o.Journal != nil:
		return o.Journal.NewLog(o.Files, d.logOptions(o)), nil
	case o.Own == nil:
		return d.newLog(o), nil
	case d.isNew:
		i.Storage = &StorageRecord{Life: newLife(), Founding: o.Founding}
	case i.Storage == nil:
		if err := d.migrate(o); err != nil {
			return nil, err
		}
	}
	d.hasOwnStorage = true
	record := *d.identity.Storage
	own, err := o.Own(record.Founding)
	if err != nil {
		return nil, fmt.Errorf("server: Config.Storage: %w", err)
	}
	return &ownStorage{Storage: own, dir: d, retry: o.Retry, record: record}, nil
}

// newLog returns the write-ahead log, unopened.
func (d *Dir) newLog(o *StorageOptions) *wal.Log { return wal.New(o.Files, d.logOptions(o)) }

func (d *Dir) logOptions(o *StorageOptions) wal.Options {
	return wal.Options{
		New:           d.isNew,
		Life:          newLife(),
		Founding:      o.Founding,
		CheckDiscard:  d.checkDiscard,
		LoadBytes:     max(o.LoadBytes, offlineLoadBytes),
		SegmentBytes:  cmp.Or(o.SegmentBytes, system.At(d.path).SegmentBytes()),
		Lock:          new(sync.Mutex),
		Background:    journal.Background,
		DefersRemoval: true,
		DefersMark:    true,
	}
}

// Volumes returns the directories whose free space the log and the snapshots use. They may be the same.
func (d *Dir) Volumes() (log, snapshots string) {
	log = d.name(logName)
	return log, cmp.Or(d.given, log)
}

// HasOwnStorage reports whether the log and the snapshots are in a Config.Storage.
func (d *Dir) HasOwnStorage() bool { return d.hasOwnStorage }

// FreeSpace measures those volumes, in bytes. Zero means that it is unknown, as it always is for a Config.Storage: the
// data directory holds none of that.
func (d *Dir) FreeSpace() (log, snapshots int64) {
	if d.hasOwnStorage {
		return 0, 0
	}

	logPath, snapshotsPath := d.Volumes()
	log = system.At(logPath).DiskFree(logPath)
	if snapshotsPath == logPath {
		return log, log
	}
	return log, system.At(snapshotsPath).DiskFree(snapshotsPath)
}

// checkDiscard keeps a log that has an unreadable file, if no leader could replace what depends on that. An intact copy of
// the file may well exist, for example after an incomplete move.
func (d *Dir) checkDiscard(file string, st *core.State) error {
	all, err := configurations(st)
	if err != nil {
		return err
	}

	// An interrupted fork may have stored its commit index but not its frame. The next attempt needs only the old history.
	isSegment := strings.HasPrefix(file, "log-")
	last, _ := endOf(st)
	if plan := d.identity.Fork; plan != nil && isSegment && last.Index >= plan.After {
		return nil
	}

	members := &all[0]
	alone := members.Joint().Alone(d.identity.ID)
	if isSegment { // the lost entries may have made any peer a voter, unless it was removed before
		for id := range d.identity.Met {
			alone = alone && !members.Has(id) && id <= members.Highest
		}
	}
	if d.identity.Fork == nil && !alone {
		return nil
	}
	return refusef("the log in %s needs the file %s, which is missing, incomplete or corrupt, and replica %d has no leader "+
		"to get the state from. Put an intact copy back, or restore a backup. To go on with whatever can still be read, use "+
		"the command recover, or server.Rescue", d.path, file, d.identity.ID)
}

// StorageRecord is the part of the identity file that describes a Config.Storage. The write-ahead log keeps the same
// facts in its own files.
type StorageRecord struct {
	Life     wal.Life           `json:"life"`
	Founding core.Configuration `json:"founding"`
	// Boots is the number of starts before the log moved to the storage.
	Boots core.Boot `json:"boots,omitempty"`
	// Used is set once the storage holds something that the replica must not forget.
	Used bool `json:"used,omitempty"`
}

// ownStorage adapts a Config.Storage.
type ownStorage struct {
	replica.Storage
	dir     *Dir
	retry   func(update func() error) error
	record  StorageRecord
	boot    core.Boot
	written int64
}

func isEmpty(st *core.State) bool {
	return st.HardState == core.HardState{} && len(st.Entries) == 0 && st.Snapshot.IsZero()
}

// Open implements replica.Storage.
func (o *ownStorage) Open() (replica.Opened, error) {
	opened, err := o.Storage.Open()
	switch empty := isEmpty(&opened.State); {
	case err != nil:
		return opened, err
	case o.dir.isNew && !empty:
		return opened, fmt.Errorf("%w: %s is new, but Config.Storage holds a log; each storage belongs to one data directory",
			ErrRefused, o.dir.path)
	case o.record.Used && empty:
		return opened, fmt.Errorf("%w: Config.Storage is empty, so the replica in %s has lost its log and votes. %s",
			ErrRefused, o.dir.path, ReplaceAdvice)
	}
	opened.Boot += o.record.Boots
	o.boot = opened.Boot
	for i := range opened.State.Entries {
		o.written += int64(opened.State.Entries[i].Bytes())
	}
	return opened, nil
}

// Append implements replica.Storage.
func (o *ownStorage) Append(w *replica.Write) error {
	w.Chunk.Compressed = nil // a storage that splits chunks for a wal.Log would pass on blocks that no longer match
	err := o.Storage.Append(w)
	if err == nil && !w.ChunkSet {
		o.written += int64(w.Bytes())
	}
	return err
}

// Sync implements replica.Storage.
func (o *ownStorage) Sync(upto uint64) error {
	if err := o.Storage.Sync(upto); err != nil || o.record.Used {
		return err
	}
	o.record.Used = true
	// An error from Sync halts the replica, which a shortage must not do.
	return o.retry(func() error {
		return o.dir.Update(func(i *Identity) { i.Storage = new(o.record) })
	})
}

// ReadCompressed implements Storage. The application's storage has only uncompressed data to offer.
func (o *ownStorage) ReadCompressed(*core.InstallSnapshot, *[]byte) error { return nil }

// PrepareFetch implements Storage. A type that merely embeds the log may change the entries that its Append returns.
func (o *ownStorage) PrepareFetch(f *replica.Fetch) (read func()) {
	log, ok := o.Storage.(*wal.Log)
	if !ok {
		return nil
	}
	return log.PrepareFetch(f)
}

func (o *ownStorage) Identity() (wal.Life, core.Boot) { return o.record.Life, o.boot }
func (o *ownStorage) Founding() core.Configuration    { return o.record.Founding }
func (o *ownStorage) Usage() wal.Usage                { return wal.Usage{Written: o.written} }
func (o *ownStorage) RemoveObsolete() error           { return nil }
func (o *ownStorage) Mark() error                     { return nil }
func (o *ownStorage) Trim() error                     { return nil }
func (o *ownStorage) Close() error                    { return closeIfCloser(o.Storage) }

func closeIfCloser[T any](v T) error {
	if c, ok := any(v).(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// migrate moves the write-ahead log into Config.Storage. It takes effect when the identity file is saved.
func (d *Dir) migrate(o *StorageOptions) (err error) {
	log := d.newLog(o)
	from, err := openStorage(checkedStorage{o.reportRepairs(log), d})
	if err != nil {
		return errors.Join(err, log.Close())
	}
	to, err := o.Own(log.Founding())
	if err == nil {
		err = errors.Join(copyLog(to, from), closeIfCloser(to))
	}
	if err := errors.Join(err, log.Close()); err != nil {
		return fmt.Errorf("server: move the log of %s to Config.Storage: %w", d.path, err)
	}
	life, boots := log.Identity()
	record := &StorageRecord{Life: life, Founding: log.Founding(), Boots: boots, Used: !isEmpty(&from.state)}
	if err := d.Update(func(i *Identity) { i.Storage = record }); err != nil {
		return err
	}
	o.Logger.Info("the log has moved to the application's storage")

	// The storage has synced its copy, and the identity names it. Files that were not copied stay.
	names, err := d.files.Names()
	for _, name := range names {
		if logFile.MatchString(name) {
			err = errors.Join(err, d.files.Remove(name))
		}
	}
	return err
}

// logFile matches the files that hold the content of a write-ahead log.
var logFile = regexp.MustCompile(`^(vote-[01]|founding|log-[0-9a-f]{16}|snapshot-[0-9]+)$`)

// copyLog writes the content of from into the empty storage to.
func copyLog(storage replica.Storage, from *openLog) error {
	to, err := openStorage(storage)
	if err != nil {
		return err
	}
	if !isEmpty(&to.state) {
		return fmt.Errorf("%w: both hold a log. If an earlier move was interrupted, empty the storage", ErrRefused)
	}

	at := from.state.Snapshot
	w := replica.Write{Mark: core.LogMark{Term: at.Term, Index: at.Index}}
	if !at.IsZero() {
		data, err := from.OpenSnapshot(&at)
		if err != nil {
			return err
		}
		source := &sticky.Source{From: stream{data}} // the log is removed afterwards, so its errors must not get lost
		err = to.SaveSnapshot(&at, source)
		err = errors.Join(cmp.Or(err, source.Err()), data.Close())
		if err != nil {
			return err
		}
		w.PublishSet, w.Publish, w.Reset, w.ResetTo = true, at, true, at
	}

	var bytes uint64
	for e, err := range from.entries(0) {
		if err == nil && bytes >= pageBytes {
			err = to.write(&w)
			w = replica.Write{}
			bytes = 0
		}
		if err != nil {
			return err
		}
		w.Entries = append(w.Entries, e)
		w.Mark = core.LogMark{Term: e.Term, Index: e.Index}
		bytes += e.Bytes()
	}

	w.HardStateSet = true
	w.HardState = from.state.HardState
	return to.write(&w)
}
