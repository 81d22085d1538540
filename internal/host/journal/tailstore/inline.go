package tailstore

import (
	"github.com/seaworthy-raft/seaworthy/internal/snapio/logtail"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Inline is a logtail.Journal without goroutines, for simulations. It opens the journal in Dir when the first log asks.
// A compaction is spread over three calls of Store, as if it ran in the background.
type Inline struct {
	Dir     vfs.Dir
	Options Options

	file       *File
	table      *Table
	compaction *Compaction
	saved      bool
}

// Recover implements logtail.Journal.
func (j *Inline) Recover(life logtail.Life) (id uint64, t *logtail.Tail, err error) {
	if j.file == nil {
		j.file, j.table, err = Open(j.Dir, j.Options)
		if err != nil {
			return 0, nil, err
		}
	}
	return j.file.ID(), j.table.Tail(life), nil
}

// Store implements logtail.Journal.
func (j *Inline) Store(t *logtail.Tail) bool {
	if !j.table.Add(t) {
		return false
	}
	err := j.file.Write(j.table.Take(nil))
	switch {
	case j.file.Due():
		j.compaction, j.saved = j.file.Compact(j.table.Image()), false
	case j.compaction != nil && !j.saved:
		j.compaction.Save()
		j.saved = true
	case j.compaction != nil:
		_ = j.file.Finish(j.compaction) // Write reports a failure that lasts
		j.compaction = nil
	}
	return err == nil
}

// Release implements logtail.Journal.
func (j *Inline) Release(life logtail.Life) { j.table.Release(life) }

// ShareBytes implements logtail.Journal.
func (*Inline) ShareBytes() int64 { return 64 << 10 }
