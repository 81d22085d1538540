package simdisk

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/spec"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// This file judges what a log makes of corrupt files. There are three rules:
//
//   - It opens, unless the damage has struck more than its segments and snapshots. One bad sector never keeps it from opening.
//   - It has everything that was durable, or reports the rest as missing.
//   - It keeps the entries before the damage.
//
// The simulator withholds damage that the cluster could not survive, and learns the extent of a loss from the log. Without the
// first and the last rule, a log that gives up too much would only get milder faults. So those rules rest on a comparison
// of the files, and not on the log's report. The trials in package trial check that it reports no more than it has lost.
//
// For example, frames 1 to 6 hold the entries 1 to 6, and frame 4 is zeroed. The log must open with the entries 1 to 3,
// and report that those up to 6 are missing.

// A Damage is a corruption of a disk's files.
type Damage struct {
	Files     *vfs.Mem // a corrupt copy of the disk's files
	OneSector bool
	Closed    bool // the log was closed cleanly, so that no write can be torn
	// Before is the state in the intact files. Unsynced is the shadow from before the power loss that has left them.
	Before   *core.State
	Unsynced *replica.Memory

	Exemptions *exempt.Counts
}

// A DamageEffect is what a correct log may make of a Damage.
type DamageEffect uint8

const (
	// DamageIntolerable is beyond what any log can handle: the replica would need an operator, or lose data silently.
	DamageIntolerable DamageEffect = iota
	// DamageHarmless leaves the state as it was.
	DamageHarmless
	// DamageLosesUnsynced loses only writes that have survived the power loss by chance.
	DamageLosesUnsynced
	// DamageLosesEntries loses durable entries, which the log reports as missing.
	DamageLosesEntries
)

// JudgeDamage returns the effect of damage, given the results of Open on its files. The error says which rule the log
// has broken.
func (d *Disk) JudgeDamage(damage *Damage, found *replica.Opened, openErr error) (DamageEffect, error) {
	if openErr != nil {
		return DamageIntolerable, d.checkRefusal(damage, openErr)
	}

	// The power loss and the damage have each destroyed a vote file, and the log was empty. That looks like an interrupted
	// first start. Only the simulator sets wal.Options.New again; a server would refuse to start.
	if found.Boot == 1 && EndOf(damage.Before).Index == 0 && !damage.OneSector && !damage.Closed {
		exempt.Note(damage.Exemptions, exempt.DamageLikeFirstStart)
		return DamageIntolerable, nil
	}

	if SameState(&found.State, damage.Before) {
		return DamageHarmless, nil
	}
	if ReportsLoss(found) && spec.UpToDate(found.State.HardState.Missing, EndOf(damage.Before)) {
		return DamageLosesEntries, d.checkPrefixKept(damage, found)
	}
	if _, _, survived := Survivors(damage.Unsynced, &found.State); survived {
		return DamageLosesUnsynced, nil
	}
	return DamageIntolerable, d.checkUnreportedLoss(damage, found)
}

// checkRefusal checks that a log has a reason not to open.
func (d *Disk) checkRefusal(damage *Damage, openErr error) error {
	if damage.OneSector {
		return fmt.Errorf("after damage to one sector the storage does not open: %w", openErr)
	}
	if !errors.Is(openErr, replica.ErrCorrupt) {
		return fmt.Errorf("after damage the storage does not open, and does not report corruption: %w", openErr)
	}

	// Peers can replace entries and snapshots, but not the term and the vote.
	names, _ := d.Files.Names()
	for _, name := range names {
		replaceable := strings.HasPrefix(name, "log-") || strings.HasPrefix(name, "snapshot-")
		if !replaceable && d.firstDifference(damage.Files, name) >= 0 {
			exempt.Note(damage.Exemptions, exempt.DamageRefused)
			return nil
		}
	}
	return fmt.Errorf("after damage to only its log and its snapshots, the storage does not open: %w", openErr)
}

