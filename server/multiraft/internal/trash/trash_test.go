package trash

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, content string, path ...string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(filepath.Join(path...)), 0o700))
	must(t, os.WriteFile(filepath.Join(path...), []byte(content), 0o600))
}

// setUp writes a replica of group "g" with a separate snapshot directory, and a backup in each place that can have one.
func setUp(t *testing.T) (b Bin, root, snapshots string) {
	root = t.TempDir()
	b = Bin{Groups: filepath.Join(root, "groups")}
	home := filepath.Join(b.Groups, "g")
	snapshots = filepath.Join(root, "snapshots")

	identity, err := json.Marshal(datadir.Identity{Format: 4, Snapshots: &system.SnapshotDir{Path: snapshots, Owner: "owner"}})
	must(t, err)
	write(t, string(identity), home, "replica.json")
	write(t, "owner\n"+home+"\n", snapshots, system.OwnerName)
	write(t, "data", snapshots, "snapshot-1")
	for _, dir := range []string{home, snapshots, filepath.Join(home, "inner")} {
		write(t, "b", dir, backupsName, "backup")
	}
	return b, root, snapshots
}

func exists(t *testing.T, path ...string) {
	t.Helper()
	_, err := os.Stat(filepath.Join(path...))
	must(t, err)
}

func TestBackupsOutliveTheirReplica(t *testing.T) {
	b, root, snapshots := setUp(t)
	item := Item{Group: "g", At: time.Now()}
	for range 2 {
		must(t, b.Put(item))
		exists(t, snapshots, backupsName, "backup")
		exists(t, b.home(item), backupsName, "backup")
	}

	must(t, errors.Join(MakeRoom(snapshots), MakeRoom(b.home(item)), b.Delete(item, os.RemoveAll)))
	if size(root) != 3 || size(snapshots)+size(b.home(item)) != 0 {
		t.Errorf("%d bytes remain, want three backups of one byte, out of a new replica's way", size(root))
	}
}

func TestTakeBack(t *testing.T) {
	b, _, snapshots := setUp(t)
	item := Item{Group: "g", At: time.Now()}
	must(t, errors.Join(b.Put(item), b.TakeBack(item)))
	exists(t, snapshots, "snapshot-1")
	exists(t, b.home(item), "replica.json")
}

func TestCopyLeavesTheOriginalsSnapshots(t *testing.T) {
	b, _, snapshots := setUp(t)
	item := Item{Group: "copy", At: time.Now()}
	must(t, os.CopyFS(b.home(item), os.DirFS(filepath.Join(b.Groups, "g"))))
	must(t, errors.Join(b.Put(item), b.Delete(item, os.RemoveAll)))
	exists(t, snapshots, "snapshot-1")
}

type nearlyFull struct{ system.OS }

func (nearlyFull) DiskFree(string) int64 { return 10 }

func TestOldestItemsExpire(t *testing.T) {
	b := Bin{Groups: t.TempDir()}
	defer system.Mount(b.Groups, nearlyFull{})()
	now := time.Now()
	for age := range time.Duration(3) {
		write(t, "four", b.Path(Item{Group: "g", At: now.Add(-age * time.Hour)}), "data")
	}
	write(t, "", b.Groups, binName, "notes")
	items, err := b.List()
	must(t, err)

	if got := b.Expired(items, now); len(got) != 1 || now.Sub(got[0].At) != 2*time.Hour {
		t.Errorf("%v exceed the space", got)
	}
	if got := b.Expired(items, now.Add(AgeMax-time.Minute)); len(got) != 2 {
		t.Errorf("%v exceed the age", got)
	}
	if got := b.Expired(slices.Repeat([]Item{{Group: "empty", At: now}}, ItemsMax+1), now); len(got) != 1 {
		t.Errorf("%d exceed the number", len(got))
	}
}
