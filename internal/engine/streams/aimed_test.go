package streams

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

func TestTapBreaksAConnectionAtItsByte(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		f.options.Tap = func(c *Conn, _ []byte) (int, func()) { return 3, c.Break }
		n, failed := f.near.Write([]byte("abcdef"))
		got, err := io.ReadAll(f.far)
		if n != 3 || failed == nil || string(got) != "abc" || !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the write returns %d, %v; the reader gets %q, %v", n, failed, got, err)
		}
	})
}

func TestHoldStopsOneDirection(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		release := f.Hold(func(c *Conn) bool { return c == f.near })
		_, _ = f.near.Write([]byte("x"))
		_, _ = f.far.Write([]byte("y"))
		if held, other := readError(f.far), readError(f.near); !errors.Is(held, os.ErrDeadlineExceeded) || other != nil {
			t.Errorf("the held direction has %v, and the other %v", held, other)
		}
		release()
		if readError(f.far) != nil {
			t.Error("the byte is lost")
		}
	})
}

func TestGarbleDamagesOnlyItsPort(t *testing.T) {
	for port, want := range map[string]bool{":1": true, ":2": false} {
		connected(t, func(t *testing.T, f *fixture) {
			f.Garble(0, port)
			go func() {
				for range 200 {
					_, _ = f.near.Write([]byte("data"))
				}
				_ = f.near.Close()
			}()
			if got, _ := io.ReadAll(f.far); bytes.Equal(got, bytes.Repeat([]byte("data"), 200)) == want {
				t.Errorf("port %s: the reader gets %q", port, got)
			}
		})
	}
}

func TestSocketDoesNotWait(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		f.server.Sockets = true
		tryWrite, sent := f.far.(*Conn).SimulatedSocket(), 0
		for range 100 {
			sent += tryWrite(make([]byte, 100))
		}
		if limit := f.options.BufferBytes; sent < limit || sent >= limit+100 {
			t.Errorf("a buffer of %d bytes has taken %d", limit, sent)
		}
	})
}

func TestFailingCallResetsItsConnection(t *testing.T) {
	for name, call := range map[string]func(net.Conn) error{
		"read": readError,
		"write": func(c net.Conn) error {
			_, err := c.Write([]byte("x"))
			return err
		},
		"deadline": func(c net.Conn) error { return c.SetDeadline(time.Time{}) },
	} {
		connected(t, func(t *testing.T, f *fixture) {
			f.options.Fails = func() bool { return true }
			err := call(f.near)
			f.options.Fails = nil
			if other := readError(f.far); err == nil || !errors.Is(other, syscall.ECONNRESET) {
				t.Errorf("the %s returns %v, and the other end reads %v", name, err, other)
			}
		})
	}
}
