package trunk

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Frames follow the hellos. The checksum covers the rest of the frame.
//
//	 0        4            6      7            11
//	┌────────┬────────────┬──────┬────────────┬─────────┐
//	│ crc32c │ length:u16 │ kind │ stream:u32 │ payload │
//	└────────┴────────────┴──────┴────────────┴─────────┘
const (
	headBytes  = 11
	payloadMax = 16 << 10
)

type kind uint8

const (
	kindOpen   kind = iota + 1 // the name
	kindCredit                 // u32: more bytes that the receiver may send; the first one accepts the stream
	kindData
	kindClose // u8: a Refusal, or zero
	kindPing  // u64: the sender's clock. In place of a stream, a ping and an echo have the sender's load.
	kindEcho  // u64 u64: the clock from the ping, and the sender's
)

const (
	streamsMax = 4096
	// A trunk is closed after silentPingsMax intervals without a frame. That interrupts all groups, so it is more patient
	// than a replica's own connection.
	pingInterval   = 500 * time.Millisecond
	silentPingsMax = 8
	// Each stream may add quantum bytes to a batch, and crowdedQuantum, enough for its heartbeats, to a full one.
	quantum        = 64 << 10
	crowdedQuantum = 1 << 10
	batchBytes     = 256 << 10
	// Heartbeats wait lingerTime for each other. With fewer than lingerStreamsMin streams, the timer costs more than it saves.
	lingerTime       = time.Millisecond
	lingerStreamsMin = 32
	// unsentMax is reached only if the peer asks for answers and does not read them.
	unsentMax = 16 << 20
	// queuedMin is the rise of the round-trip time that counts as congestion.
	queuedMin = 100 * time.Millisecond
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errMalformed = errors.New("the other host has sent a malformed frame")
	errSilent    = errors.New("the other host has stopped responding")
	errUnread    = errors.New("the other host has stopped reading")
	errIdle      = errors.New("the connection was idle")
)

// trunk is a socket and its streams. Its reader never waits for a stream, or for the socket's other direction.
type trunk struct {
	mux    *Mux
	conn   net.Conn
	dialed bool
	wake   chan struct{} // the next batch is due; capacity 1
	failed chan struct{}
	heard  atomic.Bool  // a frame has arrived since the last ping
	busy   atomic.Int32 // the trunk is congested for that many more pings

	mu        sync.Mutex // also guards the streams
	err       error
	streams   map[uint32]*Stream
	last      uint32      // the latest stream that this side has opened
	out       []byte      // the next batch
	batch     uint64      // its number
	due       bool        // the writer was woken for it
	lingering *time.Timer // or nil
	waiting   []*Stream   // for the batch after it
	echo      struct{ sent, received, theirs time.Duration }
	fastest   time.Duration // round trip
	load      uint32
}

func newTrunk(m *Mux, c net.Conn, dialed bool) *trunk {
	return &trunk{mux: m, conn: c, dialed: dialed, wake: make(chan struct{}, 1), failed: make(chan struct{}),
		streams: map[uint32]*Stream{}, fastest: time.Hour}
}

// run pings the peer until the trunk fails, and returns why it has.
func (t *trunk) run() error {
	var running sync.WaitGroup
	running.Go(func() { t.fail(t.read()) })
	running.Go(func() { t.fail(t.write()) })
	config := &t.mux.config
	timer := time.NewTimer(0)
	defer timer.Stop()
	silent, pinged := 0, time.Duration(0)
	used, opened := time.Now(), uint32(0)
	for {
		select {
		case <-timer.C:
		case <-t.mux.context.Done():
			t.fail(net.ErrClosed)
		case <-t.failed:
		}
		now := config.Uptime()
		timer.Reset(pingInterval - now%pingInterval) // together with the heartbeats
		silent++
		if t.heard.Swap(false) {
			silent = 0
		}
		t.mu.Lock()
		if len(t.streams) > 0 || t.last != opened || !t.dialed {
			used, opened = time.Now(), t.last
		}
		if e := &t.echo; (e.sent < pinged && now-pinged > t.fastest+queuedMin) || e.received-e.sent > t.fastest+queuedMin {
			t.busy.Store(2)
		} else {
			t.busy.Store(max(t.busy.Load()-1, 0))
		}
		pinged = now
		t.send(kindPing, config.Load(), binary.LittleEndian.AppendUint64(nil, uint64(now)))
		err := t.err
		t.mu.Unlock()
		switch {
		case err != nil:
			_ = t.conn.Close()
			running.Wait()
			return err
		case silent >= silentPingsMax:
			t.fail(errSilent)
		case time.Since(used) >= idleMax:
			t.fail(errIdle)
		}
	}
}

// fail ends the trunk and all its streams, unless it has ended.
func (t *trunk) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return
	}
	t.err = err
	close(t.failed)
	for _, s := range t.sorted() {
		s.discard(err)
	}
}

// sorted returns the streams in a fixed order. The caller holds the lock.
func (t *trunk) sorted() (all []*Stream) {
	for _, id := range slices.Sorted(maps.Keys(t.streams)) {
		all = append(all, t.streams[id])
	}
	return all
}

// send adds a frame to the next batch, and has that written. The caller holds the lock.
func (t *trunk) send(k kind, stream uint32, payload []byte) {
	t.add(k, stream, payload)
	t.flush()
}

