package server

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func snapshotsIn(dir string) func(*Config) { return func(c *Config) { c.SnapshotDir = dir } }

// snapshotOnce runs the sole voter 1 for one increment and one snapshot, and checks the counter and the file's place.
func (l *lab) snapshotOnce(dir, want string) {
	l.t.Helper()
	s := l.start(1, foundedBy(1), snapshotsIn(dir))
	l.submit(s, incrementN)
	_, err := s.Snapshot(l.t.Context())
	l.must(err)
	got := l.get(s, "n")
	l.stop(1)
	inLog, _ := filepath.Glob(filepath.Join(l.dirOf(1), "log", "snapshot-*"))
	apart, _ := filepath.Glob(filepath.Join(dir, "snapshot-*"))
	if got != want || len(inLog)+len(apart) != 1 || (dir == "") != (len(inLog) == 1) {
		l.t.Fatalf("n is %s, want %s; the snapshots are %v and %v", got, want, inLog, apart)
	}
}

func TestSnapshotDirIsSetMovedAndUnset(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		first, second := filepath.Join(l.dir, "first"), filepath.Join(l.dirOf(1), "second")
		l.snapshotOnce("", "1")
		l.snapshotOnce(first, "2")
		l.must(os.Rename(first, second))
		l.snapshotOnce(second, "3")
		files, err := os.ReadDir(second)
		l.must(err)
		for _, f := range files {
			l.must(os.Rename(filepath.Join(second, f.Name()), filepath.Join(l.dirOf(1), "log", f.Name())))
		}
		l.snapshotOnce("", "4")
		l.snapshotOnce(second, "5")
	})
}

func TestWrongSnapshotDirIsRefused(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		at := func(name string) string { return filepath.Join(l.dir, name) }
		l.start(2, foundedBy(2), snapshotsIn(at("other")))
		l.start(1, foundedBy(1), snapshotsIn(at("own")))
		l.stop(1, 2)
		l.must(os.CopyFS(at("data-without-snapshot"), os.DirFS(l.dirOf(1))))
		l.snapshotOnce(at("own"), "1")
		l.must(os.CopyFS(at("old-snapshots"), os.DirFS(at("own"))))
		l.must(os.CopyFS(at("old-data"), os.DirFS(l.dirOf(1))))
		l.snapshotOnce(at("own"), "2")
		before := l.files(l.dir)
		for _, c := range []struct{ data, snapshots, says string }{
			{"1", "", "they are not in"},
			{"1", at("unmounted"), "they are not in"},
			{"1", at("other"), "they are not in"},
			{"1", at("old-snapshots"), "outdated copy"},
			{"old-data", at("own"), "outdated copy"},
			{"data-without-snapshot", at("own"), "outdated copy"},
			{"wiped", at("own"), "an empty one of its own"},
			{"new", at("other"), "an empty one of its own"},
			{"new", at("2/log"), "an empty one of its own"},
		} {
			config := l.config(1, foundedBy(1), snapshotsIn(c.snapshots))
			config.Dir = at(c.data)
			wantContains(t, stopsWith(t, config), c.says)
		}
		l.must(os.Rename(at("own"), at("away")))
		l.must(os.Rename(at("old-snapshots"), at("own")))
		wantContains(t, stopsWith(t, l.config(1, foundedBy(1), snapshotsIn(at("own")))), "outdated copy")
		l.must(os.Rename(at("own"), at("old-snapshots")))
		_, rescued := Rescue(l.dirOf(1), nil)
		_, inspected := NeedsState(l.dirOf(1))
		for _, err := range []error{rescued, inspected, Refetch(l.dirOf(1)), Detach(l.dirOf(1), &tallyMachine{disk: new(tallyDisk)})} {
			if err == nil || !strings.Contains(err.Error(), "they are not in") {
				t.Errorf("an offline command without the snapshots: %v", err)
			}
		}
		l.must(os.Rename(at("away"), at("own")))
		if !maps.Equal(before, l.files(l.dir)) {
			t.Error("a refusal has changed files")
		}
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)
		l.snapshotOnce(at("own"), "3")
	})
}

func TestSnapshotDirHoldsBackupsAndIsMeasured(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		apart := filepath.Join(l.dir, "apart")
		s := l.start(1, foundedBy(1), snapshotsIn(apart), func(c *Config) { c.RetainSnapshots = 1 })
		l.submit(s, incrementN)
		l.backupOf(s)
		time.Sleep(time.Second)
		var total int64
		for _, content := range l.files(l.dir) {
			total += int64(len(content))
		}
		backups, _ := os.ReadDir(filepath.Join(apart, backupsName))
		if usage, err := s.DiskUsage(); err != nil || usage.UsedBytes != total || len(backups) != 1 {
			t.Errorf("the usage is %+v (%v), want %d bytes; the backups are %v", usage, err, total, backups)
		}
	})
}

// The files are today's replica.json and the owner file of its snapshot directory. Format 4 of the former must still open.
func TestGoldenIdentity(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		apart := filepath.Join(l.dirOf(1), "apart")
		l.snapshotOnce(apart, "1")
		for golden, name := range map[string]string{"identity-6": "replica.json", "snapshots-owner-1": "apart/snapshots.owner"} {
			got, err := os.ReadFile(filepath.Join(l.dirOf(1), name))
			l.must(err)
			got = regexp.MustCompile(`replica 1, [0-9a-f]{16}`).ReplaceAll(got, []byte("replica 1, 0123456789abcdef"))
			got = regexp.MustCompile(`  "log_id": "[0-9a-f]{32}",\n`).ReplaceAll(got, nil) // optional in every format
			want, err := os.ReadFile("testdata/" + golden)
			if err != nil || string(got) != string(want) {
				t.Errorf("%s is now (%v)\n%s", name, err, got)
			}
			l.must(os.WriteFile(filepath.Join(l.dirOf(1), name), want, 0o600))
		}
		l.snapshotOnce(apart, "2")

		earlier, err := os.ReadFile("testdata/identity-4")
		l.must(err)
		l.must(os.WriteFile(filepath.Join(l.dirOf(1), "replica.json"), earlier, 0o600))
		l.snapshotOnce(apart, "3")
	})
}
