// Package journal lets the write-ahead logs of one host share their fsyncs. Each log hands the end that it has not
// synced, its tail, to the journal, which writes the tails of all waiting logs at once. A log syncs its own files when its
// tail is large or a minute old, while it is the only busy log, and while the journal is full or has failed. So no log
// ever waits for another.
//
// This package has the goroutines. Package tailstore has the files, package logtail the seam to package wal, and
// docs/internals/design.md the argument.
package journal

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/journal/tailstore"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// The bounds of a host.
const (
	tailBytes    = 64 << 10
	tableBytes   = 1024 * tailBytes
	segmentBytes = 8 << 20
	// compactSegments is how many segments the journal fills between compactions.
	compactSegments = 8
	// reserveBytes is the disk space that the logs allocate in advance.
	reserveBytes = 512 << 20
)

const (
	// aloneStores is the number of consecutive tails after which a log counts as the only busy one.
	aloneStores = 8
	// gatherRounds bounds how often a sync is put off for more tails.
	gatherRounds = 8
	// fullPause is how long the logs sync themselves after the journal was full. Each attempt may fill the disk briefly.
	fullPause = time.Second
	// tailAge bounds how long a write is only in the journal, and so what a journal that is lost takes with it.
	tailAge = time.Minute
)

// MarkDelay is how long after a sync the owner of a log calls wal.Log.Mark. No write waits for a mark then, and a busy log
// needs few of them.
const MarkDelay = 10 * time.Millisecond

// Status describes a journal.
type Status struct {
	// Syncs counts the journal's writes, Writes the syncs of logs that they have replaced, and Checkpoints the times that a
	// log has then synced its own files.
	Syncs, Writes, Checkpoints uint64
	// Bytes is the size of what a restart would replay, and BufferedBytes that of the tails in memory.
	Bytes, BufferedBytes int64
	// Corruptions and TornWrites count what Open has repaired.
	Corruptions, TornWrites uint64
	// Bypassed is set while the logs sync themselves because the journal is full or has failed.
	Bypassed bool
}

// Journal is an open journal. Its methods are safe for concurrent use.
type Journal struct {
	dir     system.LogDir
	file    *tailstore.File // owned by run
	id      uint64
	tailAge time.Duration
	logger  *slog.Logger
	members atomic.Int64
	wake    chan struct{}
	stop    chan struct{}
	done    chan struct{}
	close   func() error

	mu     sync.Mutex
	table  *tailstore.Table
	owners map[logtail.Life]*member // the open logs
	next   *batch                   // nil if no change waits
	latest *member
	streak int // the number of consecutive tails from latest
	status Status
}

// A batch is the outcome of the changes that share a sync.
type batch struct {
	done    chan struct{}
	durable bool
	tails   uint64
}

// Open opens and locks the journal in the directory path, and creates it if necessary. A damaged or missing journal is
// no error: the logs that depended on it report missing entries when they are opened.
func Open(path string, logger *slog.Logger) (*Journal, error) {
	o := tailstore.Options{TailBytes: tailBytes, TableBytes: tableBytes, Log: wal.Options{SegmentBytes: segmentBytes}}
	age := tailAge
	if n := system.At(path).SegmentBytes(); n != 0 { // a simulation
		o.Log.SegmentBytes, o.TailBytes, age = n, int(min(n/16, tailBytes)), tailAge/10
	}
	o.CompactBytes = compactSegments * o.Log.SegmentBytes
	return open(path, logger, o, age)
}

func open(path string, logger *slog.Logger, o tailstore.Options, age time.Duration) (*Journal, error) {
	dir, err := system.OpenLog(path)
	if err != nil {
		return nil, err
	}
	for i := range o.Log.Life {
		o.Log.Life[i] = byte(rand.Uint32()) // unique, not secret, and a simulation can seed it
	}
	o.Log.Lock, o.Log.Background = new(sync.Mutex), Background
	o.Log.DefersMark = true
	aside := fmt.Sprintf("%s.damaged-%x", path, o.Log.Life[:4])
	o.SetAside = func() error { return copyFiles(dir, aside) }
	j := &Journal{dir: dir, logger: logger, tailAge: age, wake: make(chan struct{}, 1), stop: make(chan struct{}),
		done: make(chan struct{}), owners: map[logtail.Life]*member{}}
	j.file, j.table, err = tailstore.Open(scarceDir{dir}, o)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the journal in %s: %w", path, err), dir.Close())
	}
	if j.file.Damage != nil {
		logger.WarnContext(cause.JournalDamaged.Context(),
			"the journal is damaged; groups that were not stopped cleanly get their latest entries from their leaders",
			"path", path, "copy", aside, "error", j.file.Damage)
		j.status.Corruptions++
	}
	for _, r := range j.file.Repairs {
		logger.Warn("the journal was repaired", "path", path, "file", r.File, "offset", r.Offset, "repair", r.Kind.String(),
			"detail", r.What)
		if r.Kind == replica.RepairTorn {
			j.status.TornWrites++
		} else {
			j.status.Corruptions++
		}
	}
	j.id, j.status.Bytes, j.close = j.file.ID(), j.file.Bytes(), sync.OnceValue(j.shutDown)
	go j.run()
	return j, nil
}

// Background is wal.Options.Background.
func Background(task func()) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		task()
	}()
	return func() { <-done }
}

// Status returns the current status.
func (j *Journal) Status() Status {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.status.BufferedBytes = int64(j.table.Bytes())
	return j.status
}

// Close closes the journal. Logs that are still open sync themselves from then on. A full disk is no error. Close is
// idempotent.
func (j *Journal) Close() error { return j.close() }

func (j *Journal) shutDown() error {
	close(j.stop)
	<-j.done
	j.mu.Lock()
	image := j.table.Image()
	j.mu.Unlock()

	// A copy-on-write file system can refuse even an overwrite, and the file repeats that error ever after. It has cost
	// nothing: what the journal has acknowledged is durable, and the logs have synced the rest themselves.
	err := j.file.Close(image)
	if errors.Is(err, vfs.ErrFull) {
		err = nil
	}
	return errors.Join(err, j.dir.Close())
}

// enqueue returns the batch of the change that was just made. The caller holds mu.
func (j *Journal) enqueue() *batch {
	if j.next == nil {
		j.next = &batch{done: make(chan struct{})}
		select {
		case j.wake <- struct{}{}:
		default:
		}
	}
	return j.next
}

// run writes the batches, until the journal is closed or has failed.
func (j *Journal) run() {
	defer close(j.done)
	saved := make(chan *tailstore.Compaction, 1)
	var saving sync.WaitGroup
	defer saving.Wait()
	defer j.bypass(true)
	var spare []byte
	var markDue <-chan time.Time
	for full := false; ; {
		select {
		case <-j.stop:
			return
		case c := <-saved:
			_ = j.file.Finish(c) // Write reports a failure that lasts
			j.mu.Lock()
			j.status.Bytes = j.file.Bytes()
			j.mu.Unlock()
			continue
		case <-markDue:
			markDue = nil
			_ = j.file.Mark() // likewise
			continue
		case <-j.wake:
		}
		j.gather()
		image, err := j.write(&spare)
		if markDue == nil {
			markDue = time.After(MarkDelay)
		}
		if image != nil {
			c := j.file.Compact(image)
			saving.Go(func() {
				c.Save()
				saved <- c
			})
		}
		wasFull := full
		full = errors.Is(err, replica.ErrFull)
		switch {
		case err == nil && wasFull:
			j.logger.Info("the journal is being written again")
		case err != nil && !(full && wasFull):
			j.logger.ErrorContext(cause.JournalBypassed.Context(),
				"the journal cannot be written; each group syncs its own log, which is slower", "error", err)
		}
		if err != nil && !(full && j.pause()) {
			return
		}
	}
}

// gather lets the goroutines that are ready run first, for as long as they add tails to the next batch. A busy host thus
// has large batches even if its disk is fast, and an idle one does not wait.
func (j *Journal) gather() {
	for round, before := 0, -1; round < gatherRounds; round++ {
		runtime.Gosched()
		j.mu.Lock()
		now := j.table.BatchBytes()
		j.mu.Unlock()
		if now == before {
			return
		}
		before = now
	}
}

// write writes the next batch, and returns an image if a compaction is due.
func (j *Journal) write(spare *[]byte) (image tailstore.Image, err error) {
	j.mu.Lock()
	b, changes := j.next, j.table.Take(*spare)
	j.next = nil
	if j.file.Due() {
		image = j.table.Image()
	}
	j.mu.Unlock()
	err = j.file.Write(changes)
	*spare = changes
	if cap(changes) > 1<<20 {
		*spare = nil
	}
	if b == nil {
		return image, err
	}
	j.mu.Lock()
	b.durable = err == nil
	if b.durable {
		j.status.Syncs++
		j.status.Writes += b.tails
	}
	j.status.Bytes, j.status.Bypassed = j.file.Bytes(), err != nil
	j.mu.Unlock()
	close(b.done)
	return image, err
}

// pause bypasses the journal for a while. It returns false if the journal is closed first.
func (j *Journal) pause() bool {
	j.bypass(true)
	_ = j.file.Mark() // Write reports a failure that lasts
	select {
	case <-j.stop:
		return false
	case <-time.After(fullPause):
		j.bypass(false)
		return true
	}
}

// bypass sets Status.Bypassed, and fails the batch that waits.
func (j *Journal) bypass(on bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.status.Bypassed = on
	if j.next != nil {
		j.table.Take(nil)
		close(j.next.done)
		j.next = nil
	}
}

// Remove deletes the data directory of a stopped replica, and then what the journal holds for it. The caller must
// know that no closed copy of the directory needs that.
func (j *Journal) Remove(path string) error {
	life, known, err := LifeOf(filepath.Join(path, "log"))
	if err != nil {
		return err
	}
	sys := system.At(path)
	if err := sys.RemoveAll(path); err != nil {
		return err
	}
	if err := sys.SyncDir(filepath.Dir(path)); err != nil || !known {
		return err
	}
	j.mu.Lock()
	if j.owners[life] != nil { // the tail is that of an open copy
		j.mu.Unlock()
		return nil
	}
	if j.status.Bypassed {
		j.table.Release(life) // the next compaction makes that durable
		j.mu.Unlock()
		return nil
	}
	j.table.Forget(life)
	b := j.enqueue()
	j.mu.Unlock()
	<-b.done
	return nil
}
