package server

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"
)

// hooked is a state machine that counts commands, and calls hooks that may block. Its snapshot has padding bytes of noise.
type hooked struct {
	count, restores      atomic.Int64
	padding              int
	apply, restore, save func()
}

func runHook(f func()) {
	if f != nil {
		f()
	}
}

func (m *hooked) Apply(_, _ uint64, _, reply []byte) []byte {
	runHook(m.apply)
	m.count.Add(1)
	return reply
}

func (m *hooked) Query(_, reply []byte) []byte { return reply }
func (m *hooked) Digest() uint64               { return uint64(m.count.Load()) }
func (m *hooked) Snapshot() io.WriterTo        { return hookedSnapshot{m, m.count.Load()} }

func (m *hooked) Restore(r io.Reader) error {
	m.restores.Add(1)
	runHook(m.restore)
	var n int64
	err := binary.Read(r, binary.BigEndian, &n)
	m.count.Store(n)
	return err
}

type hookedSnapshot struct {
	m     *hooked
	count int64
}

func (s hookedSnapshot) WriteTo(w io.Writer) (int64, error) {
	runHook(s.m.save)
	b := noise(8 + s.m.padding)
	binary.BigEndian.PutUint64(b, uint64(s.count))
	return bytes.NewReader(b).WriteTo(w)
}

// noise returns bytes that do not compress.
func noise(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func running(m *hooked) func(*Config) { return func(c *Config) { c.Machine = m } }

// padded gives each replica its own state machine.
func padded(n int) func(*Config) { return func(c *Config) { c.Machine = &hooked{padding: n} } }

func hookedOf(s *Server) *hooked { return s.config.Machine.(*hooked) }

// narrow is a connection whose dialer sends at a limited rate, in packets.
type narrow struct {
	net.Conn
	bytesPerSecond int
	sent           *atomic.Int64
}

func (c narrow) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var part int
		part, err = c.Conn.Write(b[n:min(len(b), n+8<<10)])
		n += part
		c.sent.Add(int64(part))
		time.Sleep(time.Duration(part) * time.Second / time.Duration(c.bytesPerSecond))
	}
	return n, err
}

// narrowTo limits the rate of connections to an address or, if that is empty, to all.
func narrowTo(address string, bytesPerSecond int, sent *atomic.Int64) func(*Config) {
	return func(c *Config) {
		dial := c.Dial
		c.Dial = func(ctx context.Context, to string) (net.Conn, error) {
			conn, err := dial(ctx, to)
			if err == nil && (to == address || address == "") {
				conn = narrow{conn, bytesPerSecond, sent}
			}
			return conn, err
		}
	}
}
