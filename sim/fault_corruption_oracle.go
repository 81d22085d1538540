package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// This file checks PropertyStorage for corrupt files: a log that opens on them has everything that was durable, or reports
// the rest as missing. A log that lost entries silently would let its replica vote for a candidate that lacks them.
//
// The oracle runs before a corruption is injected, and changes neither the disk's files nor its shadow. The shadow is a
// replica.Memory that has received the same writes as the log, and so says what the log must contain. The oracle compares
// two states:
//
//	intact    what the shadow contains, which is what a restart would find without the corruption
//	found     what the log recovers from a copy of the corrupt files
//
// simdisk.Disk.JudgeDamage has the rules for that comparison. For example, let the intact log end at entry 6, and let the
// corruption destroy entry 4, which the later ones record as durable:
//
//	the log opens with    and reports as missing    the oracle returns
//	entries 1 to 6        nothing                   DamageHarmless: the log has rebuilt the entry
//	entries 1 to 3        up to entry 6             DamageLosesEntries
//	entries 1 to 3        nothing                   an error: the loss is silent
//	entries 1 to 2        up to entry 6             an error: entry 3 was intact
//
// Whether the corruption is then injected is not decided here, but in fault_corruption.go.

// A corruptionOracle judges what the log of one stopped replica makes of corrupt files.
type corruptionOracle struct {
	storage *shadowedStorage
	// unsynced is a copy of the shadow from before the replica lost power. It still tells which writes were not synced.
	// The log may lose those silently, even if they have survived the power loss.
	unsynced   *replica.Memory
	exemptions *exempt.Counts
}

// A corruptionFinding is what a log has made of corrupt files, without breaking a rule.
type corruptionFinding struct {
	effect simdisk.DamageEffect
	// intactEnd is where the log ends without the corruption.
	intactEnd core.EntryID
	// reopened is the log on a copy of the corrupt files, and found is what its Open has returned. They are not valid if
	// the effect is DamageIntolerable.
	reopened replica.Storage
	found    replica.Opened
}

// judge opens the log on files, which are the disk's files after a corruption of the given kind. An error is a violation of
// PropertyStorage.
func (o *corruptionOracle) judge(files *vfs.Mem, kind FaultKind) (*corruptionFinding, error) {
	// Open changes a storage: it counts a boot, and repairs files. So both states come from copies.
	intact, err := o.storage.memory.Clone().Open()
	if err != nil {
		return nil, fmt.Errorf("no replica can open what was written to the storage: %w", err)
	}
	reopened := o.storage.log.On(files.Clone())
	found, openErr := reopened.Open()

	// A log may have a reason not to open, so openErr is judged too.
	damage := simdisk.Damage{
		Files:      files,
		OneSector:  kind == FaultDiskSector,
		Closed:     o.storage.closed,
		Before:     &intact.State,
		Unsynced:   o.unsynced,
		Exemptions: o.exemptions,
	}
	effect, err := o.storage.log.JudgeDamage(&damage, &found, openErr)
	if err != nil {
		return nil, err
	}
	return &corruptionFinding{effect: effect, intactEnd: simdisk.EndOf(&intact.State), reopened: reopened, found: found}, nil
}
