// Command raw is a baseline, not a log: it sequentially overwrites the same number of bytes in a preallocated file, and
// syncs. No durable log can be faster on the same disk.
package main

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

func main() { trial.Main(trial.Program{Create: create}) }

type raw struct {
	file   vfs.File
	offset int64
	data   []byte
}

const fileBytes = 64 << 20

func create(dir string, _ int) (trial.Log, error) {
	d, err := osfs.Open(dir)
	if err != nil {
		return nil, err
	}
	f, err := d.Create("raw")
	if err != nil {
		return nil, err
	}
	if _, err := f.WriteAt(make([]byte, fileBytes), 0); err != nil {
		return nil, err
	}
	return &raw{file: f, data: make([]byte, 1<<20)}, f.Sync()
}

// Save implements trial.Log.
func (r *raw) Save(writes ...[]trial.Entry) error {
	n := int64(len(slices.Concat(writes...))*trial.EntryBytes+vfs.SectorBytes-1) / vfs.SectorBytes * vfs.SectorBytes
	if r.offset+n > fileBytes {
		r.offset = 0
	}
	r.data[0]++
	if _, err := r.file.WriteAt(r.data[:n], r.offset); err != nil {
		return err
	}
	r.offset += n
	return r.file.Sync()
}
