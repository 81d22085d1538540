package streams

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

type fixture struct {
	*Network
	server    *Host
	near, far net.Conn
}

func connected(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Network: New(Options{Seed: 1, Delay: time.Millisecond, BufferBytes: 1000})}
		f.server = f.NewHost(0, "server")
		l := f.server.Listen("a:1")
		var err error
		f.near, err = f.NewHost(1, "client").Dial(t.Context(), "a:1")
		if err == nil {
			f.far, err = l.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		test(t, f)
	})
}

func readError(c net.Conn) error {
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	_, err := c.Read(make([]byte, 1))
	return err
}

func TestBytesArriveInOrderAfterACut(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		heal, sent := f.Cut(1, 0), bytes.Repeat([]byte("0123456789"), 5000)
		go func() {
			for rest := sent; len(rest) > 0; rest = rest[500:] {
				_, _ = f.near.Write(rest[:500])
			}
			_ = f.near.Close()
		}()
		if err := readError(f.far); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a read during the cut: %v", err)
		}
		if writes, _ := f.Traffic(); writes != 2 {
			t.Errorf("%d writes of 500 bytes fit into a buffer of 1,000", writes)
		}
		heal()
		_ = f.far.SetReadDeadline(time.Time{})
		if got, err := io.ReadAll(f.far); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("received %d of %d bytes: %v", len(got), len(sent), err)
		}
	})
}

func TestKillClosesConnections(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		f.server.Kill(false)
		_, err := f.NewHost(1, "").Dial(t.Context(), "a:1")
		if end := readError(f.near); end != io.EOF || !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("read: %v, dial: %v", end, err)
		}
	})
}

func TestPowerLossLeavesConnectionsHalfOpen(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		f.server.Kill(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := f.NewHost(1, "").Dial(ctx, "a:1")
		_, _ = f.near.Write([]byte("x"))
		if end := readError(f.near); !errors.Is(end, os.ErrDeadlineExceeded) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("while the machine is off: read: %v, dial: %v", end, err)
		}
		f.NewHost(0, "server")
		_, _ = f.near.Write([]byte("x"))
		if err := readError(f.near); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after its reboot: %v", err)
		}
	})
}
