package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

var snapshotDamages = map[string]func(file string) error{
	"deleted": os.Remove,
	"corrupt": func(file string) error {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		data[len(data)/2] ^= 1
		return os.WriteFile(file, data, 0o600)
	},
}

// damageSnapshot leaves a replica a damaged snapshot, and no entries before or after it.
func (l *lab) damageSnapshot(s *Server, damage func(file string) error) {
	l.t.Helper()
	for _, key := range []string{"a", "b", "c"} {
		l.submit(s, kv.Command{Op: kv.OpPut, Key: []byte(key), Value: noise(400_000)})
	}
	l.submit(s, put("ship", "Fram"))
	time.Sleep(time.Minute)
	_, err := s.Snapshot(l.within(time.Minute))
	l.must(err)
	time.Sleep(time.Second)
	l.must(damage(l.glob(fmt.Sprint(s.config.ID, "/log/snapshot-*"))[0]))
}

func TestUnreadableSnapshotIsReplaced(t *testing.T) {
	uses := map[string]func(l *lab, s *Server){
		"Snapshot": func(l *lab, s *Server) {
			_, err := s.Snapshot(l.within(time.Minute))
			l.must(err)
		},
		"Backup": func(l *lab, s *Server) {
			var backup bytes.Buffer
			_, err := s.Backup(l.within(time.Minute), &backup)
			l.must(err)
			_, err = CheckBackup(&backup)
			l.must(err)
		},
		"join": func(l *lab, s *Server) {
			l.start(2, joining)
			l.must(l.reconfigure(s, op(confchange.AddVoter, 2, "2")))
			l.wantVoters(s, 1, 2)
			l.must(l.reconfigure(s, op(confchange.Remove, 2, "")))
			l.stop(2)
		},
	}
	for damageName, damage := range snapshotDamages {
		for useName, use := range uses {
			t.Run(damageName+"/"+useName, func(t *testing.T) {
				inLab(t, func(l *lab) {
					s := l.start(1, foundedBy(1))
					l.damageSnapshot(s, damage)
					use(l, s)
					l.stop(1)
					if got := l.get(l.start(1, foundedBy(1)), "ship"); got != "Fram" {
						l.t.Errorf("the key is %q after a restart", got)
					}
				})
			})
		}
	}
}

func TestFollowerReplacesItsSnapshotOnceItHasALeader(t *testing.T) {
	inLab(t, func(l *lab) {
		l.startLedBy1()
		s := l.servers[2]
		l.damageSnapshot(s, snapshotDamages["corrupt"])
		damaged := l.status(s).Snapshot.Index
		if at, err := s.Snapshot(l.within(time.Minute)); err != nil || at != damaged+1 {
			l.t.Errorf("after the snapshot at %d, Snapshot returns %d, %v", damaged, at, err)
		}

		l.damageSnapshot(s, snapshotDamages["corrupt"])
		l.stop(1, 3)
		if _, err := s.Snapshot(l.within(time.Minute)); !errors.Is(err, errNoEntry) {
			l.t.Errorf("without a leader, Snapshot returns %v", err)
		}
	})
}

// The leader cannot commit the entry that a replacement needs, because the quorum needs the member that waits for it.
func TestLeaderThatCannotReplaceItsSnapshotTransfersLeadership(t *testing.T) {
	inLab(t, func(l *lab) {
		five := foundedBy(1, 2, 3, 4, 5)
		for id := range core.ReplicaID(5) {
			l.start(id+1, five)
		}
		time.Sleep(5 * time.Second)
		l.stop(4, 5)
		time.Sleep(5 * time.Second)
		leader := leads(l.t, []*Server{l.servers[1], l.servers[2], l.servers[3]})
		l.damageSnapshot(leader, snapshotDamages["corrupt"])

		l.stop(leader.config.ID%3 + 1)
		l.start(4, five)
		time.Sleep(10 * time.Second)
		l.submit(l.servers[4], incrementN)
	})
}

func TestLeaderTransfersLeadershipIfTheReplacementIsUnreadableToo(t *testing.T) {
	inLab(t, func(l *lab) {
		var broken atomic.Bool
		var tried sync.Map
		l.t.Cleanup(system.Mount(l.dirOf(1), failingOpens{fail: func(name string) bool {
			fails := broken.Load() && strings.HasPrefix(name, "snapshot-")
			if fails {
				tried.Store(name, true)
			}
			return fails
		}}))
		leader := l.startLedBy1()
		l.damageSnapshot(leader, func(string) error {
			broken.Store(true)
			return nil
		})

		l.start(4, joining)
		l.change(leader, confchange.AddLearner, 4)
		l.await("the transfer", time.Minute, func() bool {
			l.submit(leader, incrementN) // a replacement needs a later entry
			return !leader.Leadership().Leads
		})
		snapshots := 0
		for range tried.Range {
			snapshots++
		}
		if snapshots != 2 {
			l.t.Errorf("the leader has tried %d snapshots, want the first and its replacement", snapshots)
		}
	})
}

// failingOpens is a system that cannot open the files of a log for which fail returns true.
type failingOpens struct {
	steadySystem
	fail func(name string) bool
}

func (s failingOpens) OpenLog(path string) (system.LogDir, error) {
	dir, err := s.steadySystem.OpenLog(path)
	return failingOpensDir{dir, s.fail}, err
}

type failingOpensDir struct {
	system.LogDir
	fail func(name string) bool
}

func (d failingOpensDir) Open(name string) (vfs.File, error) {
	if d.fail(name) {
		return nil, errors.New("input/output error")
	}
	return d.LogDir.Open(name)
}
