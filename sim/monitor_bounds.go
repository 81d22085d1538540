package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// A replica that exceeds a limit only needs more memory than its operator has allowed, and a run has plenty. So the
// monitor measures what the replica does. Package check and monitor_limits.go cover the other limits.

// appendsInFlight are the consecutive appends that a leader has pipelined to one peer, and that are not acknowledged.
type appendsInFlight struct {
	appends []appendInFlight
	bytes   uint64
	boot    core.Boot
	match   core.Index
}

type appendInFlight struct {
	last  core.Index
	bytes uint64
}

// appendWindows holds the appends that the leader of term has in flight.
type appendWindows struct {
	term  core.Term
	peers [64]appendsInFlight // by replica ID - 1
}

// to returns the appends that the leader of term has in flight to a peer.
func (ws *appendWindows) to(term core.Term, peer core.ReplicaID) *appendsInFlight {
	if ws.term != term {
		*ws = appendWindows{term: term}
	}
	return &ws.peers[peer-1]
}

func entriesBytes(entries []core.Entry) (bytes uint64) {
	for i := range entries {
		bytes += entries[i].Bytes()
	}
	return bytes
}

// update forgets the appends that p has acknowledged. It forgets all if the leader has given them up as lost, which the
// next append, after prev, may show.
func (f *appendsInFlight) update(p *core.Progress, prev core.Index) {
	wentBack := len(f.appends) > 0 && f.appends[len(f.appends)-1].last != prev
	if wentBack || p.State != core.ProgressReplicate || p.Boot != f.boot || p.Match < f.match {
		*f = appendsInFlight{appends: f.appends[:0], boot: p.Boot}
	}

	f.match = p.Match
	for len(f.appends) > 0 && f.appends[0].last <= p.Match {
		f.bytes -= f.appends[0].bytes
		f.appends = f.appends[1:]
	}
}

// checkAppendSent checks Limits.InflightMessages and Limits.InflightBytes.
func (mon *replicaMonitor) checkAppendSent(m *core.Message) {
	a, f := &m.AppendEntries, mon.inflight.to(m.Term, m.To)
	if len(a.Entries) == 0 && len(f.appends) == 0 {
		return // most heartbeats
	}
	p := mon.peer(m.To)
	f.update(&p, a.Prev.Index)
	if len(a.Entries) == 0 || p.State != core.ProgressReplicate {
		return // heartbeats and probes are outside the window
	}

	before, bytes := f.bytes, entriesBytes(a.Entries)
	f.appends = append(f.appends, appendInFlight{a.Prev.Index + core.Index(len(a.Entries)), bytes})
	f.bytes += bytes

	// A single entry fits as long as the window is not full.
	limits := mon.replica.Core().Settings().Limits
	tooLarge := before >= limits.InflightBytes || (len(a.Entries) > 1 && f.bytes > limits.InflightBytes)
	if tooLarge || uint64(len(f.appends)) > uint64(limits.InflightMessages) {
		mon.fail(propertyBounds, "it has %d appends of %d bytes in flight to replica %d; the limits are %d and %d",
			len(f.appends), f.bytes, m.To, limits.InflightMessages, limits.InflightBytes)
	}
}

// checkBatch checks Limits.ApplyBytes. It also notes whether the batch reaches into a new period of
// Options.CheckpointTicks, which only the first part of a split batch may do.
func (mon *replicaMonitor) checkBatch(entries []core.Entry) {
	bytes, limit := entriesBytes(entries), mon.replica.Core().Settings().Limits.ApplyBytes
	if len(entries) > 1 && bytes > limit {
		mon.fail(propertyBounds, "it applies %d entries of %d bytes in one batch; the limit is %d", len(entries), bytes, limit)
	}

	period := mon.w.scenario.Host.CheckpointTicks
	mon.unsplit = period != 0 && entries[0].Time/period != entries[len(entries)-1].Time/period
}

// checkBatchSplit is called at the end of a turn.
func (mon *replicaMonitor) checkBatchSplit() {
	if mon.unsplit {
		mon.fail(propertyBounds, "its last batch reaches into a new period of %d ticks, and is not split there",
			mon.w.scenario.Host.CheckpointTicks)
	}
}

// checkRetained checks that a write asks the storage to keep, and to read, no more than replica.Retention allows.
func (mon *replicaMonitor) checkRetained(wr *replica.Write) {
	s := &mon.retention
	if wr.KeepBytes > s.BacklogBytes {
		mon.fail(propertyBounds, "it lets its backlog take %d bytes; the limit is %d", wr.KeepBytes, s.BacklogBytes)
	}
	if f := wr.Fetch; f != nil && s.MemoryBytes != 0 && f.BytesMax > s.MemoryBytes/4 {
		mon.fail(propertyBounds, "it reads %d bytes of entries at once; the limit is a quarter of %d", f.BytesMax, s.MemoryBytes)
	}
}

// checkReadAdmitted checks the limits on reads, after the replica has been given one. waiting is the number of its own
// reads that had not reached the state machine, including that one.
func (mon *replicaMonitor) checkReadAdmitted(limits *core.Limits, queryBytes uint64, waiting int) {
	large := queryBytes > limits.EntryBytes
	switch got := mon.refusal.reason; {
	case got == core.RefusedTooLarge && !large:
		mon.fail(propertyRoom, "a query of %d bytes was refused as too large; the limit is %d", queryBytes, limits.EntryBytes)
	case got == core.RefusedNone && (large || uint64(waiting) > uint64(limits.Reads)):
		mon.fail(propertyBounds, "it has accepted a query of %d bytes as read number %d; its limits are %+v",
			queryBytes, waiting, *limits)
	}
}
