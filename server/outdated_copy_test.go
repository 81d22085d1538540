package server

import (
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func (l *lab) path(name string) string { return filepath.Join(l.dir, name) }

func (l *lab) copyDir(from, to string) { l.must(os.CopyFS(l.path(to), os.DirFS(l.path(from)))) }

// swap exchanges two directories, as a wrong mount does.
func (l *lab) swap(a, b string) {
	l.must(os.Rename(l.path(a), l.path("swapping")))
	l.must(os.Rename(l.path(b), l.path(a)))
	l.must(os.Rename(l.path("swapping"), l.path(b)))
}

func (l *lab) glob(pattern string) []string {
	names, err := filepath.Glob(l.path(pattern))
	l.must(err)
	return names
}

func smallSegments(c *Config) { c.SegmentBytes = 64 << 10 }

// play takes the sole voter 1 through a history: (u)p, (d)own, (w)rite, (s)napshot, (c)opy the data directory to
// "earlier", and (f)orget the generation, as a directory of v0.3.0 has none.
func (l *lab) play(history string) {
	for _, step := range history {
		switch step {
		case 'u':
			l.start(1, foundedBy(1), smallSegments, snapshotsIn(l.path("snapshots")))
		case 'd':
			l.stop(1)
		case 'w':
			l.submit(l.servers[1], incrementN)
		case 's':
			_, err := l.servers[1].Snapshot(l.t.Context())
			l.must(err)
		case 'c':
			time.Sleep(time.Second)
			l.copyDir("1", "earlier")
		case 'f':
			l.must(os.Remove(l.glob("snapshots/snapshots.owner.generation-*")[0]))
		}
	}
}

func TestEarlierDataDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	for what, history := range map[string]string{
		"before the first snapshot":            "uwd c uwsd",
		"before another snapshot":              "uwsd c uwsd",
		"with the same snapshot":               "uwsd c uwd",
		"of a running replica":                 "uws c wd",
		"with all entries of the new snapshot": "uw c swd",
		"from an earlier release":              "uwd c uwsd f",
	} {
		t.Run(what, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.play(history)
				l.swap("1", "earlier")
				before := l.files(l.dir)
				wantContains(l.t, stopsWith(l.t, l.config(1, foundedBy(1), snapshotsIn(l.path("snapshots")))), "outdated copy")
				if _, err := Rescue(l.dirOf(1), nil); err == nil || !maps.Equal(before, l.files(l.dir)) {
					l.t.Errorf("Rescue returns %v, or files have changed", err)
				}

				l.swap("1", "earlier")
				l.snapshotOnce(l.path("snapshots"), "3")
			})
		})
	}
}

func TestNewerSnapshotWithoutAGenerationIsKept(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.play("uw c wsd f")
		l.swap("1", "earlier")
		l.play("uwsd uwsd")
		if len(l.glob("snapshots/unclaimed-snapshot-1")) != 1 {
			l.t.Errorf("the snapshot is not among %v", l.glob("snapshots/*"))
		}
	})
}

// copyOver copies the files that match a pattern into a directory, and leaves its other files, as cp and tar do.
func (l *lab) copyOver(pattern, to string) {
	for _, name := range l.glob(pattern) {
		data, err := os.ReadFile(name)
		l.must(err)
		l.must(os.WriteFile(filepath.Join(l.path(to), filepath.Base(name)), data, 0o600))
	}
}

func (l *lab) remove(pattern string) {
	for _, name := range l.glob(pattern) {
		l.must(os.Remove(name))
	}
}

// mustRefuse checks that a start fails with a message, and changes nothing.
func (l *lab) mustRefuse(says string, changes ...func(*Config)) {
	l.t.Helper()
	before := l.files(l.dir)
	wantContains(l.t, stopsWith(l.t, l.config(1, changes...)), says)
	if !maps.Equal(before, l.files(l.dir)) {
		l.t.Error("the refusal has changed files")
	}
}

func TestEarlierCopyOverTheDataDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ what, history, files string }{
		{"of a stopped replica", "uwd c uwsd", "*"},
		{"of a running replica", "uw c wsd", "*"},
		{"from an earlier release", "uwd c uwd", "[^g]*"},
	} {
		t.Run(c.what, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.play(c.history)
				l.copyOver("earlier/log/"+c.files, "1/log")
				l.mustRefuse("outdated copy", foundedBy(1), snapshotsIn(l.path("snapshots")))
				l.remove("snapshots/snapshot-*")
				l.play("f uwd uwd") // the override lasts
			})
		})
	}
}

func TestGenerationDoesNotVouchForAnEarlierRelease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what, before, rolledBack string
		refused                  bool
	}{
		{"first snapshot", "uwd", "c uwsd", true},
		{"another snapshot", "uwsd", "c uwsd", true},
		{"running replica", "uwd", "u c wsd", false},
	} {
		t.Run(c.what, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.play(c.before)
				l.copyDir("snapshots", "counters")
				l.copyDir("1/log", "log-counters")
				l.play(c.rolledBack)
				l.remove("snapshots/snapshots.owner.*") // v0.3.0 leaves the counters as they were
				l.copyOver("counters/snapshots.owner.*", "snapshots")
				for _, log := range []string{"1/log", "earlier/log"} {
					l.remove(log + "/*lineage-*")
					l.copyOver("log-counters/*lineage-*", log)
				}

				l.swap("1", "earlier")
				if c.refused {
					l.mustRefuse("outdated copy", foundedBy(1), snapshotsIn(l.path("snapshots")))
					l.swap("1", "earlier")
					l.snapshotOnce(l.path("snapshots"), "3")
					return
				}
				l.play("ud")
				if len(l.glob("snapshots/unclaimed-snapshot-1")) != 1 {
					l.t.Errorf("the snapshot is not among %v", l.glob("snapshots/*"))
				}
			})
		})
	}
}

func TestUnreadableOriginalKeepsItsSnapshots(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.play("uwsd c")
		l.must(os.Truncate(l.path("1/replica.json"), 1))
		l.mustRefuse("cannot be examined", snapshotsIn(l.path("snapshots")), func(c *Config) { c.Dir = l.path("earlier") })
	})
}

func TestSnapshotsOfADivergedCopyAreRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		what, shared, ours, theirs string
		earlierRelease             bool
	}{
		{"with the same file name", "uwsd", "uwsd", "uwwwsd", false},
		{"with a later file name", "uwsd", "uwd ud", "uwwsd", false},
		{"that the log would remove", "uwd", "uwwd ud", "uwsd", false},
		{"with the same snapshot", "uwsd", "uwd ud", "uwd", false},
		{"of an earlier release", "uwsd", "uwsd", "uwwwsd", true},
	} {
		t.Run(c.what, func(t *testing.T) {
			inLab(t, func(l *lab) {
				l.play(c.shared)
				l.copyDir("1", "twin")
				l.copyDir("snapshots", "twin-snapshots")
				l.play(c.ours)
				l.swap("1", "twin")
				l.swap("snapshots", "twin-snapshots")
				l.play(c.theirs)
				l.swap("1", "twin")
				if c.earlierRelease {
					l.remove("snapshots/snapshots.owner.*")
				}

				l.mustRefuse("another copy of this replica", foundedBy(1), snapshotsIn(l.path("snapshots")))
				l.swap("snapshots", "twin-snapshots")
				l.snapshotOnce(l.path("snapshots"), strconv.Itoa(strings.Count(c.shared+c.ours, "w")+1))
			})
		})
	}
}

func TestEarlierSnapshotDirectoryNeedsTheOverride(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.play("uwsd")
		l.copyDir("snapshots", "earlier")
		l.play("uwd ud")
		l.swap("snapshots", "earlier")
		l.mustRefuse("snapshots.owner.lineage-", foundedBy(1), snapshotsIn(l.path("snapshots")))

		l.remove("snapshots/snapshots.owner.lineage-*")
		l.snapshotOnce(l.path("snapshots"), "3")
	})
}
