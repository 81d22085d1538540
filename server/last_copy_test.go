package server

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

func withoutTrailingLog(c *Config) {
	c.Limits = core.DefaultLimits()
	c.Limits.TrailingBytes = 0
}

// writeAroundSnapshot increments the counter at replica 1 before and after a snapshot.
func (l *lab) writeAroundSnapshot() {
	l.play("w")
	l.must(l.servers[1].Barrier(l.t.Context()))
	l.play("sw")
	l.must(l.servers[1].Barrier(l.t.Context()))
}

// withTruncatedSnapshot calls f while the snapshot of replica 1 is incomplete.
func (l *lab) withTruncatedSnapshot(f func()) {
	l.copyDir("1/log", "intact")
	l.must(os.Truncate(l.glob("1/log/snapshot-*")[0], 10))
	f()
	l.copyOver("intact/snapshot-*", "1/log")
	l.must(os.RemoveAll(l.path("intact")))
}

func (l *lab) mustHaveBothIncrements(changes ...func(*Config)) {
	l.t.Helper()
	s := l.start(1, changes...)
	l.play("w")
	if got := l.get(s, "n"); got != "3" {
		l.t.Errorf("after a third increment, n is %q", got)
	}
}

func TestSoleVoterKeepsItsLogWithoutItsSnapshot(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1), smallSegments, withoutTrailingLog)
		l.writeAroundSnapshot()
		l.stop(1)

		l.withTruncatedSnapshot(func() { l.mustRefuse("Put an intact copy back") })
		l.mustHaveBothIncrements()
	})
}

func TestSoleVoterWithItsWholeLogStillNeedsItsSnapshot(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1), smallSegments)
		l.writeAroundSnapshot()
		l.stop(1)

		l.withTruncatedSnapshot(func() { l.mustRefuse("Put an intact copy back") })
		l.mustHaveBothIncrements()
	})
}

func TestLastSurvivorKeepsItsLogWithoutItsSnapshot(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.startThree(smallSegments, withoutTrailingLog)
		l.writeAroundSnapshot()
		l.stop(1, 2, 3)

		l.withTruncatedSnapshot(func() {
			before := l.files(l.dir)
			_, err := NeedsState(l.dirOf(1))
			l.must(err)
			_, err = Rescue(l.dirOf(1), nil)
			if err == nil || !maps.Equal(before, l.files(l.dir)) {
				l.t.Fatalf("Rescue returns %v, or files have changed", err)
			}
		})
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)

		l.withTruncatedSnapshot(func() { l.mustRefuse("Put an intact copy back") })
		l.mustHaveBothIncrements()
	})
}

func TestDamagedRestoreDoesNotStartEmpty(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), smallSegments)
		l.play("ww")
		var backup bytes.Buffer
		_, err := s.Backup(l.t.Context(), &backup)
		l.must(err)
		l.wipe(1)
		_, err = Restore(l.dirOf(1), 2, founders(1)[0], &backup)
		l.must(err)

		restored := func(c *Config) { c.Cluster = 2 }
		l.withTruncatedSnapshot(func() { l.mustRefuse("Put an intact copy back", restored) })
		l.mustHaveBothIncrements(restored)
	})
}

func TestSoleVoterKeepsItsLogWithoutASegment(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1), smallSegments)
		l.play(strings.Repeat("w", 20) + "d")
		segments := l.glob("1/log/log-0*")
		if len(segments) < 3 {
			l.t.Fatalf("the log has only the segments %v", segments)
		}

		for _, segment := range segments[:3] {
			l.must(os.Rename(segment, l.path("away")))
			l.mustRefuse(filepath.Base(segment))
			if err := Refetch(l.dirOf(1)); !errors.Is(err, ErrDirectory) {
				l.t.Errorf("Refetch returns %v", err)
			}
			l.must(os.Rename(l.path("away"), segment))
		}
		s := l.start(1)
		l.play("w")
		if got := l.get(s, "n"); got != "21" {
			l.t.Errorf("after 21 increments, n is %q", got)
		}
		l.stop(1)

		// If the segment is gone permanently, a recovery keeps the entries before it.
		l.must(os.Remove(segments[1]))
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		l.start(1)
		l.play("w")
	})
}

func TestFirstVoterRefetchesTheSegmentThatAddedTheOthers(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), smallSegments)
		l.play("ww")
		for _, m := range founders(2, 3) {
			l.start(m.ID, smallSegments, func(c *Config) { c.Founding = nil })
			err := s.Change(l.t.Context(), core.Change{Operations: []core.Operation{
				{Kind: confchange.AddVoter, ID: m.ID, Address: m.Address}}})
			l.must(err)
			time.Sleep(time.Second)
		}
		l.stop(1)

		l.must(os.Remove(l.glob("1/log/log-0*")[0]))
		l.mustHaveBothIncrements()
	})
}

func TestInterruptedForkIsNotALostSegment(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.start(1, foundedBy(1), smallSegments)
		l.play("wwd")
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		l.copyDir("1", "planned")
		l.start(1)
		l.stop(1)

		// Of the fork, only the term and the commit index have reached the disk.
		l.copyOver("1/log/vote-*", "planned/log")
		l.swap("1", "planned")
		l.mustHaveBothIncrements()
	})
}
