package calls

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing/iotest"

	"github.com/seaworthy-raft/seaworthy/internal/snapio/shortread"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/dirimage"
)

// save has c write its pending snapshot. end is the position of the step.
func (r *Run) save(c *replica, step Step, end int) {
	s := r.snapshots[step.Snapshot]
	if !slices.Contains(c.pending, s) {
		return
	}
	switch {
	case s.source == nil: // It has held a lock, and so has been written already.
	case step.During == duringUpdates:
		r.saveDuringUpdates(c, s, step, end)
	case step.During == duringStop, step.During == duringWriteError:
		r.saveInterrupted(c, s, step)
		return
	}
	if r.failure == nil {
		r.during(c, step, r.subject.Names.Write, func() { r.release(c, step.Snapshot, true) })
	}
}

// saveDuringUpdates writes s in another goroutine, which waits at the step's point while c continues to position end.
func (r *Run) saveDuringUpdates(c *replica, s *snapshot, step Step, end int) {
	defer r.blindIf(true)()
	method := r.subject.Names.Write
	r.tell(c, fmt.Sprintf("begins %s in another goroutine, and continues %s.", method, writeText(step.Point)))

	reached, updated, saved := make(chan struct{}), make(chan struct{}), make(chan struct{})
	w := &pointWriter{point: step.Point, reached: func() error {
		close(reached)
		if step.Point > 0 { // Otherwise both calls run freely, for the race detector.
			await(updated, lockPatience)
		}
		return nil
	}}
	c.pending = nil
	go func() {
		defer close(saved)
		w.save(s)
	}()

	r.call(c, method, nil, func() {
		select {
		case <-reached:
		case <-saved:
		}
	})
	r.batches(c, Step{}, end)
	r.syncFiles(c)
	close(updated)
	if r.join(c, method, saved) {
		c.pending = []*snapshot{s}
	}
}

// saveInterrupted writes s until, at the step's point, the host stops or the writer fails. If the state machine
// reports success all the same, the snapshot must be complete.
func (r *Run) saveInterrupted(c *replica, s *snapshot, step Step) {
	method, what := r.subject.Names.Write, "the writer fails"
	w := &pointWriter{point: max(1, step.Point), reached: func() error { return errDiskFull }}
	if step.During == duringStop {
		what = "the stop channel is closed"
		w = &pointWriter{point: step.Point, reached: func() error {
			c.host.Stop()
			return nil
		}}
	}
	r.tell(c, fmt.Sprintf("begins %s, and %s %s.", method, what, writeText(w.point)))
	c.pending = nil
	r.call(c, method, nil, func() { w.save(s) })

	// Background work may end with the stop channel, so the state need not be readable any longer.
	resume := r.blindIf(step.During == duringStop)
	switch {
	case w.err != nil && s.err == nil && s.panicked == nil:
		r.fail(c, &Failure{symptom: failed, method: method, text: method + " returns nil, although a Write has failed"})
	case w.err != nil && c.files == nil: // The local disk has failed, which ends the process in any case.
		c.broken = s.panicked != nil
		r.Retire(c.id)
	case s.declined():
		r.check(c, method, nil)
	default:
		c.pending = []*snapshot{s}
		r.release(c, step.Snapshot, true)
	}
	resume()

	if step.During == duringStop {
		r.restart(c, Step{})
	}
}

func writeText(point int) string {
	if point == 0 {
		return "at once"
	}
	return fmt.Sprintf("at Write number %d", point)
}

// A pointWriter collects a snapshot, and calls reached before the write with the number point. If that returns an
// error, so do all writes from then on. Point 0 is before the state machine is called.
type pointWriter struct {
	point   int
	reached func() error

	writes int
	err    error
	bytes  []byte
}

// save is snapshot.finish with this writer.
func (w *pointWriter) save(s *snapshot) {
	if w.point == 0 {
		w.err = w.reached()
	}
	s.panicked = protect(func() { _, s.err = s.source.WriteTo(w) })
	s.bytes = w.bytes
	if s.panicked == nil {
		s.finish(false)
	}
	s.source = nil
}

// Write implements io.Writer.
func (w *pointWriter) Write(p []byte) (int, error) {
	w.writes++
	if w.writes == w.point {
		w.err = w.reached()
	}
	if w.err != nil {
		return 0, w.err
	}
	w.bytes = append(w.bytes, p...)
	return len(p), nil
}

