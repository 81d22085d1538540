package trunk

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Refusal is why a host has not accepted a stream.
type Refusal uint8

const (
	RefusedBusy    Refusal = iota + 1
	RefusedAbsent          // it has no replica of the group
	RefusedStopped         // its replica is stopped, starting or has failed
	RefusedRemoved         // the group was removed
)

func (r Refusal) Error() string {
	switch r {
	case RefusedAbsent:
		return "the host has no replica of this group"
	case RefusedStopped:
		return "the host's replica of this group is not running"
	case RefusedRemoved:
		return "the host reports that this group was removed"
	}
	return "the host is busy"
}

const (
	// window bounds the bytes that a stream has sent, and whose reading its peer has not confirmed.
	window = 4 << 20
	// keptBytes bounds the buffer that an idle stream keeps.
	keptBytes = 32 << 10
)

// Stream is a connection within a trunk. It implements net.Conn and serverenv.Stream.
type Stream struct {
	trunk   *trunk
	id      uint32
	lingers atomic.Bool

	// Guarded by trunk.mu.
	changed           sync.Cond
	accepted          bool
	reader            func() // see WhenReadable
	err               error  // for writes, and for reads once in is empty
	in                bytes.Buffer
	consumed          int    // bytes that were read, and not yet granted again
	credit            int    // bytes that may be sent
	batch             uint64 // the latest that has data of this stream
	queued            int    // bytes in that batch
	readEnd, writeEnd deadline
}

func (t *trunk) newStream(id uint32) *Stream {
	s := &Stream{trunk: t, id: id}
	s.changed.L = &t.mu
	return s
}

func (s *Stream) notify() {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	s.changed.Broadcast()
}

// Read implements net.Conn.
func (s *Stream) Read(p []byte) (int, error) {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	for ; s.in.Len() == 0; s.changed.Wait() {
		if s.err != nil {
			return 0, s.err
		} else if s.readEnd.passed() {
			return 0, os.ErrDeadlineExceeded
		}
	}
	n, _ := s.in.Read(p) // it is not empty
	if s.in.Len() == 0 && s.in.Cap() > keptBytes {
		s.in = bytes.Buffer{}
	}
	s.trunk.mux.unread.Add(int64(-n))
	s.consumed += n
	if s.consumed >= window/16 && s.err == nil {
		s.grant(s.consumed)
		s.consumed = 0
	}
	return n, nil
}

// WhenReadable implements serverenv.Stream.
func (s *Stream) WhenReadable(f func()) {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	s.reader = f
	if s.in.Len() > 0 || s.err != nil {
		s.wakeReader()
	}
}

// wakeReader announces data or an error.
func (s *Stream) wakeReader() {
	s.changed.Broadcast()
	if s.reader != nil {
		go s.reader()
		s.reader = nil
	}
}

func (s *Stream) grant(n int) {
	s.trunk.send(kindCredit, s.id, binary.LittleEndian.AppendUint32(nil, uint32(n)))
}

// Write implements net.Conn.
func (s *Stream) Write(b []byte) (n int, err error) {
	t := s.trunk
	t.mu.Lock()
	defer t.mu.Unlock()
	for ; ; s.changed.Wait() {
		if s.err != nil {
			return n, s.err
		} else if s.writeEnd.passed() {
			return n, os.ErrDeadlineExceeded
		}
		n += s.put(b[n:])
		t.flush()
		if n == len(b) {
			return n, nil
		}
		if s.credit > 0 && !slices.Contains(t.waiting, s) {
			t.waiting = append(t.waiting, s)
			t.busy.Store(2)
		}
	}
}

// TryWrite implements serverenv.Stream.
func (s *Stream) TryWrite(b []byte) int {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	if s.err != nil {
		return 0
	}
	t, n := s.trunk, s.put(b)
	if s.lingers.Swap(false) && len(t.streams) >= lingerStreamsMin {
		t.linger()
	} else {
		t.flush()
	}
	return n
}

// Linger implements serverenv.Stream.
func (s *Stream) Linger() { s.lingers.Store(true) }

// put adds as much of b to the next batch as the stream's credit and its share of the batch allow.
func (s *Stream) put(b []byte) int {
	t, share := s.trunk, quantum
	if s.batch != t.batch {
		s.batch, s.queued = t.batch, 0
	}
	if len(t.out) >= batchBytes {
		share = crowdedQuantum
	}
	n := max(min(len(b), s.credit, share-s.queued), 0)
	for payload := range slices.Chunk(b[:n], payloadMax) {
		t.add(kindData, s.id, payload)
	}
	s.credit, s.queued = s.credit-n, s.queued+n
	return n
}

// Close implements net.Conn. It does not block. The peer can still read what was written.
func (s *Stream) Close() error {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	s.close()
	return nil
}

func (s *Stream) close() {
	if s.err == nil {
		s.trunk.send(kindClose, s.id, []byte{0})
	}
	s.discard(net.ErrClosed)
}

// discard frees the stream.
func (s *Stream) discard(err error) {
	if t := s.trunk; t.streams[s.id] == s {
		delete(t.streams, s.id)
	}
	s.trunk.mux.unread.Add(int64(-s.in.Len()))
	s.in, s.err = bytes.Buffer{}, err
	s.readEnd.set(time.Time{}, nil)
	s.writeEnd.set(time.Time{}, nil)
	s.wakeReader()
}

// Congested implements serverenv.Stream.
func (s *Stream) Congested() bool { return s.trunk.busy.Load() > 0 }

// Echo implements serverenv.Stream.
func (s *Stream) Echo() (sent, received, theirs time.Duration) {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	e := &s.trunk.echo
	return e.sent, e.received, e.theirs
}

// ConnectionState returns the trunk's TLS state, or zero. Each group checks the peer's certificate against its members.
func (s *Stream) ConnectionState() tls.ConnectionState {
	if secure, ok := s.trunk.conn.(interface{ ConnectionState() tls.ConnectionState }); ok {
		return secure.ConnectionState()
	}
	return tls.ConnectionState{}
}

func (s *Stream) LocalAddr() net.Addr                { return s.trunk.conn.LocalAddr() }
func (s *Stream) RemoteAddr() net.Addr               { return s.trunk.conn.RemoteAddr() }
func (s *Stream) SetDeadline(t time.Time) error      { return s.setDeadlines(t, &s.readEnd, &s.writeEnd) }
func (s *Stream) SetReadDeadline(t time.Time) error  { return s.setDeadlines(t, &s.readEnd) }
func (s *Stream) SetWriteDeadline(t time.Time) error { return s.setDeadlines(t, &s.writeEnd) }

func (s *Stream) setDeadlines(at time.Time, all ...*deadline) error {
	s.trunk.mu.Lock()
	defer s.trunk.mu.Unlock()
	for _, d := range all {
		if passed := d.set(at, s.notify); passed {
			s.changed.Broadcast()
		}
	}
	return nil
}

// deadline ends the waiting of reads or writes. The zero value never does.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

// set has notify called at the given time, unless that has passed. Within testing/synctest, a timer that is due at once
// can crash the race detector of Go 1.26.
func (d *deadline) set(at time.Time, notify func()) (passed bool) {
	if d.timer != nil {
		d.timer.Stop()
	}
	*d = (deadline{at: at})
	if at.IsZero() {
		return false
	}

	left := time.Until(at)
	if left > 0 {
		d.timer = time.AfterFunc(left, notify)
	}
	return left <= 0
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }
