package main

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

const (
	// queueMax bounds the messages that wait for one peer, each of which core.Limits bounds. Further ones are dropped.
	queueMax = 256
	// peerTimeout is how long a dial or a write may take before the connection counts as broken.
	peerTimeout = time.Second
)

// A transport carries messages over TCP, with one connection in each direction. The first frame of a connection is the
// sender's address, and every other is a message. Delivery is best effort.
type transport struct {
	ctx        context.Context
	goroutines *sync.WaitGroup
	address    string
	arrivals   chan arrival
	queues     map[string]chan []byte // by address; the caller of send owns the map
}

type arrival struct {
	message core.Message
	from    string
}

// newTransport starts a transport whose goroutines end with ctx.
func newTransport(ctx context.Context, goroutines *sync.WaitGroup, address string, l net.Listener) *transport {
	t := &transport{ctx: ctx, goroutines: goroutines, address: address, arrivals: make(chan arrival),
		queues: map[string]chan []byte{}}
	goroutines.Go(func() { t.accept(l) })
	goroutines.Go(func() {
		<-ctx.Done()
		l.Close()
	})
	return t
}

// send encodes m at once, because the core reuses its memory. It never blocks.
func (t *transport) send(address string, m *core.Message) {
	queue := t.queues[address]
	if queue == nil {
		queue = make(chan []byte, queueMax)
		t.queues[address] = queue
		t.goroutines.Go(func() {
			for t.ctx.Err() == nil {
				t.connect(address, queue)
			}
		})
	}

	select {
	case queue <- wire.AppendFrame(nil, wire.AppendMessage(nil, m)):
	default:
	}
}

// connect waits for a frame, dials, and sends frames until the connection breaks. A failure loses the current frame.
func (t *transport) connect(address string, queue chan []byte) {
	frame, ok := t.next(queue)
	if !ok {
		return
	}
	dialer := net.Dialer{Timeout: peerTimeout}
	conn, err := dialer.DialContext(t.ctx, "tcp", address)
	if err != nil {
		return
	}
	defer conn.Close()

	frame = append(wire.AppendFrame(nil, []byte(t.address)), frame...)
	for ok {
		_ = conn.SetWriteDeadline(time.Now().Add(peerTimeout)) // if this fails, so does Write
		_, err := conn.Write(frame)
		if err != nil {
			return
		}
		frame, ok = t.next(queue)
	}
}

func (t *transport) next(queue chan []byte) (frame []byte, ok bool) {
	select {
	case frame := <-queue:
		return frame, true
	case <-t.ctx.Done():
		return nil, false
	}
}

func (t *transport) accept(l net.Listener) {
	for t.ctx.Err() == nil {
		conn, err := l.Accept()
		if err != nil {
			time.Sleep(tick) // the process may be out of file descriptors
			continue
		}
		t.goroutines.Go(func() { t.receive(conn) })
	}
}

// receive delivers the messages of one connection, until it breaks or carries something else.
func (t *transport) receive(conn net.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(t.ctx, func() { conn.Close() })
	defer stop()

	frames := wire.NewFrameReader(conn, wire.MessageBytesMax)
	hello, err := frames.Next()
	if err != nil {
		return
	}
	from := string(hello)

	for {
		payload, err := frames.Next()
		if err != nil {
			return
		}
		a := arrival{from: from}
		err = wire.DecodeMessage(bytes.Clone(payload), &a.message) // a chunk aliases the payload, which Next reuses
		if err != nil {
			return
		}

		select {
		case t.arrivals <- a:
		case <-t.ctx.Done():
			return
		}
	}
}
