package streams

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"
	"time"
)

// settle is longer than any delay of the fixture's network.
const settle = time.Second

func TestCloseResetsAsOnLinux(t *testing.T) {
	request := func(f *fixture) { _, _ = f.near.Write([]byte("request")) }
	unread := func(f *fixture) {
		request(f)
		time.Sleep(settle)
	}
	for _, c := range []struct {
		name   string
		before func(*fixture)
		end    error // nil for a clean one
	}{
		{"nothing has arrived", func(*fixture) {}, nil},
		{"all data has been read", func(f *fixture) {
			unread(f)
			_, _ = f.far.Read(make([]byte, 100))
		}, nil},
		{"only the peer's end is unread", func(f *fixture) {
			_ = f.near.(*Conn).CloseWrite()
			time.Sleep(settle)
		}, nil},
		{"data is in flight", request, nil},
		{"data is unread", unread, syscall.ECONNRESET},
		{"the linger time is zero", func(f *fixture) { f.far.(*Conn).SetResetOnClose(true) }, syscall.ECONNRESET},
	} {
		for how, end := range map[string]func(*fixture){
			"close": func(f *fixture) { _ = f.far.Close() },
			"kill":  func(f *fixture) { f.server.Kill(false) },
		} {
			t.Run(c.name+"/"+how, func(t *testing.T) {
				connected(t, func(t *testing.T, f *fixture) {
					c.before(f)
					_, _ = f.far.Write([]byte("reply"))
					end(f)
					got, err := io.ReadAll(f.near)
					if string(got) != "reply" || !errors.Is(err, c.end) {
						t.Errorf("read %q and %v, want the reply and %v", got, err, c.end)
					}
				})
			})
		}
	}
}

func TestWriteFailsAfterAReset(t *testing.T) {
	connected(t, func(t *testing.T, f *fixture) {
		f.far.(*Conn).SetResetOnClose(true)
		_ = f.far.Close()
		time.Sleep(settle)
		for _, want := range []error{syscall.ECONNRESET, syscall.EPIPE} {
			_, err := f.near.Write([]byte("x"))
			if !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

// The request's last byte may arrive before or after the close. Either way, the server's kernel drops the unsent reply.
func TestResetLosesUnsentData(t *testing.T) {
	reply := bytes.Repeat([]byte("0123456789"), 100_000)
	for name, closing := range map[string]func(*fixture){
		"unread": func(f *fixture) {
			_, _ = f.near.Write([]byte("\n"))
			time.Sleep(settle)
			_ = f.far.Close()
		},
		"in flight": func(f *fixture) {
			_, _ = f.near.Write([]byte("\n"))
			_ = f.far.Close()
		},
		"sent later": func(f *fixture) {
			_ = f.far.Close()
			_, _ = f.near.Write([]byte("\n"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			connected(t, func(t *testing.T, f *fixture) {
				_, _ = f.far.Write(reply)
				closing(f)
				got, err := io.ReadAll(f.near)
				partial := len(got) >= congestionWindow && len(got) < len(reply) && bytes.HasPrefix(reply, got)
				if !partial || !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("read %d of %d bytes, and %v", len(got), len(reply), err)
				}
			})
		})
	}
}

func TestWaitingConnectionsEndWithTheirListener(t *testing.T) {
	for name, c := range map[string]struct {
		end   func(*Host, *Listener)
		reset bool
	}{
		"close":      {func(_ *Host, l *Listener) { _ = l.Close() }, true},
		"kill":       {func(h *Host, _ *Listener) { h.Kill(false) }, true},
		"power loss": {func(h *Host, _ *Listener) { h.Kill(true) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			connected(t, func(t *testing.T, f *fixture) {
				l := f.server.Listen("a:2")
				waiting, err := f.NewHost(1, "").Dial(t.Context(), "a:2")
				if err != nil {
					t.Fatal(err)
				}
				c.end(f.server, l)
				err = readError(waiting)
				if err == io.EOF || errors.Is(err, syscall.ECONNRESET) != c.reset {
					t.Errorf("the read ends with %v", err)
				}
			})
		})
	}
}
