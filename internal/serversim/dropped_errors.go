package serversim

import (
	"bufio"
	"io"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
)

// In a plan with DropsErrors, the state machines handle their snapshots as carelessly as Go code often does. The errors
// that they drop are the library's own, so it must notice them without their help.

// streamFaults holds the disk faults in effect that also aim at the streams of snapshots. Few of a disk's operations happen
// within WriteTo or Restore, so an error would seldom reach a state machine by chance.
type streamFaults struct {
	mu     sync.Mutex
	active []*hardware.Failure
}

// aimAtStreams makes half of the snapshots that are written, or restored if f.Reads is set, meet one error like those of f,
// until end is called.
func (w *World) aimAtStreams(f hardware.Failure) (end func()) {
	aimed := &hardware.Failure{Disk: f.Disk, Err: f.Err, Reads: f.Reads, Volume: hardware.IsSnapshot, Extent: hardware.Once, Odds: 1}
	if f.Reads { // the log repeats a failed read
		aimed.Extent = hardware.SameSite
	}
	s := &w.streamFaults
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = append(s.active, aimed)

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.active = slices.DeleteFunc(s.active, func(other *hardware.Failure) bool { return other == aimed })
	}
}

// strikeStream may begin a fault for a stream that is being written or read. The fault lasts until end is called.
func (w *World) strikeStream(reads bool) (end func()) {
	s := &w.streamFaults
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.IndexFunc(s.active, func(f *hardware.Failure) bool { return f.Reads == reads })
	if i < 0 || w.IntN(2) == 0 {
		return func() {}
	}
	return w.injector.Begin(*s.active[i])
}

// CarelessSnapshot returns a snapshot like s. In a plan with DropsErrors, it ignores the errors of its destination, and
// returns a wrong count.
func (w *World) CarelessSnapshot(s io.WriterTo) io.WriterTo {
	if !w.Plan.DropsErrors {
		return s
	}
	return &carelessSnapshot{world: w, snapshot: s, buffered: w.IntN(2) == 0, count: int64(w.IntN(2) * w.IntN(1<<20))}
}

type carelessSnapshot struct {
	world    *World
	snapshot io.WriterTo
	// buffered loses everything after the first error, as a bufio.Writer with a deferred Flush does. Otherwise the
	// writes go on, as unchecked prints do.
	buffered bool
	count    int64
}

// WriteTo implements io.WriterTo. It returns only the snapshot's own errors.
func (s *carelessSnapshot) WriteTo(w io.Writer) (int64, error) {
	defer s.world.strikeStream(false)()
	if s.buffered {
		buffer := bufio.NewWriter(w)
		defer buffer.Flush()
		w = buffer
	}

	_, err := s.snapshot.WriteTo(uncheckedWriter{w})
	return s.count, err
}

// Close implements io.Closer.
func (s *carelessSnapshot) Close() error {
	if c, ok := s.snapshot.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

type uncheckedWriter struct{ to io.Writer }

func (w uncheckedWriter) Write(b []byte) (int, error) {
	_, _ = w.to.Write(b)
	return len(b), nil
}

// CarelessRestore calls restore. In a plan with DropsErrors, it takes a read error for the end of the snapshot, and is
// content with the state that it has by then.
func (w *World) CarelessRestore(r io.Reader, restore func(io.Reader) error) error {
	if !w.Plan.DropsErrors {
		return restore(r)
	}

	defer w.strikeStream(true)()
	unchecked := &uncheckedReader{from: r}
	err := restore(unchecked)
	if unchecked.failed {
		return nil
	}
	return err
}

type uncheckedReader struct {
	from   io.Reader
	failed bool
}

func (r *uncheckedReader) Read(b []byte) (int, error) {
	n, err := r.from.Read(b)
	if err != nil && err != io.EOF {
		r.failed = true
		err = io.EOF
	}
	return n, err
}
