package serversim

import (
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The product heals itself, which hides its own mistakes from clients: a replica that ruins its log gets it back from the
// leader. So every halt, and every report of a failed disk or of damaged data, has a typed cause, and each cause needs a fact
// in the record of damage. Almost any fault explains a warning or an election; check_quiet.go is about those.

// These causes need no mark in the product, because its API shows them.
const (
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
	// HostDeclines is a host's refusal to take a replica in a valid call.
	HostDeclines cause.Cause = "refusal of a new replica"
)

const (
	failedOperation = damage.IOError | damage.NoSpace | damage.NoDescriptors | damage.Unreadable
	alteredFiles    = damage.Replaced | damage.Corrupted | damage.Wiped | damage.RolledBack | damage.Copied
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
	oldDisk = onDisk(damage.RolledBack|damage.Copied, damage.Ever)
)

// permitted has, for each cause, the facts of which it needs one.
var permitted = map[cause.Cause][]damage.Query{
	// The log also reports a full disk if it lacks a descriptor for the identity file.
	cause.DiskFull:          {inProcess(damage.NoSpace | damage.NoDescriptors)},
	cause.SnapshotUnneeded:  {inProcess(damage.NoSpace)},
	cause.NoDescriptors:     {inProcess(damage.NoDescriptors)},
	cause.FileNotWritten:    {inProcess(failedOperation)},
	cause.EntriesUnreadable: {inProcess(failedOperation)},
	SnapshotUnreadable:      {inProcess(failedOperation), onDisk(alteredFiles, damage.Ever)},
	cause.LogUnchecked:      {inProcess(failedOperation), onDisk(alteredFiles, damage.Ever)},
	cause.JournalBypassed:   {inProcess(failedOperation)},
	cause.JournalDamaged:    {onDisk(alteredFiles, damage.Ever)},
	EntriesMissing:          {onDisk(alteredFiles|damage.Unreadable, damage.Ever)},

	MalformedFrame: {anywhere(damage.Garbled, damage.Lately)},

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
