package serversim

import (
	"errors"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cause"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The product heals itself, which hides its own mistakes from clients: a replica that ruins its log gets it back from the
// leader. So every failure, refusal and fallback has a typed cause, and each cause needs a fact in the record of damage.
//
// To correct a false alarm, let a disk, the network or a process record the fact that is missing, or change a row below.

// These causes need no mark in the product, because its API shows them.
const (
	// Warning is any warning or error that a server logs without a more specific cause.
	Warning cause.Cause = "warning"
	// Election is one that no transfer has asked for.
	Election           cause.Cause = "election"
	DiskStalled        cause.Cause = "report of a stalled disk"
	EntriesMissing     cause.Cause = "loss of entries"
	SnapshotUnreadable cause.Cause = "failure to read a snapshot"
	MalformedFrame     cause.Cause = "malformed frame"
	StateCorrupt       cause.Cause = "corruption of the state machine's files"
	DirectoryRefused   cause.Cause = "refusal of the data directory"
	// StartFailed and Halted are all other errors before and after a replica has started.
	StartFailed cause.Cause = "failed start"
	Halted      cause.Cause = "halt"
	// MachineError is an error that a state machine or a callback has returned to its host.
	MachineError cause.Cause = "error of a state machine"
	// Divergence is a host's report that the states of a group differ.
	Divergence cause.Cause = "divergence"
	// NoLeader, Transferring, StalledLeader and Closed are refusals of a request, and UnknownOutcome is the failure
	// of one that may have taken effect.
	NoLeader       cause.Cause = "refusal for lack of a leader"
	Transferring   cause.Cause = "refusal during a transfer"
	StalledLeader  cause.Cause = "refusal by a leader whose disk has stalled"
	Closed         cause.Cause = "refusal by a stopped replica"
	UnknownOutcome cause.Cause = "unknown outcome"
	// LateAnswer is one that has taken longer than an election timeout and several commits.
	LateAnswer cause.Cause = "late answer"
	// HostDeclines is a host's refusal to take a replica in a valid call.
	HostDeclines cause.Cause = "refusal of a new replica"
)

const (
	failedOperation = damage.IOError | damage.NoSpace | damage.NoDescriptors | damage.Unreadable
	slowDisk        = failedOperation | damage.Stalled | damage.Saturated | damage.Frozen
	alteredFiles    = damage.Replaced | damage.Corrupted | damage.Wiped | damage.RolledBack | damage.Copied
	// settings last as long as their process, and disturb nothing by themselves.
	settings = damage.TightLeases | damage.SmallJournal | damage.SmallVolume | damage.Downgraded
	// disturbance has the facts that can delay or confuse a replica, wherever they occur.
	disturbance = ^(damage.Starting | settings | damage.Drained)
)

func inProcess(kinds damage.Kinds) damage.Query {
	return damage.Query{Kinds: kinds, Where: damage.InProcess, When: damage.Lately}
}

func onDisk(kinds damage.Kinds, when damage.When) damage.Query {
	return damage.Query{Kinds: kinds, Where: damage.OnDisk, When: when}
}

func anywhere(kinds damage.Kinds, when damage.When) damage.Query {
	return damage.Query{Kinds: kinds, Where: damage.Anywhere, When: when}
}

var (
	// foreignFiles means that a replica may have files that are not its own, or not current.
	foreignFiles = onDisk(damage.Replaced|damage.Corrupted|damage.Usurped, damage.Now)
	// damagedState is apart from that, because only a read of the state finds it.
	damagedState = onDisk(damage.StateDamaged, damage.Lately)
	// oldDisk outlasts every calm, because a host may not need the affected replica until later.
	oldDisk   = onDisk(damage.RolledBack|damage.Copied, damage.Ever)
	disturbed = []damage.Query{anywhere(disturbance, damage.Lately), anywhere(damage.Starting, damage.Now)}
)

// permitted has, for each cause, the facts of which it needs one.
var permitted = map[cause.Cause][]damage.Query{
	// The log also reports a full disk if it lacks a descriptor for the identity file.
	cause.DiskFull:          {inProcess(damage.NoSpace | damage.NoDescriptors)},
	cause.SnapshotUnneeded:  {inProcess(damage.NoSpace)},
	cause.SnapshotGivenUp:   {inProcess(damage.NoSpace | damage.SmallVolume)},
	cause.NoDescriptors:     {inProcess(damage.NoDescriptors)},
	cause.FileNotWritten:    {inProcess(failedOperation)},
	cause.EntriesUnreadable: {inProcess(failedOperation)},
	SnapshotUnreadable:      {inProcess(failedOperation), onDisk(alteredFiles, damage.Ever)},
	cause.JournalBypassed:   {inProcess(failedOperation)},
	cause.JournalOutrun:     {onDisk(slowDisk|damage.SmallJournal, damage.Lately)},
	cause.JournalDamaged:    {onDisk(alteredFiles, damage.Ever)},
	EntriesMissing:          {onDisk(alteredFiles|damage.Unreadable, damage.Ever)},
	DiskStalled:             {onDisk(slowDisk, damage.Lately)},

	cause.ClockDrift: {inProcess(damage.TightLeases), anywhere(damage.Garbled, damage.Ever)},
	MalformedFrame:   {anywhere(damage.Garbled, damage.Lately)},

	NoLeader:       disturbed,
	Transferring:   disturbed,
	StalledLeader:  {onDisk(slowDisk, damage.Lately)},
	Closed:         disturbed,
	UnknownOutcome: disturbed,
	LateAnswer:     disturbed,

	cause.ConnectionLost: disturbed,
	Election:             disturbed,
	Warning:              disturbed,
	cause.LogUnchecked:   disturbed,
	// A leader with little space keeps no entries for a follower that is only a moment behind.
	cause.EntriesDropped: append([]damage.Query{inProcess(damage.SmallVolume)}, disturbed...),

	MachineError: {inProcess(damage.MachineFailed)},
	Divergence:   {anywhere(damage.WrongState, damage.Lately)},

	StateCorrupt: {foreignFiles, damagedState},
	Halted:       {foreignFiles, damagedState, inProcess(damage.IOError | damage.Unreadable)},
	StartFailed: {foreignFiles, damagedState, inProcess(failedOperation | damage.MachineFailed),
		anywhere(damage.UserMachine, damage.Now)},
	DirectoryRefused: {foreignFiles, damagedState, oldDisk,
		inProcess(damage.Unreadable | damage.Misconfigured | damage.Downgraded)},
	cause.Superseded: {foreignFiles, oldDisk, onDisk(damage.Misconfigured|damage.Removed, damage.Ever)},
	cause.IDRetired:  {foreignFiles, inProcess(damage.Removed)},
	cause.RolledBack: {oldDisk},
	HostDeclines:     {anywhere(damage.Copied, damage.Ever), anywhere(damage.Drained, damage.Lately)},
}

// CauseOf returns the cause of the error with which a replica has failed. started says whether it had started.
func CauseOf(err error, started bool) cause.Cause {
	switch c := cause.Of(err); {
	case c != "" && c != cause.ReplicaFailed:
		return c
	case errors.Is(err, server.ErrDirectory):
		return DirectoryRefused
	case started:
		return Halted
	}
	return StartFailed
}

// causeOfAnswer returns the cause of a request's error, or "" if the request itself or the load can explain it.
func causeOfAnswer(err error) cause.Cause {
	switch {
	case errors.Is(err, server.ErrUnknown):
		return UnknownOutcome
	case errors.Is(err, server.ErrClosed):
		return Closed
	}

	refusal, ok := errors.AsType[*server.RefusedError](err)
	if !ok {
		return ""
	}
	switch refusal.Reason {
	case core.RefusedNoLeader, core.RefusedLeadershipLost, core.RefusedTermNotOpen, core.RefusedTimeout:
		return NoLeader
	case core.RefusedTransferring:
		return Transferring
	case core.RefusedDiskStalled:
		return StalledLeader
	}
	return ""
}

// lateCommits is how many mean commits an answer may take. The network's slowest message takes fifteen times the mean.
const lateCommits = 15

// Answered implements audit.Observer.
func (o *observer) Answered(err error, took time.Duration) {
	if !o.Alive() {
		return
	}
	if c := causeOfAnswer(err); c != "" && !o.Process.Permits(c) {
		// The iteration that refuses a request reports its reason, such as a transfer, only at its end.
		o.world.Go(func() {
			if Sleep(o.world.Context(), 1) {
				o.Process.Justify(plan.CausedRepairs, c, "%v answers a request with: %v", o, err)
			}
		})
	}
	if took > o.electionTimeout()+lateCommits*o.world.CommitTime() {
		o.Process.Justify(plan.CausedRepairs, LateAnswer, "%v answers a request after %v (error: %v)", o, took, err)
	}
}

// Permits reports whether the record has a fact that permits a cause in the process.
func (p *Process) Permits(c cause.Cause) bool { return p.Damage.Has(permitted[c]...) }

// Justify reports a violation of a property unless a fact permits a cause. The format describes what has happened.
func (p *Process) Justify(property plan.Property, c cause.Cause, format string, args ...any) {
	if p.Permits(c) || p.world.Context().Err() != nil { // the end of a run stops everything, in no order
		return
	}
	p.world.Fail(property, fmt.Sprintf("%s\nthe cause is %q, which needs one of these facts: %v",
		fmt.Sprintf(format, args...), c, permitted[c]))
}

// isSuspect reports whether the process may run on files that are not its own, so that its state proves nothing.
func (p *Process) isSuspect() bool { return p.Damage.Has(foreignFiles) }
