package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Clients retry requests that were refused for lack of capacity, so their history does not reveal a replica that
// refuses too much. But each such refusal has a condition (see core.RefusalReason and core.Limits) that is easy to
// check.

// A refusal records whether the replica refused the current request immediately.
type refusal struct {
	tag    uint64
	reason core.RefusalReason // RefusedNone if it did not
}

func (r *refusal) note(a *replica.Answer) {
	if a.Tag == r.tag && a.Kind == replica.AnswerRefused {
		r.reason = a.Reason
	}
}

// usage is how much of its limits a replica was using before a request.
type usage struct {
	limits    core.Limits
	unapplied uint64
	reads     int        // waiting reads, including those of peers
	last      core.Index // the last index of its log
}

func (mon *replicaMonitor) usage() usage {
	c := mon.replica.Core()
	var s core.Status
	c.ReadStatus(&s)
	return usage{c.Settings().Limits, c.UnappliedBytes(), max(mon.readWaits.notYetQuerying(), s.ReadsWaiting),
		s.Last.Index}
}

// checkProposed fails the run if a command was refused within the limits, or accepted beyond them.
func (mon *replicaMonitor) checkProposed(before *usage, command []byte) {
	l, e := &before.limits, core.Entry{Data: command}
	large := uint64(len(command)) > l.EntryBytes
	// The backlog may exceed the limit by one command; otherwise no leader would ever accept a large one.
	full := before.unapplied > 0 && before.unapplied+e.Bytes() > l.UnappliedBytes
	switch got := mon.refusal.reason; {
	case got == core.RefusedTooLarge && !large, got == core.RefusedUnappliedFull && !full, got == core.RefusedNone &&
		(large || full):
		mon.fail(propertyRoom, "a command of %d bytes was answered: %v; %d bytes were waiting, and its limits are %+v",
			len(command), got, before.unapplied, *l)
	}
}

// checkRead fails the run if a read was refused within the limits.
func (mon *replicaMonitor) checkRead(before *usage, query []byte) {
	if mon.refusal.reason != core.RefusedReadsFull {
		return
	}
	bytes := uint64(len(query))
	for i := range mon.w.requests.slots {
		if q := &mon.w.requests.slots[i]; q.out && q.read && int(q.host) == mon.index {
			bytes += uint64(len(q.bytes))
		}
	}
	if l := &before.limits; before.reads == 0 || (before.reads < int(l.Reads) && bytes <= l.UnappliedBytes) {
		mon.fail(propertyRoom,
			"a query of %d bytes was refused as one too many, but only %d others were waiting, of %d bytes; its limits are %+v",
			len(query), before.reads, bytes-uint64(len(query)), before.limits)
	}
}
