package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
)

// A line is a TCP connection that many clients share. A request consists of a type byte, a number, and the command or
// key. The response is that number and a byte that is zero or the length of the error that follows. Concurrent messages
// are batched: with one connection per client, system calls would take most of the CPU time.
const (
	writeRequest = 'w'
	readRequest  = 'r'

	numberBytes = 4
	errorMax    = 255
)

// outgoing holds the bytes that are waiting to be sent on a line.
type outgoing struct {
	mu   sync.Mutex
	next []byte
	news chan struct{} // capacity 1
}

func newOutgoing() *outgoing { return &outgoing{news: make(chan struct{}, 1)} }

func (o *outgoing) add(kind []byte, number uint32, rest []byte) {
	o.mu.Lock()
	o.next = append(binary.LittleEndian.AppendUint32(append(o.next, kind...), number), rest...)
	o.mu.Unlock()
	select {
	case o.news <- struct{}{}:
	default:
	}
}

// run sends until the connection closes or ctx is done.
func (o *outgoing) run(ctx context.Context, conn net.Conn) {
	var b []byte
	for {
		select {
		case <-o.news:
		case <-ctx.Done():
			return
		}
		o.mu.Lock()
		b, o.next = o.next, b[:0]
		o.mu.Unlock()
		if _, err := conn.Write(b); err != nil {
			return
		}
	}
}

// line is the clients' end.
type line struct {
	*outgoing
	conn net.Conn

	lock    sync.Mutex
	last    uint32
	waiting map[uint32]chan error
	broken  error
}

func dial(ctx context.Context, address string) (*line, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	l := &line{outgoing: newOutgoing(), conn: conn, waiting: map[uint32]chan error{}}
	ctx, cancel := context.WithCancel(context.Background())
	go l.run(ctx, conn)
	go func() {
		defer cancel()
		l.end(l.receive())
	}()
	return l, nil
}

func (l *line) write(ctx context.Context, command []byte) error {
	return l.ask(ctx, writeRequest, command)
}
func (l *line) read(ctx context.Context, key []byte) error { return l.ask(ctx, readRequest, key) }

func (l *line) ask(ctx context.Context, kind byte, what []byte) error {
	answer := make(chan error, 1)
	l.lock.Lock()
	l.last++
	number, broken := l.last, l.broken
	l.waiting[number] = answer
	l.lock.Unlock()
	if broken != nil {
		return broken
	}
	l.add([]byte{kind}, number, what)
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// receive dispatches responses until the connection closes.
func (l *line) receive() error {
	in := bufio.NewReader(l.conn)
	var head [numberBytes + 1]byte
	for {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return err
		}
		var failed error
		if n := head[numberBytes]; n > 0 {
			text := make([]byte, n)
			if _, err := io.ReadFull(in, text); err != nil {
				return err
			}
			failed = errors.New(string(text))
		}
		number := binary.LittleEndian.Uint32(head[:])
		l.lock.Lock()
		answer := l.waiting[number]
		delete(l.waiting, number)
		l.lock.Unlock()
		if answer == nil {
			return errors.New("response to an unknown request")
		}
		answer <- failed
	}
}

// end fails all waiting requests.
func (l *line) end(why error) {
	l.lock.Lock()
	defer l.lock.Unlock()
	l.broken = why
	for number, answer := range l.waiting {
		answer <- why
		delete(l.waiting, number)
	}
}

// answer serves the requests on a line concurrently.
func answer(conn net.Conn, r replica) {
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), connectionTime)
	defer cancel()
	out := newOutgoing()
	go out.run(ctx, conn)
	in := bufio.NewReader(conn)
	for {
		var head [1 + numberBytes]byte
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return
		}
		ask, length := r.write, commandBytes
		if head[0] == readRequest {
			ask, length = r.read, keyBytes
		}
		what := make([]byte, length)
		if _, err := io.ReadFull(in, what); err != nil {
			return
		}
		go func() {
			rest := []byte{0}
			if err := ask(ctx, what); err != nil {
				text := err.Error()
				text = text[:min(len(text), errorMax)]
				rest = append([]byte{byte(len(text))}, text...)
			}
			out.add(nil, binary.LittleEndian.Uint32(head[1:]), rest)
		}()
	}
}
