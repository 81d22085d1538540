package server

import (
	"maps"
	"os"
	"path/filepath"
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
