package server

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/journal"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// withJournal opens the journal of the lab, which the replicas use from their next start until a crash.
func (l *lab) withJournal() *journal.Journal {
	j, err := journal.Open(filepath.Join(l.dir, "journal"), slog.New(slog.NewTextHandler(l.t.Output(), nil)))
	l.must(err)
	l.t.Cleanup(func() { l.must(j.Close()) })
	l.journal = j
	return j
}

// crash stops the replicas, and continues in a copy of the files from just before that.
func (l *lab) crash(ids ...core.ReplicaID) {
	synctest.Wait()
	dir := filepath.Join(filepath.Dir(l.dir), filepath.Base(l.dir)+"x")
	l.must(os.CopyFS(dir, os.DirFS(l.dir)))
	l.stop(ids...)
	l.dir = dir
	l.journal = nil
}

func inJournalLab(t *testing.T, f func(*lab)) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.dir = filepath.Join(l.dir, "host")
		f(l)
	})
}

// twoSoleVoters runs two groups that increment n five times each, and crashes.
func (l *lab) twoSoleVoters() {
	j := l.withJournal()
	a, b := l.start(1, foundedBy(1)), l.start(2, foundedBy(2))
	for i := range 5 {
		if i == 2 {
			time.Sleep(time.Minute) // until a checkpoint
		}
		l.submit(a, incrementN)
		l.submit(b, incrementN)
	}
	if s := j.Status(); s.BufferedBytes == 0 {
		l.t.Fatalf("the journal holds nothing: %+v", s)
	}
	l.crash(1, 2)
}

func TestJournaledDirectoryIsOrdinaryOnlyAfterACleanStop(t *testing.T) {
	inJournalLab(t, func(l *lab) {
		l.twoSoleVoters()
		if why := stopsWith(l.t, l.config(1, foundedBy(1))); !strings.Contains(why, "journal") {
			t.Errorf("a plain server stops with %s", why)
		}
		if _, err := Rescue(l.dirOf(1), nil); !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "journal") {
			t.Errorf("Rescue: %v", err)
		}
		j := l.withJournal()
		l.start(1, foundedBy(1))
		l.stop(1)
		l.journal = nil
		l.must(j.Close())
		l.submit(l.start(1, foundedBy(1)), incrementN)
		if l.get(l.servers[1], "n") != "6" {
			t.Error("writes are lost")
		}
	})
}

func TestSoleVoterDoesNotServeWithoutItsJournal(t *testing.T) {
	inJournalLab(t, func(l *lab) {
		l.twoSoleVoters()
		l.must(os.RemoveAll(filepath.Join(l.dir, "journal")))
		l.withJournal()
		s := l.start(1, foundedBy(1))
		if _, err := s.Submit(l.within(10*time.Second), kv.AppendCommand(nil, &incrementN)); err == nil {
			t.Error("it has accepted a write")
		}
		l.stop(1)
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		l.submit(l.start(1, foundedBy(1)), incrementN)
		if l.get(l.servers[1], "n") != "3" {
			t.Error("the recovery lacks the writes from before the checkpoint")
		}
	})
}

func TestLostJournalIsRepairedFromPeers(t *testing.T) {
	inJournalLab(t, func(l *lab) {
		l.withJournal()
		leader, _ := l.startThree()
		for range 5 {
			l.submit(leader, incrementN)
		}
		l.crash(1, 2, 3)
		j := l.withJournal()
		l.start(1)
		l.start(2)
		l.stop(1, 2)
		l.must(j.Close())
		l.must(os.RemoveAll(filepath.Join(l.dir, "journal")))
		l.withJournal()
		l.startThree()
		l.stop(1) // replica 3 now has to count
		time.Sleep(5 * time.Second)
		if l.get(leads(l.t, []*Server{l.servers[2], l.servers[3]}), "n") != "5" {
			t.Error("writes are lost")
		}
	})
}
