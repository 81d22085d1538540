package server

import (
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// falteringSystem is a machine that fails to replace a file when its countdown reaches zero.
type falteringSystem struct {
	steadySystem
	countdown *atomic.Int64
	err       error
}

func (s falteringSystem) ReplaceFile(path string, content []byte) error {
	if s.countdown.Add(-1) == 0 {
		return s.err
	}
	return s.steadySystem.ReplaceFile(path, content)
}

func TestJoinSurvivesAShortageAtEachUpdateOfTheIdentity(t *testing.T) {
	t.Parallel()
	for _, own := range []bool{false, true} {
		for _, shortage := range []error{vfs.ErrFull, syscall.EMFILE} {
			t.Run(fmt.Sprintf("own storage %v, %v", own, shortage), func(t *testing.T) {
				update := int64(1)
				for joinWithShortage(t, own, shortage, update) {
					update++
				}
				if update == 1 {
					t.Error("no update has failed")
				}
			})
		}
	}
}

// joinWithShortage fails one update, and reports whether the joining replica has made so many.
func joinWithShortage(t *testing.T, ownStorage bool, shortage error, update int64) (failed bool) {
	inLab(t, func(l *lab) {
		countdown := new(atomic.Int64)
		t.Cleanup(system.Mount(l.dirOf(2), falteringSystem{countdown: countdown, err: shortage}))
		storage := tallyInMemory
		if ownStorage {
			storage = storageIn(l.path("storage"))
		}
		leader := l.start(1, foundedBy(1), tallyInMemory)
		l.count(leader, 1)

		joiner := l.start(2, foundedBy(), storage)
		countdown.Store(update)
		l.change(leader, confchange.AddLearner, 2)
		time.Sleep(3 * time.Second)
		l.must(joiner.Err())
		l.wantCount(joiner, 1)
		if ownStorage && !joiner.disk.dir.Identity().Storage.Used {
			t.Errorf("after update %d has failed, the storage does not count as used", update)
		}
		failed = countdown.Load() <= 0
	})
	return failed
}

// fullSystem is a machine that has no space for a new file while full is set. Its log's segments still have space.
type fullSystem struct {
	steadySystem
	full *atomic.Bool
}

func (s fullSystem) ReplaceFile(path string, content []byte) error {
	if s.full.Load() {
		return vfs.ErrFull
	}
	return s.steadySystem.ReplaceFile(path, content)
}

func TestVotersWithFullDisksAdmitANewMember(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		full := new(atomic.Bool)
		for id := range core.ReplicaID(3) {
			t.Cleanup(system.Mount(l.dirOf(id+1), fullSystem{full: full}))
		}
		leader := l.startLedBy1()
		time.Sleep(5 * time.Second)

		full.Store(true)
		l.start(4, joining)
		l.must(l.reconfigure(leader, op(confchange.AddVoter, 4, "4")))
		time.Sleep(5 * time.Second)
		l.wantVoters(leader, 1, 2, 3, 4)

		// They remember its directory, although they could not write that down.
		l.stop(4)
		wiped := l.start(4, joining, func(c *Config) { c.Dir = l.path("empty") })
		time.Sleep(5 * time.Second)
		if !errors.Is(wiped.Err(), ErrDirectory) {
			t.Errorf("on an empty directory, the new member's error is %v, want ErrDirectory", wiped.Err())
		}
		_ = wiped.Close() // it returns the same error

		// The next handshake after the shortage saves it.
		full.Store(false)
		own := l.start(4, joining)
		time.Sleep(5 * time.Second)
		l.must(own.Err())
		saved, err := datadir.ReadIdentity(l.dirOf(1))
		l.must(err)
		if want := own.disk.dir.Identity().LogID; want == "" || saved.Met[4] != want {
			t.Errorf("the leader has saved the directory %q, want %q", saved.Met[4], want)
		}
	})
}

// A founder that could not record the others would accept them again after they had lost their disks.
func TestFounderWithAFullDiskDelaysTheFounding(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		full := new(atomic.Bool)
		t.Cleanup(system.Mount(l.dirOf(1), fullSystem{full: full}))
		l.start(1)
		full.Store(true)
		l.start(2)
		l.wantNoService(l.start(3))

		full.Store(false)
		l.submit(l.servers[3], put("k", "v"))
	})
}
