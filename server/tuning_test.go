package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func (l *lab) tune(s *Server, change func(*Tuning)) {
	l.t.Helper()
	t := s.Tuning()
	change(&t)
	l.must(s.Tune(t))
}

func TestTuneChangesWhenSnapshotsAreTaken(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Tuning){
		"nothing":  func(*Tuning) {},
		"bytes":    func(t *Tuning) { t.SnapshotBytes = 64 << 10 },
		"interval": func(t *Tuning) { t.SnapshotInterval = time.Second },
		"memory":   func(t *Tuning) { t.LogMemoryBytes = 1 << 20 },
	} {
		inLab(t, func(l *lab) {
			s := l.start(1, foundedBy(1))
			l.tune(s, change)
			if before := s.Tuning(); s.Tune(Tuning{LogMemoryBytes: 1}) == nil || s.Tuning() != before {
				t.Errorf("an invalid tuning has led to %+v", s.Tuning())
			}
			for range 20 {
				l.submit(s, put("k", strings.Repeat("v", 32<<10)))
			}
			time.Sleep(2 * time.Second)
			if at := l.latestSnapshot(s); (at.Index == 0) != (name == "nothing") {
				t.Errorf("after a change of %s, the snapshot ends at entry %d", name, at.Index)
			}
		})
	}
}

func TestTuneTurnsRetentionOnAndOff(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), new(tallyDisk).open) // its snapshots begin as markers
		for _, c := range []struct{ retain, want int }{{0, 0}, {2, 2}, {0, 2}, {1, 1}} {
			l.tune(s, func(t *Tuning) { t.RetainSnapshots = c.retain })
			for range 3 {
				l.count(s, 3)
				_, err := s.Snapshot(l.t.Context())
				l.must(err)
				time.Sleep(time.Second)
			}
			if files, _ := os.ReadDir(filepath.Join(l.dirOf(1), backupsName)); len(files) != c.want {
				t.Errorf("with RetainSnapshots %d, the backups are %v", c.retain, files)
			}
		}
	})
}

func TestOneMemberDefersTheClusterVersion(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		held := func(c *Config) { c.ClusterVersionMax = 2 }
		l.startThree(supporting(2))
		want := func(when string, version uint32) {
			time.Sleep(5 * time.Second)
			if v := l.servers[1].Version(); v.Cluster != version {
				t.Fatalf("%s: the version is %d, want %d", when, v.Cluster, version)
			}
		}
		l.stop(1, 2, 3)
		l.start(1, supporting(4))
		l.start(2, supporting(4))
		holder := l.start(3, supporting(4), held)
		want("after the upgrade", 2)
		for _, s := range []*Server{holder, l.servers[2], l.servers[1]} {
			for s.published.leadership().leader != s.config.ID {
				_, _ = s.SubmitTransfer(l.within(time.Second), s.config.ID)
			}
			want("under another leader", 2)
		}
		l.stop(2)
		l.start(2, supporting(2))
		want("after a rollback", 2)
		l.stop(2)
		l.start(2, supporting(4))
		l.tune(holder, func(t *Tuning) { t.ClusterVersionMax = 3 })
		want("with a higher limit", 3)
		l.tune(holder, func(t *Tuning) { t.ClusterVersionMax = 0 })
		want("without a limit", 4)
		l.stop(3)
		l.write(l.start(3, supporting(4), held), 1)
		l.must(l.servers[3].Barrier(l.within(time.Minute))) // the leader may answer before the follower has applied anything
		if l.servers[3].Version().Cluster != 4 {
			t.Error("a limit below the version in effect keeps the replica from following")
		}
	})
}
