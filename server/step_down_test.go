package server

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

var errReadOnly = errors.New("read-only file system")

func smallLog(c *Config) { c.LogMemoryBytes = 1 << 20 }

// fillLog offers more commands than smallLog holds, and ignores refusals.
func (l *lab) fillLog(s *Server) {
	for range 20 {
		_, _ = s.Submit(l.within(10*time.Second), noise(100_000))
		time.Sleep(100 * time.Millisecond)
	}
}

func TestLeaderWithABadSnapshotDiskHandsOver(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	for reason, failure := range map[string]error{"no space left": vfs.ErrFull, "read-only": errReadOnly, "does not respond": errHangs} {
		inLab(t, func(l *lab) {
			disk := &scarceDir{prefix: "snapshot-"}
			defer disk.failure.Store(nil)
			s := l.startLedBy1(padded(0), smallLog, smallSegments, func(c *Config) {
				if c.ID == 1 {
					l.on(disk)(c)
				}
			})
			disk.failure.Store(&failure)
			l.fillLog(l.servers[2])
			time.Sleep(15 * time.Second)
			l.write(l.servers[2], 100_000)
			if st := l.status(s); st.Leader == 1 || !strings.Contains(st.Unfit, reason) || l.servers[2].Unfit() != "" {
				l.t.Errorf("%v: replica %d leads, and replica 1 reports %q", failure, st.Leader, st.Unfit)
			}

			disk.failure.Store(nil)
			time.Sleep(time.Minute)
			if s.Unfit() != "" || hookedOf(s).count.Load() != hookedOf(l.servers[2]).count.Load() {
				l.t.Errorf("%v: the replica has not recovered: %q", failure, s.Unfit())
			}
		})
	}
}

func TestLeadershipRestsIfAllSnapshotDisksAreFull(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		s := l.startLedBy1(padded(0), smallLog, smallSegments, func(c *Config) {
			disk := &scarceDir{prefix: "snapshot-"}
			disk.failure.Store(&vfs.ErrFull)
			l.on(disk)(c)
		})
		l.fillLog(s)
		term := l.status(s).Term
		time.Sleep(30 * time.Second)
		l.write(s, 100) // as a deletion would
		if st := l.status(s); st.Term != term || st.Unfit == "" {
			l.t.Errorf("the term has gone from %d to %d; the replica reports %q", term, st.Term, st.Unfit)
		}
	})
}
