package server

import (
	"context"
	"errors"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// hookedTally is a tallyMachine that calls a function before it writes a snapshot with data.
type hookedTally struct {
	*tallyMachine
	beforeWrite func() error
}

type hookedSource struct {
	io.WriterTo
	before func() error
}

func (m hookedTally) Snapshot() io.WriterTo {
	return hookedSource{m.tallyMachine.Snapshot(), m.beforeWrite}
}

func (s hookedSource) WriteTo(w io.Writer) (int64, error) {
	if err := s.before(); err != nil {
		return 0, err
	}
	return s.WriterTo.WriteTo(w)
}

func (l *lab) startHookedTally(inMemory bool, beforeWrite func() error) *Server {
	return l.start(1, foundedBy(1), func(c *Config) {
		c.Machine, c.LogMemoryBytes = hookedTally{&tallyMachine{disk: new(tallyDisk), inMemory: inMemory}, beforeWrite}, 1<<20
	})
}

func TestWritesContinueAfterAFailedBackup(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.startHookedTally(false, func() error { return vfs.ErrFull })
		l.count(s, 3)
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)
		if _, err := s.Backup(l.within(time.Minute), io.Discard); !errors.Is(err, vfs.ErrFull) {
			t.Fatalf("Backup returns %v", err)
		}
		time.Sleep(3 * time.Second)
		if st, err := s.Status(l.within(time.Minute)); err != nil || st.Disk.Full {
			t.Errorf("nothing waits for space, but the status is %+v, %v", st.Disk, err)
		}
		l.count(s, 400) // three times the log's memory
	})
}

func TestOverlappingBackupsReturnInAnIdleCluster(t *testing.T) {
	inLab(t, func(l *lab) {
		proceed, done := make(chan struct{}), make(chan error)
		s := l.startHookedTally(false, func() error { <-proceed; return nil })
		for range 3 {
			l.count(s, 1)
			ctx := l.within(time.Minute)
			go func() { _, err := s.Backup(ctx, io.Discard); done <- err }()
			synctest.Wait()
		}
		close(proceed)
		for range 3 {
			l.must(<-done)
		}
	})
}

// The log has a marker, and the replica is then told to give every snapshot data.
func TestPeerGetsDataAfterMarkersAreTurnedOff(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, disks := l.startTallies()
		away := follower.config.ID
		l.stop(away)
		l.count(leader, 30)
		for id, s := range l.servers {
			_, err := s.Snapshot(l.within(time.Minute))
			l.must(err)
			l.stop(id)
		}
		for id := range leader.published.membership().latest.HighestID() {
			l.start(id+1, disks[id+1].open, func(c *Config) { c.RetainSnapshots = 1 })
		}
		l.wantCount(l.servers[away], 30)
	})
}

func TestStatusReportsRefusedWrites(t *testing.T) {
	inLab(t, func(l *lab) {
		var healthy atomic.Bool
		s := l.startHookedTally(true, func() error {
			if healthy.Load() {
				return nil
			}
			return vfs.ErrFull
		})
		refusing := func() time.Duration {
			st, err := s.Status(l.within(time.Minute))
			l.must(err)
			return st.RefusingWrites
		}
		l.count(s, 1)
		for refused := 0; refused < 6; {
			if _, err := s.Propose(l.within(time.Minute), make([]byte, 64<<10)); errors.Is(err, ErrBusy) {
				refused++
				if refused == 1 && refusing() != 0 {
					t.Error("the first refusal is reported")
				}
				time.Sleep(time.Second)
				_, err := s.Propose(l.within(time.Minute), []byte("small"))
				l.must(err)
			}
		}
		if got := refusing(); got != 5*time.Second {
			t.Errorf("writes have been refused for 5s, and the status says %v", got)
		}
		healthy.Store(true)
		_, err := s.Snapshot(l.within(time.Minute))
		l.must(err)
		l.count(s, 1)
		if refusing() != 0 {
			t.Error("refusals are still reported after a write")
		}
	})
}

func TestAbandonedCallOfStateHoldsNothing(t *testing.T) {
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1))
		stuck := make(chan struct{})
		go s.State(l.t.Context(), func(replica.StateMachine) { <-stuck })
		synctest.Wait()
		var called atomic.Bool
		abandon := func() weak.Pointer[[4096]byte] {
			held := new([4096]byte)
			err := s.State(l.within(time.Second), func(replica.StateMachine) { held[0]++; called.Store(true) })
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("State returns %v", err)
			}
			return weak.Make(held)
		}
		held := abandon()
		runtime.GC()
		if held.Value() != nil {
			t.Error("the function's memory is still held")
		}
		close(stuck)
		synctest.Wait()
		if called.Load() {
			t.Error("the function was called after its caller had given up")
		}
	})
}
