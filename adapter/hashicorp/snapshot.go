package hashicorp

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/replica"
)

// A snapshot calls Persist at most once, and then Release exactly once.
type snapshot struct {
	mu  sync.Mutex       // held during Persist
	own raft.FSMSnapshot // nil once it is released
	err error            // why there is nothing to write
	id  string           // for the sink
	// detached means that Restore leaves it alone. Only the state machine's goroutine uses this field.
	detached bool
}

var errNoSnapshot = errors.New("the FSM's Snapshot returned neither a snapshot nor an error")

// Missing reports whether the FSM has returned neither a snapshot nor an error. Package fsmtest calls it.
func (s *snapshot) Missing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.own == nil && s.err == nil
}

// Detach keeps Restore from releasing the snapshot, as on hashicorp/raft. Package fsmtest calls it.
func (s *snapshot) Detach() { s.detached = true }

// WriteTo implements io.WriterTo. The bytes are streamed, so a second call declines.
func (s *snapshot) WriteTo(w io.Writer) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own == nil {
		return 0, cmp.Or(s.err, errNoSnapshot)
	}
	defer s.release()
	to := &sink{id: s.id, to: w}
	err := s.own.Persist(to)
	switch {
	case to.err != nil: // even if Persist has ignored it
		err = to.err
	case err == nil && to.canceled:
		err = errors.New("the snapshot was canceled, but Persist returned no error")
	}
	return to.written, err
}

// PersistTo writes the snapshot to a new sink as hashicorp/raft does. Unlike WriteTo, it trusts the result of Persist.
// Package fsmtest calls it.
func (s *snapshot) PersistTo(newSink func(id string) raft.SnapshotSink) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own == nil {
		return cmp.Or(s.err, errNoSnapshot)
	}
	defer s.release()

	to := newSink(s.id)
	if err := s.own.Persist(to); err != nil {
		return errors.Join(err, to.Cancel())
	}
	return to.Close()
}

// Close implements io.Closer. It waits for a Persist that is running.
func (s *snapshot) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.release()
	return nil
}

func (s *snapshot) release() {
	if own := s.own; own != nil {
		s.own, s.err = nil, fmt.Errorf("%w: it has been released", replica.ErrSnapshotDeclined)
		own.Release()
	}
}

// abandonAfter is how long a call may wait for a snapshot whose write has not started.
const abandonAfter = 3 * time.Second

// releaseIfBlocking releases the snapshot if stop is not called in time. A snapshot may hold a lock of the FSM, and a
// host that stops neither writes nor closes it, but does wait for Apply. s may be nil.
func (s *snapshot) releaseIfBlocking() (stop func() bool) {
	if s == nil || !s.mu.TryLock() {
		return func() bool { return false }
	}
	defer s.mu.Unlock()
	if s.own == nil {
		return func() bool { return false }
	}
	return time.AfterFunc(abandonAfter, func() { _ = s.Close() }).Stop
}

// A sink is a raft.SnapshotSink. As in a file snapshot, the first of Close and Cancel decides.
type sink struct {
	id               string
	to               io.Writer
	written          int64
	err              error
	closed, canceled bool
}

// Write implements io.Writer.
func (s *sink) Write(p []byte) (n int, err error) {
	if s.closed && s.err == nil {
		s.err = errors.New("the snapshot's sink was written to after it was closed")
	}
	if s.err == nil {
		n, s.err = s.to.Write(p)
		s.written += int64(n)
		if s.err == nil && n != len(p) {
			s.err = io.ErrShortWrite
		}
	}
	return n, s.err
}

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	s.closed = true
	return s.err
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.canceled, s.closed = s.canceled || !s.closed, true
	return nil
}

// ID implements raft.SnapshotSink.
func (s *sink) ID() string { return s.id }

// A source is the reader of Restore. It has the methods of the one that hashicorp/raft 1.7 passes.
type source struct {
	io.ReadCloser
	count atomic.Int64
}

// Read implements io.Reader.
func (s *source) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	s.count.Add(int64(n))
	return n, err
}

// Count implements raft.CountingReader.
func (s *source) Count() int64 { return s.count.Load() }

// WrappedReadCloser implements raft.ReadCloserWrapper.
func (s *source) WrappedReadCloser() io.ReadCloser { return s.ReadCloser }