// recover has c restore a snapshot, if dragonboat would: never while c has one of its own to write, and on disk only
// if it has a command that c lacks.
func (r *Run) recover(c *replica, step Step) {
	s, method := r.snapshots[step.Snapshot], r.subject.Names.Restore
	if s == nil || !s.usable || s.declined() || len(c.pending) > 0 || s.at < c.at || (s.at == c.at && c.files != nil) {
		return
	}

	switch {
	case r.fuzzy && s.written > s.at: // Until the replay, there is no state that an incident could be checked against.
		r.load(c, s, Step{Short: step.Short}, nil)
		r.replayFuzzy(c, s)
	case step.During == duringLookups:
		r.overlap(c, step, method, func(readers *readers) { r.load(c, s, step, readers.awaitRound) })
	case step.During == duringStop && c.files == nil:
		r.recoverStopped(c, s, step)
		r.Retire(c.id)
		return
	case step.During == duringStop:
		r.recoverStopped(c, s, step)
		r.recoverAgain(c, s)
	case step.During == duringReadError:
		if !r.loadFailing(c, s, step) { // An error or a panic ends the process.
			r.Retire(c.id)
			return
		}
	case step.During.crashes() && c.files != nil:
		r.recoverCrashed(c, s, step)
		r.recoverAgain(c, s)
	default:
		r.load(c, s, step, nil)
	}
	r.check(c, method, nil)
	r.checkInvariant(c, method)
	r.syncFiles(c)
}

// load passes s to the state machine, and reports whether that has restored it. reached, if not nil, is called at
// the step's point.
func (r *Run) load(c *replica, s *snapshot, step Step, reached func()) (complete bool) {
	r.beginRestore(c, s, step)

	left := len(s.bytes) - len(s.bytes)*step.Point/pointMax
	var stream io.Reader = &pointReader{from: bytes.NewReader(s.bytes), left: left, reached: reached}
	if step.Short && !r.fullReads {
		stream = shortread.New(stream)
	}
	r.attempt(c, r.subject.Names.Restore, func() error {
		err := c.host.RestoreFrom(s.taken, stream)
		complete = err == nil
		if step.During == duringStop && errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	})
	if step.During == "" {
		r.noteSeparated(c, s)
	}
	return complete
}

// loadFailing is load with a reader that fails at the step's point. The state machine may not need the rest.
func (r *Run) loadFailing(c *replica, s *snapshot, step Step) (complete bool) {
	r.beginRestore(c, s, step)

	n := len(s.bytes) * step.Point / pointMax
	r.tell(c, fmt.Sprintf("gets a read error during that call, after %d of %d bytes.", n, len(s.bytes)))
	stream := io.MultiReader(bytes.NewReader(s.bytes[:n]), iotest.ErrReader(errors.New("input/output error")))
	r.call(c, r.subject.Names.Restore, nil, func() {
		_ = protect(func() { complete = c.host.RestoreFrom(s.taken, struct{ io.Reader }{stream}) == nil })
	})
	c.broken = !complete
	return complete
}

func (r *Run) replayFuzzy(c *replica, s *snapshot) {
	defer r.blindIf(true)()
	r.syncFiles(c)
	for c.at < s.written && r.failure == nil {
		r.apply(c, c.at+1)
	}
}

// recoverStopped closes the stop channel while c restores s, and shuts c down.
func (r *Run) recoverStopped(c *replica, s *snapshot, step Step) {
	complete := r.load(c, s, step, c.host.Stop)
	r.tell(c, fmt.Sprintf("has its stop channel closed during that call, after %d%% of the bytes.", step.Point))
	switch {
	case complete && c.files == nil:
		r.check(c, r.subject.Names.Restore, nil)
	case complete:
		resume := r.blindIf(true)
		r.syncFiles(c)
		resume()
	}
	r.shutDown(c)
}

// recoverCrashed crashes c while it restores s, or at least before the Sync that follows.
func (r *Run) recoverCrashed(c *replica, s *snapshot, step Step) {
	var image dirimage.Image
	if step.During == duringReadCrash {
		r.load(c, s, step, func() { image = r.image(c) })
	} else {
		image = r.interrupt(c, step, func() { r.load(c, s, step, nil) })
	}
	if image == nil { // The state machine has not read that far.
		image = r.image(c)
	}
	r.crashDuring(c, r.subject.Names.Restore, image)
}

// recoverAgain starts c after an interrupted restore of s. The host keeps s until the Sync, and restores it again if
// Open returns an older index. Nothing reads the state before that.
func (r *Run) recoverAgain(c *replica, s *snapshot) {
	index := r.reopen(c)
	if r.failure != nil || c.synced == s.at || position(r.log, index) >= s.at {
		r.resume(c, index)
		return
	}
	r.tell(c, fmt.Sprintf("starts again at index %d (Open), which is before the snapshot.", index))
	r.load(c, s, Step{}, nil)
}

// A pointReader reads a snapshot, and calls reached in the first read that leaves at most left bytes. Like dragonboat's
// reader, it returns io.EOF together with the last bytes if they do not fill the buffer.
type pointReader struct {
	from    *bytes.Reader
	left    int
	reached func()
}

// Read implements io.Reader.
func (r *pointReader) Read(p []byte) (int, error) {
	n, _ := r.from.Read(p)
	if r.reached != nil && r.from.Len() <= r.left {
		r.reached()
		r.reached = nil
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
