package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/simdisk"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Before the simulator injects corrupt files, it tries them out: it opens a write-ahead log (a log, for short) on a copy. That
// checks propertyStorage, and tells fault_corruption.go what the corruption would cost, which decides whether it is injected.
//
// This file has no rules. It gathers two states, without changing the replica's storage, and has simdisk.Disk.JudgeDamage compare
// them:
//
//	before    what a restart would find without the corruption
//	found     what the log recovers from the corrupt files
//
// The first comes from the shadow, which is an in-memory storage that has received the same writes as the log. JudgeDamage
// returns an error if the log could have done better. Above all, a log must not lose durable entries silently, because its
// replica could then vote for a candidate that lacks them. If the log is not at fault, the result is the corruption's effect:
//
//	DamageHarmless        The two states are the same.
//	DamageLosesUnsynced   The log lacks only writes that were never synced.
//	DamageLosesEntries    The log lacks durable entries, and reports them as missing.
//	DamageIntolerable     No log could survive or notice this corruption, so the log is excused.
//
// For example, let the entries 1 to 6 be durable, and let the corruption strike one sector, which holds entry 4:
//
//	the log opens with    and reports as missing    the oracle returns
//	entries 1 to 6        nothing                   DamageHarmless: the log has rebuilt the sector from parity
//	entries 1 to 3        up to entry 6             DamageLosesEntries
//	entries 1 to 3        nothing                   an error: the loss is silent

// A corruptionOracle judges what the log of one stopped replica makes of corrupt files.
type corruptionOracle struct {
	storage *shadowedStorage
	// shadowAtStop is a copy of the shadow from just before the power loss, if there was one. The shadow itself has been through
	// that, and no longer tells which of its writes had been synced. The log may lose the others silently.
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
// propertyStorage.
func (o *corruptionOracle) judge(files *vfs.Mem, kind scenario.FaultKind) (*corruptionFinding, error) {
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
		OneSector:  kind == scenario.FaultDiskSector, // if so, the log must open, and lose nothing durable silently
		Closed:     o.storage.closed,                 // a clean shutdown cuts no write short, so it excuses no silent loss
		Before:     &before.State,
		Unsynced:   o.shadowAtStop, // only to tell which writes were not synced
		Exemptions: o.exemptions,
	}
	effect, err := o.storage.log.JudgeDamage(&damage, &found, openErr)
	if err != nil {
		return nil, err
	}
	return &corruptionFinding{effect: effect, intactEnd: simdisk.EndOf(&before.State), reopened: reopened, found: found}, nil
}
