package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// anchoredTally is a tallyMachine that implements replica.Anchored.
type anchoredTally struct {
	*tallyMachine
	stored *replica.Anchor
}

func (m anchoredTally) SetAnchor(cluster, digest uint64) {
	*m.stored = replica.Anchor{Cluster: core.ClusterID(cluster), Digest: digest}
}

func (m anchoredTally) Anchor() (cluster, digest uint64) {
	return uint64(m.stored.Cluster), m.stored.Digest
}

func withAnchor(d *tallyDisk, a *replica.Anchor) func(*Config) {
	return func(c *Config) { c.Machine = anchoredTally{&tallyMachine{tally: d.committed, disk: d}, a} }
}

// wantForeign starts a replica whose state is foreign, and checks that it serves nothing until it has stopped.
func (l *lab) wantForeign(what string, c Config) {
	l.t.Helper()
	s, err := Start(c)
	if err == nil {
		defer s.Close()
		for end := time.Now().Add(time.Minute); s.Err() == nil && time.Now().Before(end); time.Sleep(time.Millisecond) {
			_, stale := s.Read(l.within(time.Second), nil, Stale)
			if state := s.State(l.within(time.Second), func(replica.StateMachine) {}); stale == nil || state == nil {
				l.t.Fatalf("%s is served", what)
			}
		}
		err = s.Err()
	}
	if !errors.Is(err, replica.ErrForeignState) || !errors.Is(err, ErrDirectory) {
		l.t.Fatalf("%s: the replica stops with %v", what, err)
	}
}

func TestForeignAnchorIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		var disks [4]tallyDisk
		var anchors [4]replica.Anchor
		leader, follower := l.startThree(compactsEarly, func(c *Config) { withAnchor(&disks[c.ID], &anchors[c.ID])(c) })
		id := follower.config.ID
		l.count(leader, 30)
		l.stop(id)
		own := anchors[id]
		l.count(leader, 1)
		ahead := anchors[leader.config.ID]
		for what, foreign := range map[string]struct {
			state  tally
			anchor replica.Anchor
		}{
			"the same entry of another cluster": {disks[id].committed, replica.Anchor{Cluster: 2, Digest: own.Digest}},
			"the same entry of another log":     {disks[id].committed, replica.Anchor{Cluster: 1, Digest: own.Digest + 1}},
			"a later entry of another log":      {disks[leader.config.ID].committed, replica.Anchor{Cluster: 1, Digest: ahead.Digest + 1}},
		} {
			d := &tallyDisk{committed: foreign.state}
			l.wantForeign(what, l.config(id, compactsEarly, withAnchor(d, &foreign.anchor)))
			if d.committed != foreign.state {
				t.Errorf("%s was changed", what)
			}
			if _, err := Rescue(l.dirOf(id), nil); !errors.Is(err, ErrDirectory) {
				t.Errorf("Rescue with %s: %v", what, err)
			}
		}
		wrong := anchoredTally{&tallyMachine{tally: disks[id].committed, disk: new(tallyDisk)}, &replica.Anchor{Cluster: 1, Digest: 1}}
		if err := Detach(l.dirOf(id), wrong); !errors.Is(err, replica.ErrForeignState) {
			t.Errorf("Detach returns %v", err)
		}
		l.wantCount(l.start(id, compactsEarly, withAnchor(&disks[id], &anchors[id])), 31)

		l.stop(1, 2, 3)
		_, err := Rescue(l.dirOf(id), nil)
		l.must(err)
		l.wantForeign("a foreign state in a recovery",
			l.config(id, withAnchor(&tallyDisk{committed: disks[id].committed}, wrong.stored)))
		for range 2 {
			l.wantCount(l.start(id, withAnchor(&disks[id], &anchors[id])), 31)
			l.stop(id)
		}
	})
}

// The state has only an index and a term, and the cluster later reaches that very entry.
func TestStateBeyondTheCommitIndexIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		leader, follower, disks := l.startTallies()
		id := follower.config.ID
		l.count(leader, 3)
		l.stop(id)
		foreign := tallyDisk{committed: disks[id].committed}
		foreign.committed.Index += 2
		foreign.committed.Count = 1000
		l.wantForeign("a state that is ahead of the cluster", l.config(id, foreign.open))
		l.count(leader, 3)
		l.wantForeign("that state, once the cluster has passed it", l.config(id, foreign.open))
		l.wantCount(l.start(id, disks[id].open), 6)
	})
}

// versionedTally is a tallyMachine with a history ID, and without an anchor.
type versionedTally struct {
	*tallyMachine
	replica.ClusterVersion
}

func TestStateWithAnotherHistoryIDIsRefused(t *testing.T) {
	inLab(t, func(l *lab) {
		var d tallyDisk
		withHistory := func(id uint64) func(*Config) {
			return func(c *Config) {
				c.Machine = &versionedTally{&tallyMachine{tally: d.committed, disk: &d}, replica.ClusterVersion{HistoryID: id}}
			}
		}
		l.count(l.start(1, foundedBy(1), withHistory(0xa1)), 3)
		l.stop(1)
		if text, _ := os.ReadFile(filepath.Join(l.dirOf(1), "history")); string(text) != "00000000000000a1\n" {
			t.Errorf("the directory has recorded %q", text)
		}
		l.wantForeign("another history", l.config(1, foundedBy(1), withHistory(0xb2)))
		l.wantCount(l.start(1, foundedBy(1), withHistory(0xa1)), 3)
	})
}

// Without a marker, Detach has nothing to write, but its caller would then remove another cluster's files.
func TestDetachOfAForeignStateWithoutAMarker(t *testing.T) {
	inLab(t, func(l *lab) {
		var d tallyDisk
		l.count(l.start(1, foundedBy(1), d.open), 1)
		l.stop(1)
		foreign := anchoredTally{&tallyMachine{tally: d.committed, disk: &d}, &replica.Anchor{Cluster: 2, Digest: 1}}
		if err := Detach(l.dirOf(1), foreign); !errors.Is(err, replica.ErrForeignState) {
			t.Errorf("Detach returns %v", err)
		}
	})
}
