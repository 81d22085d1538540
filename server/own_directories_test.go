//go:build unix

package server

import (
	"errors"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func TestCopyLeavesTheOriginalAlone(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.play("uwsd")
		l.copyDir("1", "copy")
		l.copyDir("snapshots", "copied-snapshots")
		before := l.files(l.path("snapshots"))
		onCopy := func(c *Config) { c.Dir = l.path("copy") }

		for _, snapshots := range []string{"", l.path("snapshots")} {
			o := Offline{Dir: l.path("copy"), SnapshotDir: snapshots}
			_, rescued := o.Rescue(nil)
			_, inspected := o.NeedsState()
			for _, err := range []error{rescued, inspected, o.Refetch(), o.Detach(&tallyMachine{disk: new(tallyDisk)})} {
				if !errors.Is(err, ErrDirectory) {
					l.t.Errorf("a command on %+v returns %v", o, err)
				}
			}
		}
		wantContains(l.t, stopsWith(l.t, l.config(1, foundedBy(1), onCopy, snapshotsIn(l.path("snapshots")))), "belong to")

		_, err := Offline{Dir: l.path("copy"), SnapshotDir: l.path("copied-snapshots")}.Rescue(nil)
		l.must(err)
		l.start(1, foundedBy(1), onCopy, snapshotsIn(l.path("copied-snapshots")))
		l.play("wsd")
		if !maps.Equal(before, l.files(l.path("snapshots"))) {
			l.t.Error("the snapshots of the original have changed")
		}

		// Another path to the original is no copy, and neither is a move.
		l.must(os.Symlink(l.path("1"), l.path("link")))
		_, err = NeedsState(l.path("link"))
		l.must(err)
		l.must(os.Rename(l.path("1"), l.path("moved")))
		l.start(1, foundedBy(1), snapshotsIn(l.path("snapshots")), func(c *Config) { c.Dir = l.path("moved") })
	})
}

func TestCopyIsRefusedSnapshotsWithinTheOriginal(t *testing.T) {
	t.Parallel()
	for _, linked := range []bool{false, true} {
		inLab(t, func(l *lab) {
			o := Offline{Dir: l.path("copy"), SnapshotDir: l.path("1/snapshots")}
			if linked {
				l.must(errors.Join(os.Mkdir(l.path("1"), 0o700), os.Mkdir(l.path("volume"), 0o700)))
				l.must(os.Symlink(l.path("volume"), l.path("1/snapshots")))
				o.SnapshotDir = ""
			}
			l.snapshotOnce(l.path("1/snapshots"), "1")
			l.copyDir("1", "copy")
			if err := o.Refetch(); !errors.Is(err, ErrDirectory) {
				l.t.Errorf("linked: %t; Refetch returns %v", linked, err)
			}
		})
	}
}

func TestFilesStayOnTheirVolume(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"1", "snapshots"} {
		inLab(t, func(l *lab) {
			log := &logBuffer{}
			s := l.start(1, foundedBy(1), smallSegments, snapshotsIn(l.path("snapshots")), log.install,
				func(c *Config) { c.RetainSnapshots = 1 })
			l.play("ws")
			time.Sleep(time.Second)

			l.must(os.MkdirAll(l.path("bare/log"), 0o700))
			l.swap(dir, "bare")
			bare := l.files(l.path(dir))
			l.play("wwwwwwwwws") // more than a segment
			time.Sleep(time.Second)
			if dir == "1" && (s.dir.MarkDiverged(1) == nil || s.dir.Require(99, 0) == nil) {
				l.t.Error("a file was written to another data directory")
			}
			l.stop(1)
			if !maps.Equal(bare, l.files(l.path(dir))) || !log.has("no longer the directory") {
				l.t.Errorf("the mount point %s has changed, or the log is silent", dir)
			}

			l.swap(dir, "bare")
			l.snapshotOnce(l.path("snapshots"), "11")
		})
	}
}

// A move to another file system copies the files, and then deletes them.
func TestReplicaAcknowledgesNothingOnceItsFilesAreDeleted(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1), smallSegments)
		l.play("w")
		time.Sleep(time.Second)
		l.must(os.RemoveAll(l.dirOf(1)))

		if _, err := s.Submit(l.within(time.Minute), kv.AppendCommand(nil, &incrementN)); err == nil {
			l.t.Fatal("a write to a deleted file was acknowledged")
		}
		<-s.Done()
		if !errors.Is(s.Err(), osfs.ErrDeleted) {
			l.t.Errorf("the replica has stopped with %v", s.Err())
		}
		_ = s.Close() // it repeats the error
		delete(l.servers, 1)
	})
}
