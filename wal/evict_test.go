package wal

import (
	"runtime"
	"testing"
	"weak"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// watchedDir notes the buffers into which segments are read.
type watchedDir struct {
	vfs.Dir
	buffers []weak.Pointer[byte]
}

func (d *watchedDir) Open(name string) (vfs.File, error) {
	f, err := d.Dir.Open(name)
	if _, segment := segmentNumber(name); err != nil || !segment {
		return f, err
	}
	return watchedFile{f, d}, nil
}

type watchedFile struct {
	vfs.File
	dir *watchedDir
}

func (f watchedFile) ReadAt(p []byte, off int64) (int, error) {
	f.dir.buffers = append(f.dir.buffers, weak.Make(&p[0]))
	return f.File.ReadAt(p, off)
}

// Small writes that are synced one by one take whole blocks, so their segments are many times as large as the entries.
func TestLoadedEntriesDoNotKeepTheirSegmentsInMemory(t *testing.T) {
	l := newBacklogLog(t)
	for range 100 {
		h := core.HardState{Term: l.term, Commit: l.tail.Index}
		l.append(replica.Write{Entries: l.entries(1, 10), HardStateSet: true, HardState: h})
		all(t, l.sync)
	}

	l.options.LoadBytes = 1 << 20
	dir := &watchedDir{Dir: l.files.Clone()}
	o, err := New(dir, l.options).Open()
	if err != nil || len(o.State.Entries) != 100 || len(dir.buffers) < 5 {
		t.Fatalf("%d entries from %d segments: %v", len(o.State.Entries), len(dir.buffers), err)
	}

	runtime.GC()
	held := 0
	for _, b := range dir.buffers {
		if b.Value() != nil {
			held++
		}
	}
	if held > 0 {
		t.Errorf("%d of %d segments are still in memory", held, len(dir.buffers))
	}
	runtime.KeepAlive(o)
}
