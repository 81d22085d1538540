package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// This file asks what a write-ahead log (a log, for short) makes of corrupt files, before they are injected. It checks
// PropertyStorage: a log that opens on them has everything that was durable, or reports the rest as missing. One that lost
// entries silently would let its replica vote for a candidate that lacks them. The only excuse is a corruption that no log
// could survive or notice. Its effect is called DamageIntolerable, and is no violation.
//
// The oracle changes neither the disk's files nor its shadow. The shadow is a replica.Memory that has received the same writes
// as the log, and so says what the log must contain. This file only gathers two states, each from a copy:
//
//	before    what the shadow contains, which is what a restart would find without the corruption
//	found     what the log recovers from the corrupt files
//
// The rules for comparing them are in simdisk.Disk.JudgeDamage. In summary, a log may:
//
//	effect                the log
//	DamageHarmless        has the same state as before
//	DamageLosesUnsynced   lacks only writes that were never synced
//	DamageLosesEntries    reports all that it has lost, and keeps the entries before the corruption. It may drop those too if
//	                      its snapshot is lost or replaces them, or if it has ever removed a segment
//	DamageIntolerable     refuses to open with ErrCorrupt, if a file that peers cannot replace, such as the vote's, is corrupt
//	DamageIntolerable     starts anew after a power loss, if it had no entries: that looks like an interrupted first start
//	DamageIntolerable     loses durable data silently after a power loss, if that looks like a last write that was cut short
//
// The last three are never allowed for FaultDiskSector, which corrupts only one sector. Anything else is a violation.
//
// For example, let the log end at entry 6, and let the corruption strike entry 4. The writes of entries 5 and 6 have recorded
// that it was synced, so it cannot pass for a write that was cut short:
//
//	the log opens with    and reports as missing    the oracle returns
//	entries 1 to 6        nothing                   DamageHarmless: the log has rebuilt the sector from parity
//	entries 1 to 3        up to entry 6             DamageLosesEntries
//	entries 1 to 3        nothing                   an error: the loss is silent
//	entries 1 to 2        up to entry 6             an error: entry 3 was intact
//
// Whether the corruption is then injected is not decided here, but in fault_corruption.go.

// A corruptionOracle judges what the log of one stopped replica makes of corrupt files.
type corruptionOracle struct {
	storage *shadowedStorage
	// shadowAtStop is a copy of the whole shadow from when the process ended, which tells the synced writes from the others.
	// The log may lose the others silently, even if they have survived a power loss. After a clean shutdown there are none.
	shadowAtStop *replica.Memory
	exemptions   *exempt.Counts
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
	before, err := o.storage.memory.Clone().Open()
	if err != nil {
		return nil, fmt.Errorf("no replica can open what was written to the storage: %w", err)
	}
	reopened := o.storage.log.On(files.Clone())
	found, openErr := reopened.Open()

	// A log may have a reason not to open, so openErr is judged too.
	damage := simdisk.Damage{
		Files:      files,
		OneSector:  kind == FaultDiskSector, // if so, the log must open, and lose nothing durable silently
		Closed:     o.storage.closed,        // a clean shutdown cuts no write short, so it excuses no silent loss
		Before:     &before.State,
		Unsynced:   o.shadowAtStop,
		Exemptions: o.exemptions,
	}
	effect, err := o.storage.log.JudgeDamage(&damage, &found, openErr)
	if err != nil {
		return nil, err
	}
	return &corruptionFinding{effect: effect, intactEnd: simdisk.EndOf(&before.State), reopened: reopened, found: found}, nil
}
