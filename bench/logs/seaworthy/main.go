// Command seaworthy tests this project's log on real files.
package main

import (
	"math"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

func main() { trial.Main(trial.Program{Create: create, Read: read}) }

type log struct {
	*counted
	wal    *wal.Log
	seq    uint64
	digest uint64
}

func create(dir string, bytes int) (trial.Log, error) {
	d, err := osfs.Open(dir)
	if err != nil {
		return nil, err
	}
	l := &log{counted: &counted{Dir: d}}
	l.wal = wal.New(l.counted, wal.Options{
		New: true, Life: wal.Life{1}, SegmentBytes: int64(bytes),
		Founding: core.Configuration{Voters: []core.ReplicaID{1, 2, 3}, Highest: 3},
	})
	_, err = l.wal.Open()
	return l, err
}

// Save implements trial.Log.
func (l *log) Save(writes ...[]trial.Entry) error {
	for _, entries := range writes {
		l.seq++
		w := replica.Write{Seq: l.seq, HardStateSet: true, HardState: core.HardState{
			Term: trial.Term, Vote: trial.Vote, Commit: core.Index(entries[0].Index - 1),
		}}
		for _, e := range entries {
			x := core.Entry{EntryID: core.EntryID{Term: core.Term(e.Term), Index: core.Index(e.Index)}, Kind: core.EntryCommand, Data: e.Data}
			x.Digest = x.Chain(l.digest)
			l.digest = x.Digest
			w.Entries = append(w.Entries, x)
		}
		if err := l.wal.Append(&w); err != nil {
			return err
		}
	}
	return l.wal.Sync(l.seq)
}

func read(dir string) (found trial.Found, err error) {
	d, err := osfs.Open(dir)
	if err != nil {
		return found, err
	}
	defer d.Close()
	l := wal.New(d, wal.Options{SegmentBytes: trial.FileBytes})
	defer l.Close()
	o, err := l.Open()
	if err != nil {
		return found, err
	}
	for _, e := range o.State.Entries {
		found.Entries = append(found.Entries, trial.Entry{
			Index: uint64(e.Index), Term: uint64(e.Term), Type: uint64(e.Kind - core.EntryCommand), Data: e.Data,
		})
	}
	h := &o.State.HardState
	found.Missing = uint64(h.Missing.Index)
	if h.Missing.Term == core.TermUnknown {
		found.Missing = math.MaxUint64
	}
	found.Forgotten = h.Term != trial.Term || h.Vote != trial.Vote
	return found, nil
}

// counted counts the operations on the files of a directory.
type counted struct {
	vfs.Dir
	syncs, bytes int
}

// Count implements trial.Counter.
func (c *counted) Count() (syncs, bytes int) { return c.syncs, c.bytes }

func (c *counted) Create(name string) (vfs.File, error) {
	f, err := c.Dir.Create(name)
	return &file{f, c}, err
}

func (c *counted) Open(name string) (vfs.File, error) {
	f, err := c.Dir.Open(name)
	return &file{f, c}, err
}

type file struct {
	vfs.File
	in *counted
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	f.in.bytes += len(p)
	return f.File.WriteAt(p, off)
}

func (f *file) Sync() error {
	f.in.syncs++
	return f.File.Sync()
}
