package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// uncheckedText appends its commands to a text. It ignores all errors of its snapshots' streams.
type uncheckedText struct{ text []byte }

func (m *uncheckedText) Apply(_, _ uint64, command, reply []byte) []byte {
	m.text = append(m.text, command...)
	return append(reply, m.text...)
}

func (m *uncheckedText) Query(_, reply []byte) []byte { return append(reply, m.text...) }
func (m *uncheckedText) Digest() uint64               { return uint64(len(m.text)) }
func (m *uncheckedText) Snapshot() io.WriterTo        { return &uncheckedText{bytes.Clone(m.text)} }

func (m *uncheckedText) WriteTo(w io.Writer) (int64, error) {
	_, _ = w.Write(m.text)
	return int64(len(m.text)), nil
}

func (m *uncheckedText) Restore(r io.Reader) error {
	m.text, _ = io.ReadAll(r)
	return nil
}

// A streamFault is what happens to the snapshots of an unsteadyStorage.
type streamFault = int32

const (
	streamsWork streamFault = iota
	writesFail
	readsFail
	readsEndEarly
)

var errStream = errors.New("the stream has failed")

// unsteadyStorage has streams that fail. It also drops the error of a snapshot's WriteTo.
type unsteadyStorage struct {
	elsewhere
	fault *atomic.Int32
}

func (s unsteadyStorage) SaveSnapshot(at *core.Snapshot, source io.WriterTo) error {
	var data bytes.Buffer
	to := io.Writer(&data)
	if s.fault.Load() == writesFail {
		to = failingStream{}
	}
	_, _ = source.WriteTo(to)
	return s.elsewhere.SaveSnapshot(at, &data)
}

type failingStream struct{}

func (failingStream) Write([]byte) (int, error) { return 0, errStream }

func (s unsteadyStorage) OpenSnapshot(at *core.Snapshot) (io.ReadCloser, error) {
	switch s.fault.Load() {
	case readsFail:
		return io.NopCloser(io.MultiReader(strings.NewReader("a"), iotest.ErrReader(errStream))), nil
	case readsEndEarly:
		return io.NopCloser(strings.NewReader("a")), nil
	}
	return s.elsewhere.OpenSnapshot(at)
}

func unsteadyStorageIn(root string, fault *atomic.Int32) func(*Config) {
	return func(c *Config) {
		storageIn(root)(c)
		open := c.Storage
		c.Machine = new(uncheckedText)
		c.Storage = func(founding core.Configuration) (replica.Storage, error) {
			storage, err := open(founding)
			if err != nil {
				return nil, err
			}
			return unsteadyStorage{storage.(elsewhere), fault}, nil
		}
	}
}

func (l *lab) wantText(s *Server, command, want string) {
	l.t.Helper()
	time.Sleep(5 * time.Second)
	result, err := s.Submit(l.within(time.Minute), []byte(command))
	if err != nil || string(result.Reply) != want {
		l.t.Fatalf("the text is %q, want %q: %v", result.Reply, want, err)
	}
}

// failureOf starts a replica that must fail, and returns why.
func (l *lab) failureOf(c Config) string {
	l.t.Helper()
	s, err := Start(c)
	if err != nil {
		return err.Error()
	}
	defer s.Close()

	time.Sleep(5 * time.Second)
	return fmt.Sprint(s.Err())
}

func TestWriteErrorThatTheApplicationDrops(t *testing.T) {
	inLab(t, func(l *lab) {
		var fault atomic.Int32
		own := unsteadyStorageIn(t.TempDir(), &fault)
		s := l.start(1, foundedBy(1), own)
		fault.Store(writesFail)
		l.wantText(s, "abc", "abc")
		if _, err := s.Snapshot(l.within(time.Minute)); !errors.Is(err, errStream) {
			t.Errorf("Snapshot returns %v", err)
		}
		l.stop(1)
		l.wantText(l.start(1, foundedBy(1), own), "d", "abcd")
		l.stop(1)

		// A recovery begins with a snapshot too.
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		if why := l.failureOf(l.config(1, foundedBy(1), own)); !strings.Contains(why, errStream.Error()) {
			t.Errorf("the recovery stops with %q", why)
		}
		fault.Store(streamsWork)
		l.wantText(l.start(1, foundedBy(1), own), "e", "abcde")
	})
}

func TestReadErrorThatTheApplicationDrops(t *testing.T) {
	for failure, want := range map[streamFault]string{readsFail: errStream.Error(), readsEndEarly: "1 of its 3 bytes"} {
		inLab(t, func(l *lab) {
			var fault atomic.Int32
			own := unsteadyStorageIn(t.TempDir(), &fault)
			s := l.start(1, foundedBy(1), own)
			l.wantText(s, "abc", "abc")
			_, err := s.Snapshot(l.within(time.Minute))
			l.must(err)

			fault.Store(failure)
			if _, err := s.Backup(l.within(time.Minute), io.Discard); err == nil {
				t.Error("an incomplete backup has succeeded")
			}
			l.stop(1)
			if why := l.failureOf(l.config(1, foundedBy(1), own)); !strings.Contains(why, want) {
				t.Errorf("the replica stops with %q, want %q", why, want)
			}
			_, err = Rescue(l.dirOf(1), nil)
			l.must(err)
			if why := l.failureOf(l.config(1, foundedBy(1), own)); !strings.Contains(why, want) {
				t.Errorf("the recovery stops with %q, want %q", why, want)
			}

			fault.Store(streamsWork)
			l.wantText(l.start(1, foundedBy(1), own), "d", "abcd")
		})
	}
}

func TestMoveIntoStorageThatDropsErrors(t *testing.T) {
	inLab(t, func(l *lab) {
		plain := func(c *Config) { c.Machine = new(uncheckedText) }
		s := l.start(1, foundedBy(1), plain)
		l.wantText(s, "abc", "abc")
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)
		l.stop(1)

		var fault atomic.Int32
		fault.Store(writesFail)
		config := l.config(1, foundedBy(1), unsteadyStorageIn(t.TempDir(), &fault))
		if why := l.failureOf(config); !strings.Contains(why, errStream.Error()) {
			t.Errorf("the move stops with %q", why)
		}
		l.wantText(l.start(1, foundedBy(1), plain), "d", "abcd")
	})
}
