package tailstore

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

var update = flag.Bool("update", false, "write testdata/v1 anew; never after a release, which has to read the files of all before it")

// goldenDirs hold a journal of format 1 and two logs, after a crash. The journal has a snapshot and every kind of change.
var goldenDirs = [3]string{"testdata/v1/journal", "testdata/v1/first", "testdata/v1/second"}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeGolden(t *testing.T) {
	h, w := newHost(t), new(writer)
	check(t, w.open(h.Start().(*beside).Log))
	h.journal.table.Add(&logtail.Tail{Life: logtail.Life{3}, Records: []byte("of a removed log")})
	for i := range 8 {
		if i == 7 {
			h.journal.table.Forget(logtail.Life{3})
		}
		check(t, w.write(replica.Write{HardStateSet: true, HardState: core.HardState{Term: 1, Vote: 2, Commit: core.Index(i)}}))
		if i < 2 {
			check(t, h.other.write(replica.Write{}))
		}
	}
	for i, dir := range goldenDirs {
		check(t, errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)))
		names, _ := h.dirs[i].Names()
		for _, name := range names {
			data, _ := h.dirs[i].Read(name)
			check(t, os.WriteFile(filepath.Join(dir, name), data, 0o644))
		}
	}
}

func TestGoldenFilesOpen(t *testing.T) {
	if *update {
		writeGolden(t)
	}
	h := newHost(t)
	for i, dir := range goldenDirs {
		files, err := os.ReadDir(dir)
		check(t, err)
		for _, f := range files {
			data, err := os.ReadFile(filepath.Join(dir, f.Name()))
			check(t, err)
			h.dirs[i].Put(f.Name(), data)
		}
	}
	j := &Inline{Dir: h.dirs[0], Options: small}
	for i, want := range []string{"{1 2 7 0@0} 1 2 3 4 5 6 7 8", "{0 0 0 0@0} 1 2"} {
		o, err := logIn(h.dirs[1+i], j, 0).Open()
		check(t, err)
		got := fmt.Sprint(o.State.HardState)
		for _, e := range o.State.Entries {
			got += " " + string(e.Data)
		}
		if got != want || len(o.Repairs) > 0 {
			t.Errorf("%s opens with %s and %v, want %s", goldenDirs[1+i], got, o.Repairs, want)
		}
	}
	if f := j.file; f.snapshot.IsZero() || f.last[0].Index == f.snapshot.Index || j.table.Bytes() != 0 {
		t.Errorf("the snapshot is at %v, the log ends at %v, and %d bytes are left", f.snapshot.EntryID, f.last[0].EntryID, j.table.Bytes())
	}
}

func TestLaterFormatIsRefusedAndKept(t *testing.T) {
	dir := vfs.NewMem()
	f, _, err := Open(dir, small)
	check(t, err)
	check(t, f.Write([]byte{format + 1}))
	for range 2 {
		dir.Restart()
		if _, _, err := Open(dir, small); !errors.Is(err, ErrFormat) {
			t.Fatalf("got %v, want ErrFormat", err)
		}
	}
}

func FuzzReplay(f *testing.F) {
	tail := logtail.Tail{Life: logtail.Life{1}, Records: []byte("records")}
	valid := appendTail(appendTail([]byte{format}, &tail, 0), &tail, len(tail.Records))
	for n := range len(valid) + 1 {
		f.Add(valid[:n])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		table := &Table{tails: map[logtail.Life]*logtail.Tail{}}
		_ = table.replay(b)
		total := 0
		for _, tail := range table.Image() {
			total += len(tail.Records)
		}
		if total != table.Bytes() || total > len(b) {
			t.Errorf("%d bytes give tails of %d, counted as %d", len(b), total, table.Bytes())
		}
	})
}
