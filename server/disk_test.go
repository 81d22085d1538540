package server

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// crampedStorage has slow syncs, and space for only one write between two of them.
type crampedStorage struct {
	*replica.Memory
	t *testing.T

	appended, synced uint64
	refusals         int
}

func (s *crampedStorage) Append(w *replica.Write) error {
	if s.appended > s.synced {
		s.refusals++
		return replica.ErrFull
	}
	if w.Seq != s.appended+1 {
		s.t.Errorf("write %d follows write %d", w.Seq, s.appended)
	}
	s.appended = w.Seq
	return s.Memory.Append(w)
}

func (s *crampedStorage) Sync(upTo uint64) error {
	time.Sleep(50 * time.Millisecond)
	s.synced = s.appended
	return s.Memory.Sync(upTo)
}

func TestBatchThatFitsInPartIsNotRepeated(t *testing.T) {
	inLab(t, func(l *lab) {
		storage := &crampedStorage{t: l.t}
		s := l.start(1, foundedBy(1), running(&hooked{}), func(c *Config) {
			c.Storage = func(founding core.Configuration) (replica.Storage, error) {
				storage.Memory = replica.NewMemory(founding)
				return storage, nil
			}
		})
		time.Sleep(5 * time.Second)

		ctx := l.within(time.Minute)
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				if _, err := s.Propose(ctx, []byte("x")); err != nil {
					l.t.Error(err)
				}
			})
			time.Sleep(15 * time.Millisecond)
		}
		writers.Wait()

		l.stop(1)
		if storage.refusals == 0 {
			l.t.Error("every batch has fitted")
		}
	})
}

// failingSync is a storage whose syncs fail once fails is set. It reports any write after that.
type failingSync struct {
	*replica.Memory
	t     *testing.T
	cause error
	fails atomic.Bool

	failed bool
}

func (s *failingSync) Append(w *replica.Write) error {
	if s.failed {
		s.t.Errorf("write %d follows a failed Sync", w.Seq)
	}
	return s.Memory.Append(w)
}

func (s *failingSync) Sync(upTo uint64) error {
	if s.fails.Load() {
		s.failed = true
		return s.cause
	}
	return s.Memory.Sync(upTo)
}

func TestFailedSyncHaltsWithItsCause(t *testing.T) {
	for _, cause := range []error{io.ErrShortWrite, replica.ErrFull, fmt.Errorf("commit: %w", replica.ErrFull)} {
		inLab(t, func(l *lab) {
			storage := &failingSync{t: l.t, cause: cause}
			s := l.start(1, foundedBy(1), func(c *Config) {
				c.Storage = func(founding core.Configuration) (replica.Storage, error) {
					storage.Memory = replica.NewMemory(founding)
					return storage, nil
				}
			})
			l.submit(s, incrementN)

			storage.fails.Store(true)
			_, err := s.Submit(l.within(time.Minute), nil)
			time.Sleep(s.Tick())
			if err == nil || !errors.Is(s.Err(), cause) {
				t.Errorf("after %q, Submit returns %v, and the replica stops with %v", cause, err, s.Err())
			}
		})
	}
}
