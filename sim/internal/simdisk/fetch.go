package simdisk

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// FailReads makes every read fail until the result is called.
func (d *Disk) FailReads() (undo func()) {
	files := d.Files
	files.Fault = func(o vfs.Op) vfs.Fault {
		if o.Kind == vfs.OpRead {
			return vfs.FaultError
		}
		return vfs.FaultNone
	}
	return func() { files.Fault = nil }
}

// CorruptOldSegments flips a bit in each sector of all segments but the last, until the result is called. In the first
// sector of a frame, that is a bit of its first entry.
func (d *Disk) CorruptOldSegments() (undo func()) {
	names, _ := d.Files.Names()
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "log-0") })
	flip := func() {
		for _, name := range names[:max(len(names), 1)-1] {
			data, err := d.Files.Read(name)
			if err != nil {
				continue // the log has removed it meanwhile
			}
			for at := 172; at < len(data); at += vfs.SectorBytes {
				data[at] ^= 1
			}
			d.Files.Put(name, data)
		}
	}
	flip()
	return flip
}

// OpenCopyWithin opens the storage on a copy of the files, with wal.Options.LoadBytes.
func (d *Disk) OpenCopyWithin(loadBytes uint64) (replica.Opened, error) {
	limited := *d
	limited.Options.LoadBytes = loadBytes
	return limited.OnCopy().Open()
}

// CheckEvicted returns an error unless part is the state whole, with some of its first entries compacted or evicted.
func CheckEvicted(part, whole *core.State) error {
	n := len(whole.Entries) - len(part.Entries)
	if n < 0 || part.HardState != whole.HardState || !part.Snapshot.Same(&whole.Snapshot) || EndOf(part) != EndOf(whole) {
		return fmt.Errorf("it opens with %s", StateText(part))
	}
	if (part.Evicted != nil) != (part.Base.Index > part.Snapshot.Index) {
		return fmt.Errorf("its entries follow %v, and the evicted ones are %+v", part.Base, part.Evicted)
	}
	if part.Evicted == nil {
		return nil
	}

	runs, configuration := part.Evicted.Runs, core.EntryID{}
	for _, e := range whole.Entries[part.Snapshot.Index-whole.Base.Index : n] {
		if len(runs) == 0 || runs[0].Last.Term != e.Term {
			return fmt.Errorf("entry %v is not in the runs %v", e.EntryID, part.Evicted.Runs)
		}
		if runs[0].Last == e.EntryID {
			runs = runs[1:]
		}
		if e.Kind == core.EntryConfiguration {
			configuration = e.EntryID
		}
	}
	if part.Evicted.Configuration.EntryID != configuration {
		return errors.New("it has evicted another configuration than the last one")
	}
	return nil
}