func (t *trunk) add(k kind, stream uint32, payload []byte) {
	le, at := binary.LittleEndian, len(t.out)
	t.out = append(le.AppendUint16(append(t.out, 0, 0, 0, 0), uint16(len(payload))), byte(k))
	t.out = append(le.AppendUint32(t.out, stream), payload...)
	le.PutUint32(t.out[at:], crc32.Checksum(t.out[at+4:], castagnoli))
}

// flush has the next batch written.
func (t *trunk) flush() {
	if !t.due && len(t.out) > 0 {
		t.due = true
		t.wake <- struct{}{}
	}
}

// linger has the next batch written after lingerTime.
func (t *trunk) linger() {
	if !t.due && t.lingering == nil {
		t.lingering = time.AfterFunc(lingerTime, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.lingering = nil
			t.flush()
		})
	}
}

// write sends batches until the trunk fails.
func (t *trunk) write() error {
	var batch []byte
	for {
		select {
		case <-t.wake:
		case <-t.failed:
			return nil
		}
		runtime.Gosched() // the groups that are runnable join this write
		t.mu.Lock()
		batch, t.out = t.out, batch[:0]
		t.batch, t.due = t.batch+1, false
		for _, s := range t.waiting {
			s.changed.Broadcast()
		}
		clear(t.waiting)
		t.waiting = t.waiting[:0]
		t.mu.Unlock()
		if _, err := t.conn.Write(batch); err != nil {
			return err
		}
		if cap(batch) > 4*batchBytes {
			batch = nil
		}
	}
}

// read delivers frames until the trunk fails.
func (t *trunk) read() error {
	le, in := binary.LittleEndian, bufio.NewReaderSize(t.conn, 64<<10)
	for {
		head, err := in.Peek(headBytes)
		if err != nil {
			return err
		}
		length := int(le.Uint16(head[4:]))
		if length > payloadMax {
			return errMalformed
		}
		frame, err := in.Peek(headBytes + length)
		if err != nil {
			return err
		}
		if le.Uint32(frame) != crc32.Checksum(frame[4:], castagnoli) {
			return errMalformed
		}
		if !t.heard.Load() {
			t.heard.Store(true)
		}
		if err := t.handle(kind(frame[6]), le.Uint32(frame[7:]), frame[headBytes:]); err != nil {
			return err
		}
		_, _ = in.Discard(len(frame)) // it is buffered
		if t.mux.unread.Load() > unreadMax {
			t.mux.shed()
		}
	}
}

func (t *trunk) handle(k kind, id uint32, payload []byte) error {
	le := binary.LittleEndian
	t.mu.Lock()
	defer t.mu.Unlock()
	switch s := t.streams[id]; {
	case t.err != nil:
		return t.err
	case len(t.out) > unsentMax:
		return errUnread
	case k == kindPing && len(payload) == 8:
		t.load = id
		t.send(kindEcho, t.mux.config.Load(), le.AppendUint64(slices.Clone(payload), uint64(t.mux.config.Uptime())))
	case k == kindEcho && len(payload) == 16:
		e := &t.echo
		e.sent, e.received, e.theirs = time.Duration(le.Uint64(payload)), t.mux.config.Uptime(), time.Duration(le.Uint64(payload[8:]))
		t.load, t.fastest = id, min(t.fastest, e.received-e.sent)
	case k == kindOpen && !t.dialed && s == nil:
		t.handleOpen(id, string(payload))
	case s == nil && k >= kindCredit && k <= kindClose: // this side has closed the stream
	case k == kindData && s.in.Len()+s.consumed+len(payload) <= window:
		s.in.Write(payload)
		t.mux.unread.Add(int64(len(payload)))
		s.wakeReader()
	case k == kindCredit && len(payload) == 4 && int64(le.Uint32(payload)) <= int64(window-s.credit):
		s.credit += int(le.Uint32(payload))
		s.accepted = true
		s.changed.Broadcast()
	case k == kindClose && len(payload) == 1:
		s.err = io.EOF
		if payload[0] != 0 {
			s.err = Refusal(payload[0])
		}
		s.wakeReader()
	default:
		return errMalformed
	}
	return nil
}

// handleOpen releases the lock while it offers the stream.
func (t *trunk) handleOpen(id uint32, name string) {
	s, refusal := t.newStream(id), RefusedBusy
	s.credit, s.accepted = window, true
	t.streams[id] = s
	if len(t.streams) <= streamsMax {
		t.mu.Unlock()
		refusal = t.mux.config.Accept(name, s)
		t.mu.Lock()
	}
	if refusal == 0 {
		s.grant(window)
		return
	}
	t.send(kindClose, id, []byte{byte(refusal)})
	s.discard(refusal)
}

// open opens a stream, and waits until the peer has accepted it.
func (t *trunk) open(ctx context.Context, name string) (*Stream, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return nil, t.err
	}
	for t.last++; t.streams[t.last] != nil; { // after four billion streams
		t.last++
	}
	s := t.newStream(t.last)
	t.streams[s.id] = s
	t.send(kindOpen, s.id, []byte(name))
	defer context.AfterFunc(ctx, s.notify)()
	for !s.accepted {
		if err := errors.Join(s.err, ctx.Err()); err != nil {
			s.close()
			return nil, err
		}
		s.changed.Wait()
	}
	return s, nil
}
