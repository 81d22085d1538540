package bolt

import (
	"bytes"
	"os"
	"time"
)

// Space returns in two stages, both in short steps on one goroutine that runs only while there is work:
//
//   - Collection deletes garbage, so that bbolt reuses its pages.
//   - Compaction copies the keys to a new file, because bbolt never shrinks one. Meanwhile the old file stays complete,
//     and writes to keys that were copied already go to both. A compaction can thus be abandoned at any time.

// reclaimer is the state of that goroutine.
type reclaimer struct {
	running bool
	next    *file  // the copy, during a compaction
	copied  []byte // next has the keys before this one
	retired *file  // the previous file, until its views are closed

	// A compaction waits until deletions have paused for settle. waitedAt is file.used when that wait began.
	settle    time.Duration
	waitedAt  int64
	failed    time.Time                            // when a compaction last failed
	failures  int                                  // in a row
	onFailure func(err error, retry time.Duration) // or nil
}

const (
	// A file is compacted when it has lost a third of its largest content, and at least wasteBytesMin. Every byte
	// that is copied is thus paid for by half a byte that was deleted.
	wasteBytesMin = 4 << 20
	// It is also compacted when it has more than spansMin spans, plus one for each spanBytes.
	spansMin  = 1024
	spanBytes = 64 << 10

	settleTime = 500 * time.Millisecond
	// retryTime is the pause after a failure, which is usually a full disk. For a compaction it doubles
	// retryDoublings times.
	retryTime      = 30 * time.Second
	retryDoublings = 4
)

func (f *file) wasteful() bool {
	return f.cleared || f.peak-f.used >= max(f.peak/3, f.wasteMin) || int64(len(f.spans)) > spansMin+f.used/spanBytes
}

// collectable reports whether there is garbage that no view can read.
func (f *file) collectable() bool {
	return len(f.garbage) > 0 && (len(f.views) == 0 || f.views[0].generation > f.garbage[0].generation)
}

// hasWork reports whether a step would have anything to do.
func (e *Engine) hasWork() bool {
	r := &e.reclaim
	return e.err == nil && e.file.unverified == nil && (r.next != nil || e.file.collectable() ||
		(r.retired == nil && e.file.wasteful()) || (r.retired != nil && len(r.retired.views) == 0))
}

func (e *Engine) maybeReclaim() {
	if e.reclaim.running || !e.hasWork() {
		return
	}
	e.reclaim.running = true
	e.worker.Go(func() {
		for {
			began := time.Now()
			pause, more := e.step()
			if !more {
				return
			}
			select { // commands get at least half of the time
			case <-e.closed:
				return
			case <-time.After(max(pause, min(time.Since(began), settleTime))):
			}
		}
	})
}

// step does a few milliseconds of work, and returns how long to pause afterwards.
func (e *Engine) step() (pause time.Duration, more bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	r, f := &e.reclaim, e.file
	r.running = e.hasWork()
	if !r.running {
		return 0, false
	}
	mayCompact := r.retired == nil && time.Since(r.failed) >= r.retryAfter()
	var err error
	switch {
	case r.retired != nil && len(r.retired.views) == 0:
		e.unlocked(func() { _ = r.retired.close() }) // its content is no longer needed
		r.retired = nil
	case r.next != nil:
		if err = guarded(e.name, nil, e.copySome); err == nil && r.next != nil && bytes.Equal(r.copied, lastKey) {
			e.finishCompaction()
		}
	case f.collectable() && !(f.cleared && mayCompact):
		err = guarded(e.name, nil, f.collectSome)
	case !mayCompact:
		pause = r.settle
	case !f.cleared && (r.waitedAt == 0 || f.used < r.waitedAt-r.waitedAt/64):
		r.waitedAt, pause = f.used, r.settle
	default:
		e.beginCompaction()
	}
	if isFull(err) {
		pause = retryTime
	} else if e.err == nil {
		e.err = err
	}
	return pause, true
}

// unlocked runs a slow operation of the file system without blocking commands.
func (e *Engine) unlocked(f func()) {
	e.mu.Unlock()
	defer e.mu.Lock()
	f()
}

