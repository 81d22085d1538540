package replica

import "github.com/seaworthy-raft/seaworthy/core"

// SnapshotRequest describes a snapshot that the host needs; see Replica.RequestSnapshot.
type SnapshotRequest struct {
	// Index is the entry that the snapshot must cover at least.
	Index core.Index
	// Data means that a marker does not suffice; see Persistent.
	Data bool
	// Urgent ends the delay that follows a failed save.
	Urgent bool
}

// MetBy reports whether s satisfies the request.
func (q SnapshotRequest) MetBy(s *core.Snapshot) bool {
	return s.Index >= q.Index && !(q.Data && s.IsMarker())
}

// planner decides when a replica takes a snapshot, and whether that has data. It has no other effect, and nothing else
// keeps any part of that state.
//
//	request ─▶ want, wantData ─▶ next ─▶ began ─▶ saved ─▶ published ─▶ noteLatest
//	                 ▲                     │
//	                 └─── tick ◀── failed ◀┘
//
// A request stands until the latest snapshot meets it. The exception is a request for data, which a failed save
// cancels: a copy of the state is expensive, and whoever still needs one asks again.
type planner struct {
	// markers is set if a snapshot has data only on request. everyBytes is Options.SnapshotBytes.
	markers    bool
	everyBytes uint64

	latest       core.Index // of the latest durable snapshot
	latestMarker bool
	bytes        uint64 // of the entries handed over since the last snapshot began

	// The highest indexes requested of any snapshot and of one with data, or zero if those requests are met.
	want, wantData core.Index

	taking, takingData bool
	// usual delays the snapshots that compact the log. With markers, those with data are delayed separately, because a
	// disk that cannot hold a copy of the state can still hold a marker.
	usual, data backoff
	// unreadable has an error while the latest snapshot cannot be read, and delays its replacement. It counts the snapshots
	// in a row that could not be read, so that a disk that returns nothing is not kept busy.
	unreadable backoff
}

// backoff is the delay after failed saves.
type backoff struct {
	failures uint32
	ticks    uint64 // until the next attempt
	err      error  // of the latest attempt
}

// retryFactorMax bounds the time between a failed save and the next attempt, in minimum election timeouts.
const retryFactorMax = 64

func (p *planner) backoffOf(data bool) *backoff {
	if data && p.markers {
		return &p.data
	}
	return &p.usual
}

// reach returns the index of a snapshot that begins when the entries up to handed have been handed over. A snapshot
// replaces only an earlier one, so a marker leaves out the last entry: a snapshot with data can then replace it even in
// an idle cluster.
func (p *planner) reach(handed core.Index, data bool) core.Index {
	if p.markers && !data {
		return max(handed, 1) - 1
	}
	return handed
}

func (p *planner) request(q SnapshotRequest) {
	if q.Data {
		p.wantData = max(p.wantData, q.Index)
	} else {
		p.want = max(p.want, q.Index)
	}
	p.dropMet()
	if q.Urgent && ((q.Data && p.wantData != 0) || (!q.Data && p.want != 0)) {
		p.backoffOf(q.Data).ticks = 0
	}
}

func (p *planner) dropMet() {
	if p.want <= p.latest {
		p.want = 0
	}
	if p.wantData <= p.latest && !p.latestMarker {
		p.wantData = 0
	}
}

// noteHanded counts entries that were handed over, and requests a snapshot if they call for one and allow one.
func (p *planner) noteHanded(bytes uint64, handed core.Index) {
	p.bytes += bytes
	if p.everyBytes != 0 && p.bytes >= p.everyBytes && !p.taking && p.reach(handed, false) > p.latest {
		p.request(SnapshotRequest{Index: p.latest + 1})
	}
}

// next returns the index of the snapshot that should begin now, or zero. An index below handed means a marker.
func (p *planner) next(handed core.Index) core.Index {
	switch usual := p.reach(handed, false); {
	case p.taking:
	case p.wantData != 0 && handed >= max(p.wantData, p.latest+1) && p.backoffOf(true).ticks == 0:
		return handed
	case p.unreadable.err != nil && handed > p.latest && p.unreadable.ticks == 0 && p.backoffOf(true).ticks == 0:
		return handed
	case p.want != 0 && usual >= p.want && p.usual.ticks == 0:
		return usual
	}
	return 0
}

func (p *planner) began(data bool) {
	p.taking, p.takingData, p.bytes = true, data, 0
	p.backoffOf(data).ticks = 0
}

// failed schedules the next attempt, and returns its delay in ticks. That doubles from 2 to 64 election timeouts.
func (p *planner) failed(err error, electionTicks uint32) uint64 {
	b := p.backoffOf(p.takingData)
	factor := min(uint64(2)<<min(b.failures, 8), retryFactorMax)
	*b = backoff{b.failures + 1, factor * uint64(electionTicks), err}
	p.taking, p.wantData = false, 0
	p.request(SnapshotRequest{Index: p.latest + 1}) // the log is still to be compacted
	return b.ticks
}

// noteUnreadable schedules the replacement of the latest snapshot: the first one at once, and further ones like retries.
func (p *planner) noteUnreadable(err error, electionTicks uint32) {
	b := &p.unreadable
	if b.err != nil {
		return // it is scheduled already
	}
	if b.failures > 0 {
		b.ticks = min(uint64(1)<<min(b.failures, 8), retryFactorMax) * uint64(electionTicks)
	}
	b.failures++
	b.err = err
}

// saved records that the snapshot in progress is on the disk, and waits for its publication.
func (p *planner) saved() { p.usual, *p.backoffOf(p.takingData) = backoff{}, backoff{} }

func (p *planner) published() { p.taking = false }

// noteLatest records a durable snapshot, and reports whether it is the latest.
func (p *planner) noteLatest(s *core.Snapshot) bool {
	if s.Index <= p.latest {
		return false
	}
	p.latest, p.latestMarker = s.Index, s.IsMarker()
	p.dropMet()
	if p.unreadable.err == nil {
		p.unreadable = backoff{}
	} else {
		p.unreadable = backoff{failures: p.unreadable.failures}
	}
	return true
}

// tick shortens the delays. A failure is forgotten when its delay ends and nothing is left to retry.
func (p *planner) tick(n uint32, handed core.Index) {
	p.unreadable.expires(n)
	p.data.expires(n)
	if p.usual.expires(n) && p.reach(handed, false) > p.latest {
		p.request(SnapshotRequest{Index: p.latest + 1})
	}
	if (p.usual.err == nil && p.data.err == nil) || p.taking || p.next(handed) != 0 {
		return
	}
	for _, b := range [...]*backoff{&p.usual, &p.data} {
		if b.ticks == 0 {
			*b = backoff{}
		}
	}
}

// expires shortens the delay, and reports whether that has ended it.
func (b *backoff) expires(n uint32) bool {
	waited := b.ticks > 0
	b.ticks -= min(b.ticks, uint64(n))
	return waited && b.ticks == 0
}

// deadline returns the ticks until the first delay ends; waits is false if there is none.
func (p *planner) deadline() (ticks uint64, waits bool) {
	for _, left := range [...]uint64{p.usual.ticks, p.data.ticks, p.unreadable.ticks} {
		if left > 0 && (ticks == 0 || left < ticks) {
			ticks = left
		}
	}
	return ticks, ticks > 0
}
