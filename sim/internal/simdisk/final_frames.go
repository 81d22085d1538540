package simdisk

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// LooksTorn reports whether a start on damaged, a corrupt copy of the disk's files, is excused for reporting less than
// it has lost. That takes unreadable final frames, in the log or its journal, that nothing records as durable. The start
// must still account for the log before them.
func (d *Disk) LooksTorn(damaged *vfs.Mem, found *replica.Opened) bool {
	if d.journaled {
		intact, _ := splitAtTorn(frames(journalDir{d.Files.Clone()}))
		if len(plausibleEnds(intact, frames(journalDir{damaged.Clone()}))) > 0 {
			return true
		}
	}

	intact, torn := splitAtTorn(Frames(d.Files))
	ends := plausibleEnds(intact, Frames(damaged))
	if !ReportsLoss(found) {
		// An earlier tail in the journal, or a snapshot that replaces the log, gives the log another end than its frames.
		moved := d.journaled || found.Dropped != replica.DropNone
		return slices.Contains(ends, EndOf(&found.State)) || (moved && len(ends) > 0)
	}

	// A torn write that truncates the log might as well have survived.
	for _, f := range torn {
		if f.Number != 0 {
			ends = append(ends, lastOf(&f))
		}
	}
	return slices.ContainsFunc(ends, func(end core.EntryID) bool { return spec.UpToDate(found.State.HardState.Missing, end) })
}

// splitAtTorn divides the frames that a power loss has left at the first unreadable one.
func splitAtTorn(all []wal.Frame) (intact, torn []wal.Frame) {
	i := slices.IndexFunc(all, func(f wal.Frame) bool { return f.Damage == wal.DamageLost })
	if i < 0 {
		return all, nil
	}
	return all[:i], all[i:]
}

// plausibleEnds returns the last entry before each intact frame that is lost in damaged, and not known to be durable.
func plausibleEnds(intact, damaged []wal.Frame) (ends []core.EntryID) {
	readable, durable := map[uint64]bool{}, uint64(0)
	for _, f := range damaged {
		readable[f.Number] = f.Damage != wal.DamageLost
		durable = max(durable, f.Durable)
	}

	for i := 1; i < len(intact); i++ {
		f, last := &intact[i], &intact[len(intact)-1]
		// The state files record what is durable at each start and in each new segment. Package wal tests the other marks.
		marked := f.Boot < last.Boot || f.File != last.File || f.Offset == 0
		if !readable[f.Number] && f.Number > durable && !marked {
			ends = append(ends, lastOf(&intact[i-1]))
		}
	}
	return ends
}

// lastOf returns the last entry of the log after a frame whose header is readable.
func lastOf(f *wal.Frame) (id core.EntryID) {
	if _, err := fmt.Sscanf(f.Last, "%d@%d", &id.Index, &id.Term); err != nil {
		panic(fmt.Sprintf("simdisk: frame %d ends at %q: %v", f.Number, f.Last, err))
	}
	return id
}
