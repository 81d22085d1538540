package plan

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Steps that concern a replica's state and its data directory. CommandsAtRunning is a fault, so that it meets procedures.
const (
	Corrupt           Kind = "corrupt"             // a state becomes wrong, meets other procedures in quarantine, and is repaired
	WrongState        Kind = "wrong-state"         // a state's own files are lost, or come from another time, member or cluster
	DamagedState      Kind = "damaged-state"       // they are corrupt at a start
	WrongDirectory    Kind = "wrong-directory"     // the log or the identity file is lost, old, or another replica's
	WrongMembers      Kind = "wrong-members"       // a replica restarts with members that contradict its directory
	CommandAtStopped  Kind = "command-at-stopped"  // an offline command, right or mistaken
	CommandsAtRunning Kind = "commands-at-running" // all offline commands, on the directory of a running replica
	RestoreEach       Kind = "restore-each"        // a backup is restored on each machine of a new cluster
	RecoverSeveral    Kind = "recover-several"     // a recovery with several survivors, usually on the one that is behind
)

// repeatable lists the procedures of which a plan may have many. The others take long, so they are drawn separately.
var repeatable = slices.DeleteFunc(slices.Clone(Procedures), func(k Kind) bool {
	return slices.Contains([]Kind{Corrupt, WrongState, DamagedState, WrongDirectory, WrongMembers, CommandAtStopped,
		RestoreEach, RecoverSeveral, Rotate, BadCredentials, SlowSnapshot, Overload}, k)
})

// drawState decides where a plan's state is kept, and what happens to it.
func drawState(p *Plan) {
	r := rand.New(rand.NewPCG(p.Seed, 5))
	p.Durable = r.IntN(3) == 0
	kinds := []Kind{Corrupt, Corrupt, Corrupt, Corrupt, Corrupt, WrongDirectory, WrongDirectory, WrongMembers, CommandAtStopped, CommandsAtRunning,
		RestoreEach, RecoverSeveral, RecoverSeveral}
	count := pick(r, 0, 0, 0, 1, 1)
	if p.Durable {
		kinds = append(kinds, WrongState, WrongState, WrongState, WrongState,
			WrongState, WrongState, WrongState, DamagedState, DamagedState, DamagedState,
			CommandAtStopped, CommandAtStopped, CommandAtStopped, CommandsAtRunning)
		count = pick(r, 1, 1, 2)
	}
	if p.Dense { // it must stay short
		count = pick(r, 0, 0, 0, min(count, 1))
	}
	for range count {
		const ms = time.Millisecond
		p.Steps = append(p.Steps, Step{At: time.Duration(r.Int64N(int64(min(p.Duration/2, 4*time.Second)/ms))) * ms,
			Kind: pick(r, kinds...), Target: pick(r, Leader, r.IntN(60)), For: time.Duration(50+r.IntN(1500)) * ms, Variant: r.IntN(12)})
	}
}