// checkUnreportedLoss judges a log that has lost durable entries, and does not report all of them.
func (d *Disk) checkUnreportedLoss(damage *Damage, found *replica.Opened) error {
	opens := StateText(&found.State) + RepairsText(found.Repairs)
	missing, want := found.State.HardState.Missing, StateText(damage.Before)
	switch {
	case damage.OneSector:
		return fmt.Errorf("after damage to one sector the storage opens with %s, and says that up to %v is missing; want %s",
			opens, missing, want)
	case damage.Closed:
		return fmt.Errorf("after the storage was closed and then damaged, it opens with %s, and says that up to %v is missing; want %s",
			opens, missing, want)
	case !ReportsLoss(found) && KnownDurable(damage.Files):
		return fmt.Errorf("frames of the log cannot be read, and later ones say that they were durable, but the storage opens "+
			"with %s, and says that nothing is missing; want %s", opens, want)
	case !ReportsLoss(found) && d.JournalLost(damage.Files):
		return fmt.Errorf("the journal has lost durable data, but the storage opens with %s, and says that nothing is missing; want %s",
			opens, want)
	}

	// No log can tell the last frames from ones that a power loss has cut short.
	if d.LooksTorn(damage.Files, found) {
		exempt.Note(damage.Exemptions, exempt.DamageLikeTornWrite)
		return nil
	}
	return fmt.Errorf("after damage that does not look like a torn write, the storage opens with %s; want %s, or that reported as missing",
		opens, want)
}

// checkPrefixKept checks that a log that has lost entries still has those of the frames before the damage.
func (d *Disk) checkPrefixKept(damage *Damage, found *replica.Opened) error {
	frames, _ := splitAtTorn(Frames(d.Files))
	intact := d.framesBeforeDamage(damage.Files, frames)
	if intact == 0 {
		return nil
	}

	// The log may end later, because a frame can be rebuilt. That frame may truncate it.
	end := EndOf(&found.State)
	if slices.ContainsFunc(frames[intact-1:], func(f wal.Frame) bool { return spec.UpToDate(end, lastOf(&f)) }) {
		return nil
	}

	// Entries are useless unless they continue a snapshot, or the beginning of the log. The snapshot may be lost or
	// contradict them, and the frames that link them to it may have been in a segment that was removed.
	snapshotLost := slices.ContainsFunc(found.Repairs, func(r replica.Repair) bool { return r.Kind == replica.RepairSnapshot })
	if snapshotLost || found.Dropped != replica.DropNone || frames[0].Number != 1 {
		exempt.Note(damage.Exemptions, exempt.EntriesDiscarded)
		return nil
	}
	return fmt.Errorf("the frames of the log are intact up to entry %v, but the storage opens with %s%s",
		lastOf(&frames[intact-1]), StateText(&found.State), RepairsText(found.Repairs))
}

// framesBeforeDamage returns how many of the disk's frames precede the first one that differs in damaged.
func (d *Disk) framesBeforeDamage(damaged *vfs.Mem, frames []wal.Frame) int {
	file, difference := "", int64(-1)
	for i := range frames {
		f := &frames[i]
		if f.File != file {
			if difference >= 0 {
				return i // the previous segment is damaged after its last frame
			}
			file = f.File
			difference = d.firstDifference(damaged, file)
		}
		if difference >= 0 && difference < f.Offset+f.Bytes {
			return i
		}
	}
	return len(frames)
}

// firstDifference returns the offset at which a file of the disk first differs from the one in damaged, or -1. A file
// that is gone or has another size is damaged from its beginning, where a segment records its size.
func (d *Disk) firstDifference(damaged *vfs.Mem, name string) int64 {
	want, _ := d.Files.Read(name)
	got, _ := damaged.Read(name)
	if bytes.Equal(got, want) {
		return -1
	}
	if len(got) != len(want) {
		return 0
	}

	at := 0
	for got[at] == want[at] {
		at++
	}
	return int64(at)
}
