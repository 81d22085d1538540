// Package cause gives failures and fallbacks a type, so that a simulation can judge them without reading their messages.
// An error carries its cause as a mark, and a log record carries it in its context. Neither is visible to users.
package cause

import (
	"context"
	"errors"
)

// A Cause says what kind of failure or fallback has occurred. The empty one is unknown.
type Cause string

// The causes of log records.
const (
	DiskFull          Cause = "full disk"
	NoDescriptors     Cause = "lack of file descriptors"
	SnapshotUnneeded  Cause = "end of the wait for a snapshot's space"
	SnapshotGivenUp   Cause = "end of a transfer or backup for lack of space"
	FileNotWritten    Cause = "failure to write a file"
	EntriesUnreadable Cause = "failure to read entries"
	EntriesDropped    Cause = "snapshot in place of dropped entries"
	JournalDamaged    Cause = "damaged journal"
	JournalBypassed   Cause = "bypass of the journal"
	ConnectionLost    Cause = "lost connection"
	ClockDrift        Cause = "clock drift"
	LogUnchecked      Cause = "start without a check of the log"
)

// The causes of errors.
const (
	// JournalOutrun means that the journal grows faster than it is compacted.
	JournalOutrun Cause = "overrun of the journal"
	// IDRetired means that a peer knows the ID of an empty replica as removed.
	IDRetired Cause = "refusal of a retired ID"
	// Superseded means that an earlier start has marked the data directory as unusable.
	Superseded Cause = "refusal of a superseded directory"
	// RolledBack means that a peer has proved that the replica has lost acknowledged data.
	RolledBack Cause = "report of a rollback"
	// ReplicaFailed means that a host's replica has failed. The error may have a more specific cause.
	ReplicaFailed Cause = "failure of a replica"
)

type contextKey struct{}

// Context returns the context for a log record with this cause.
func (c Cause) Context() context.Context {
	return context.WithValue(context.Background(), contextKey{}, c)
}

// OfRecord returns the cause in the context of a log record.
func OfRecord(ctx context.Context) Cause {
	c, _ := ctx.Value(contextKey{}).(Cause)
	return c
}

type marked struct {
	error
	cause Cause
}

func (m marked) Unwrap() error { return m.error }

// Mark returns an error with this cause, which has the message of err and wraps it. err must not be nil.
func (c Cause) Mark(err error) error { return marked{err, c} }

// Of returns the cause of an error. Of several, it returns the innermost, which is the most specific.
func Of(err error) (c Cause) {
	for {
		m, ok := errors.AsType[marked](err)
		if !ok {
			return c
		}
		c = m.cause
		err = m.error
	}
}
