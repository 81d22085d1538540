package plan

import (
	"math/rand/v2"
	"slices"
)

// builtInLogKinds are the steps that handle the files of the write-ahead log, or that may need an offline command which
// does not support server.Config.Storage.
var builtInLogKinds = []Kind{
	BrokenPart, CommandAtStopped, Corrupt, DamagedState, Restore, RestoreEach, SecondCluster, WrongDirectory, WrongFlags,
	WrongState,
}

func needsBuiltInLog(s Step) bool { return slices.Contains(builtInLogKinds, s.Kind) }

// drawStorage sets Options.OwnStorage in some plans, and drops what does not work with it. Backups use a storage in the
// most ways, so their plans get one more often.
func (p *Plan) drawStorage(r *rand.Rand) {
	odds := 12
	if p.Has(Backups) {
		odds = 3
	}
	if r.IntN(odds) != 0 || p.Groups > 0 || p.OldVersion != 0 {
		return
	}

	p.Options.OwnStorage = true
	p.Options.SnapshotDir = false
	p.Options.Volume = ""
	p.Steps = slices.DeleteFunc(p.Steps, needsBuiltInLog)
}