// collectSome deletes one transaction's worth of garbage.
func (f *file) collectSome() error {
	if err := f.begin(); err != nil {
		return err
	}
	g := &f.garbage[0]
	var names [][]byte
	c := f.keys.Cursor()
	for k, _ := c.Seek(g.from); k != nil && bytes.Compare(k, g.end) < 0 && len(names) < changesMax; k, _ = c.Next() {
		names = append(names, bytes.Clone(k))
	}
	if len(names) == 0 {
		f.garbage = f.garbage[1:]
		return nil
	}
	for i := 0; i < len(names) && !f.due(); i++ {
		if err := f.write(names[i], nil); err != nil {
			return err
		}
		g.from = names[i]
	}
	return f.commit()
}

func (e *Engine) beginCompaction() {
	r, name := &e.reclaim, e.name+CompactSuffix
	if e.file.name == name {
		name = e.name
	}
	var next *file
	var err error
	durable, dir := e.file.durable, e.file.dir
	e.unlocked(func() {
		if err = dir.Check(); err != nil {
			return
		}
		if next, err = create(name, mapBytes(name), durable); err != nil {
			next, err = create(name, 0, durable) // a middling map could take the address space that the heap needs
		}
	})
	r.next, r.copied, r.waitedAt = next, nil, 0
	if err != nil {
		r.fail(err)
	}
}

// copySome copies one transaction's worth of keys.
func (e *Engine) copySome() error {
	r := &e.reclaim
	err := e.file.begin()
	if err != nil {
		return err
	}
	from := r.copied
	r.copied = lastKey
	_ = e.file.visit(from, lastKey, false, func(key, value []byte) bool { // a verified file has no errors
		if r.next.due() {
			r.copied = bytes.Clone(key)
			return false
		}
		err = r.next.set(key, bytes.Clone(value))
		return err == nil
	})
	if err == nil {
		err = r.next.commit()
	}
	if err != nil {
		e.failCompaction(err)
	}
	return nil
}

// mirror repeats a write in the copy, if the compaction has passed its key.
func (e *Engine) mirror(key, value []byte) {
	next := e.reclaim.next
	if next == nil || bytes.Compare(key, e.reclaim.copied) >= 0 {
		return
	}
	err := next.set(key, value)
	if err == nil && next.due() {
		err = next.commit()
	}
	if err != nil {
		e.failCompaction(err)
	}
}

func (e *Engine) finishCompaction() {
	r := &e.reclaim
	if err := e.seal(); err != nil {
		e.failCompaction(err)
		return
	}
	r.failures = 0
	old, next := e.file, r.next
	e.file, r.retired, r.next = next, old, nil
	if next.name == e.name || next.dir.Check() != nil {
		return
	}
	var err error
	e.unlocked(func() { err = os.Rename(next.name, e.name) }) // seal has made the copy complete and durable
	if err == nil {                                           // Windows cannot rename an open file, so there the two names alternate
		old.name, next.name = "", e.name
	}
}

// abandonCompaction removes the copy, and reports whether there was one.
func (e *Engine) abandonCompaction() bool {
	next := e.reclaim.next
	e.reclaim.next = nil
	if next != nil {
		_ = next.close() // nothing depends on it
	}
	return next != nil
}

// failCompaction abandons the compaction, and postpones the next one.
func (e *Engine) failCompaction(cause error) bool {
	if !e.abandonCompaction() {
		return false
	}
	e.reclaim.fail(cause)
	return true
}

func (r *reclaimer) fail(cause error) {
	r.failed = time.Now()
	r.failures++
	if r.onFailure != nil {
		r.onFailure(cause, r.retryAfter())
	}
}

func (r *reclaimer) retryAfter() time.Duration {
	return retryTime << min(max(r.failures-1, 0), retryDoublings)
}

// OnCompactionFailure has report called with the cause of each failed compaction, and the pause before the next. The
// engine keeps working meanwhile. report must not call the engine.
func (d *Durable) OnCompactionFailure(report func(err error, retry time.Duration)) {
	d.engine.mu.Lock()
	defer d.engine.mu.Unlock()
	d.engine.reclaim.onFailure = report
}
