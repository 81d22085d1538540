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

// A line is the TCP connection that all clients of a replica share. Both ends batch their messages: with a system call
// for each, the benchmark would measure this protocol instead of the library.
//
//	request    number:u16 read:u8 command or key
//	response   number:u16 length:u8 error
const (
	headBytes   = 3
	errorMax    = 255
	bufferBytes = 256 << 10
)

// line is the clients' end.
type line struct {
	conn net.Conn
	out  []byte

	mu      sync.Mutex
	waiting []*call // by number
	free    []uint16
	broken  error
}

func dial(address string) (*line, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	l := &line{conn: conn}
	go func() { l.end(l.receive()) }()
	return l, nil
}

func (l *line) submit(calls []*call) {
	l.out = l.out[:0]
	l.mu.Lock()
	for _, c := range calls {
		if len(l.free) == 0 {
			l.free, l.waiting = append(l.free, uint16(len(l.waiting))), append(l.waiting, nil)
		}
		number, read := l.free[len(l.free)-1], byte(0)
		l.free, l.waiting[number] = l.free[:len(l.free)-1], c
		if c.read {
			read = 1
		}
		l.out = append(append(binary.LittleEndian.AppendUint16(l.out, number), read), c.data...)
	}
	err := l.broken
	l.mu.Unlock()
	if err == nil {
		_, err = l.conn.Write(l.out)
	}
	if err != nil {
		l.end(err)
	}
}

// receive dispatches responses until the connection closes.
func (l *line) receive() error {
	in := bufio.NewReaderSize(l.conn, bufferBytes)
	var b [errorMax]byte
	for {
		if _, err := io.ReadFull(in, b[:headBytes]); err != nil {
			return err
		}
		var failed error
		number, length := binary.LittleEndian.Uint16(b[:]), b[2]
		if length > 0 {
			if _, err := io.ReadFull(in, b[:length]); err != nil {
				return err
			}
			failed = errors.New(string(b[:length]))
		}
		l.mu.Lock()
		c := l.waiting[number]
		l.waiting[number], l.free = nil, append(l.free, number)
		l.mu.Unlock()
		if c == nil {
			return errors.New("response to an unknown request")
		}
		c.finish(failed)
	}
}

// end fails all waiting requests.
func (l *line) end(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.broken = why
	for number, c := range l.waiting {
		if c != nil {
			l.waiting[number] = nil
			c.finish(why)
		}
	}
}

// answer is the replica's end. It submits together all requests that have arrived together.
func answer(conn net.Conn, r replica, s shape) {
	defer conn.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	responses := newMailbox[byte]()
	go func() {
		for b := []byte(nil); responses.wait(ctx); {
			if b = responses.take(b); len(b) > 0 {
				_, _ = conn.Write(b) // the reader sees the error too
			}
		}
	}()
	byNumber := make([]call, inFlightMax)
	for i := range byNumber {
		byNumber[i].finish = func(err error) {
			if err == nil {
				responses.put(byte(i), byte(i>>8), 0)
				return
			}
			text := err.Error()
			text = text[:min(len(text), errorMax)]
			responses.put(append([]byte{byte(i), byte(i >> 8), byte(len(text))}, text...)...)
		}
	}
	in := bufio.NewReaderSize(conn, bufferBytes)
	var calls []*call
	var head [headBytes]byte
	for {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return
		}
		c, length := &byNumber[binary.LittleEndian.Uint16(head[:])%inFlightMax], s.CommandBytes
		c.read = head[2] == 1
		if c.read {
			length = keyBytes
		}
		c.data = make([]byte, length)
		if _, err := io.ReadFull(in, c.data); err != nil {
			return
		}
		calls = append(calls, c)
		if in.Buffered() == 0 {
			r.submit(calls)
			calls = calls[:0]
		}
	}
}
