package replica

import "github.com/seaworthy-raft/seaworthy/core"

// When a replica takes a snapshot, and whether that snapshot has data.
//
// The size of the log, the host and lagging peers all call for snapshots, but only one can be in progress, and saving it can
// fail. The invariant is that a request stands until the latest durable snapshot meets it. The one exception is that a failed
// save cancels the requests for data: a copy of the state is expensive, and whoever still needs one asks again.
//
// # Terms
//
// The index "handed" is that of the last entry that the replica has passed to its state machine. A snapshot with data is a copy
// of the state at handed. A marker is a snapshot without data, which records that a Persistent state machine has synced its own
// disk. It lets the log be compacted, but is of no use to a peer or a backup. A snapshot is first saved to a file, and then
// published: a write to the log makes it the latest.
//
// Storage replaces a snapshot only by one with a higher index. A marker is therefore taken at handed-1, so that a snapshot with
// data can replace it even if no further entry is ever committed.
//
// # Reasons for a snapshot
//
// The planner holds the highest index that is requested with data (wanted.data), the highest that any snapshot would meet
// (wanted.any), and whether the latest snapshot has turned out to be unreadable. Besides the requests from outside, it makes
// its own (wanted.compaction): when the log has grown by everyBytes, when a save fails, and when compactRetry ends. If the
// replica uses markers, a failed save starts the delay dataRetry if the snapshot had data, and compactRetry if it was a marker.
//
//	reason, by priority   takes                 only if that index is    delayed by                 ends when
//	wanted.data           data, at handed       ≥ wanted.data, > latest  dataRetry                  met, or any save fails
//	unreadable            data, at handed       > latest                 dataRetry, its own delay   a later snapshot is durable
//	wanted.any            marker, at handed-1   ≥ wanted.any             compactRetry               met
//	wanted.compaction     marker, at handed-1   > latest                 compactRetry               a later snapshot is durable
//
// A replica that uses no markers takes data at handed in the last two rows too, and compactRetry then replaces dataRetry.
//
// # Why every request is met
//
// Assume that enough entries are handed over for the table's third column, and that saves succeed from some point on.
//
//  1. Only dropMet, noteLatest and the exception above remove a request. A later request of the same kind can only raise its index.
//  2. A snapshot in progress ends in failed or in published, and both allow the next one.
//  3. Every delay ends within 64 election timeouts, because tick counts all three down. Only a new failure starts one.
//  4. The replica calls next after every tick, so a snapshot then begins. It covers all that it can, which meets the request
//     that caused it. If a reason of higher priority comes first, that snapshot has data up to handed, and meets it too.
//
// # Example
//
// The replica uses markers, the latest is at 50, and the election timeout is 10 ticks.
//
//	event                                   compaction  wanted.data  then
//	entries up to 100 exceed everyBytes        yes          -        a marker at 99 begins
//	a backup requests data up to 100           yes         100       it waits for the snapshot in progress
//	the marker at 99 is durable                  -         100       a snapshot with data begins at 100
//	the disk has no space for it               yes          -        dataRetry is 20 ticks; no marker can reach 100 yet
//	entry 101 is handed over                   yes          -        a marker at 100 begins, in spite of dataRetry
//	the marker at 100 is durable                 -          -
//	the backup repeats its request               -         100       the marker does not meet it; it waits for dataRetry
//	20 ticks have passed since the failure       -         100       a snapshot with data begins at 101, and meets it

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

// openRequests holds the requests that are not met yet. It keeps only the highest index of each kind, because a snapshot that
// meets that request meets the lower ones too. They wait with it if its entry has not been handed over. Zero means no request.
type openRequests struct {
	any  core.Index // any snapshot will do
	data core.Index // a marker will not do
	// compaction is the planner's own request, which any later snapshot meets. It is kept apart, because the log must not grow
	// until a request for a distant entry can be met.
	compaction bool
}

func (o *openRequests) add(q SnapshotRequest) {
	if q.Data {
		o.data = max(o.data, q.Index)
	} else {
		o.any = max(o.any, q.Index)
	}
}

// has reports whether a request for data is open or, if data is false, a request for any snapshot.
func (o *openRequests) has(data bool) bool {
	if data {
		return o.data != 0
	}
	return o.any != 0 || o.compaction
}

// dropMet removes the requests that the latest durable snapshot meets. One with a higher index stays: if backups ask for 100 and
// for 105, and the snapshot at 100 becomes durable, the second still needs its own.
func (o *openRequests) dropMet(latest core.Index, isMarker bool) {
	if o.any <= latest {
		o.any = 0
	}
	if o.data <= latest && !isMarker {
		o.data = 0
	}
}

func (o *openRequests) cancelData() { o.data = 0 }

// planner decides when a replica takes a snapshot, and whether that has data. It has no other effect. The replica sets markers,
// everyBytes and the initial bytes at its start, and resets bytes when it restores a snapshot. Otherwise it calls the methods,
// in this order:
//
//	request ─▶ next ─▶ began ─┬─▶ saved ─▶ published ─▶ noteLatest
//	             ▲            │
//	             └── tick ◀── failed
type planner struct {
	markers    bool   // a snapshot is a marker unless there is a reason for data
	everyBytes uint64 // Options.SnapshotBytes; zero: the size of the log never calls for a snapshot

	latest       core.Index // of the latest durable snapshot
	latestMarker bool       // that snapshot is a marker
	bytes        uint64     // of the entries handed over since the last snapshot or restore began

	wanted openRequests

	taking     bool // a snapshot is in progress: it has begun, and has neither failed nor been published
	takingData bool // the snapshot that began last has data

	// The delays after failed saves. They are separate because a disk that cannot hold a copy of the state can still hold a
	// marker, and only that marker frees the log's space. See retryOf.
	compactRetry saveBackoff
	dataRetry    saveBackoff

	unreadable replacement // of the latest snapshot, if that cannot be read
}

// retryOf returns the backoff of the snapshots with data or, if data is false, of those that only compact the log. Without
// markers, these are the same snapshots.
func (p *planner) retryOf(data bool) *saveBackoff {
	if data && p.markers {
		return &p.dataRetry
	}
	return &p.compactRetry
}

// reach returns the index of a snapshot that begins now: handed-1 for a marker, and otherwise handed.
func (p *planner) reach(handed core.Index, data bool) core.Index {
	if p.markers && !data {
		return max(handed, 1) - 1
	}
	return handed
}

// isMarkerIndex reports whether the snapshot that begins at index at is a marker. It is the inverse of reach: only a marker
// leaves out an entry that has been handed over.
func isMarkerIndex(at, handed core.Index) bool { return at < handed }

// request opens q, unless the latest snapshot meets it already.
func (p *planner) request(q SnapshotRequest) {
	p.wanted.add(q)
	p.wanted.dropMet(p.latest, p.latestMarker)

	if q.Urgent && p.wanted.has(q.Data) {
		p.retryOf(q.Data).endDelay()
	}
}

// requestCompaction requests any snapshot that is later than the latest.
func (p *planner) requestCompaction() { p.wanted.compaction = true }

// canCompact reports whether a snapshot that is taken only to compact the log would be later than the latest.
func (p *planner) canCompact(handed core.Index) bool { return p.reach(handed, false) > p.latest }

// noteHanded counts the bytes of entries that were handed over, and requests a snapshot once they reach everyBytes. If none is
// possible yet, the count stays, and the next entries make the request.
func (p *planner) noteHanded(bytes uint64, handed core.Index) {
	p.bytes += bytes

	due := p.everyBytes != 0 && p.bytes >= p.everyBytes
	if due && !p.taking && p.canCompact(handed) {
		p.requestCompaction()
	}
}

// next returns the index of the snapshot that should begin now, or zero. Its cases are the rows of the table of reasons.
func (p *planner) next(handed core.Index) core.Index {
	if p.taking {
		return 0
	}

	dataPossible := handed > p.latest && !p.retryOf(true).delays()
	if dataPossible && p.wanted.has(true) && handed >= p.wanted.data {
		return handed
	}
	if dataPossible && p.unreadable.due() {
		return handed
	}

	// An open request for any snapshot is above latest, so an index that reaches it is above latest too.
	at := p.reach(handed, false)
	requested := p.wanted.any != 0 && at >= p.wanted.any
	compacts := p.wanted.compaction && p.canCompact(handed)
	if (requested || compacts) && !p.compactRetry.delays() {
		return at
	}
	return 0
}

// began records that a snapshot is in progress. Replica.TakeSnapshot may begin one during a delay, which then ends.
func (p *planner) began(data bool) {
	p.taking = true
	p.takingData = data
	p.bytes = 0
	p.retryOf(data).endDelay()
}

// failed records that the snapshot in progress could not be saved, and returns the ticks until the next of its kind may begin.
func (p *planner) failed(err error, electionTicks uint32) uint64 {
	p.taking = false
	p.wanted.cancelData()

	// began has reset the count of bytes, but the log is as long as before. Without this request, it would have to grow by
	// everyBytes again, which it cannot do on a full disk.
	p.requestCompaction()

	return p.retryOf(p.takingData).fail(err, electionTicks)
}

// saved records that the snapshot in progress is on the disk, and waits for its publication. Any snapshot compacts the log, but
// a marker does not show that a copy of the state would fit, so it leaves dataRetry alone.
func (p *planner) saved() {
	p.compactRetry.reset()
	if p.takingData {
		p.dataRetry.reset()
	}
}

// published ends the snapshot in progress, even if a later one from the leader has made it obsolete.
func (p *planner) published() { p.taking = false }

// noteLatest records a durable snapshot, which is the replica's own or a leader's, and reports whether it is the latest.
func (p *planner) noteLatest(s *core.Snapshot) bool {
	if s.Index <= p.latest {
		return false
	}

	p.latest = s.Index
	p.latestMarker = s.IsMarker()
	p.wanted.compaction = false
	p.wanted.dropMet(p.latest, p.latestMarker)
	p.unreadable.noteNewSnapshot()
	return true
}

// tick counts all three delays down by n ticks.
func (p *planner) tick(n uint32, handed core.Index) {
	p.unreadable.tick(n)
	p.dataRetry.tick(n)
	retryDue := p.compactRetry.tick(n)

	// The request from the failure normally still stands. If a leader's snapshot has met it meanwhile, this one covers the
	// entries since then, so that a save is tried again, and its success clears the error.
	if retryDue && p.canCompact(handed) {
		p.requestCompaction()
	}

	p.forgetIdleFailures(handed)
}

// forgetIdleFailures forgets each failed save whose delay is over, if no snapshot is in progress or due. No success would clear
// its error then, and Replica.SnapshotErr would return it forever on an idle replica.
func (p *planner) forgetIdleFailures(handed core.Index) {
	if p.compactRetry.err == nil && p.dataRetry.err == nil {
		return
	}
	if p.taking || p.next(handed) != 0 {
		// That snapshot may be the retry. If it fails too, its delay must be longer than the last.
		return
	}

	if !p.compactRetry.delays() {
		p.compactRetry.reset()
	}
	if !p.dataRetry.delays() {
		p.dataRetry.reset()
	}
}

// deadline returns the ticks until the first delay ends, so that an idle host knows when to tick. waits is false if there is
// no delay.
func (p *planner) deadline() (ticks uint64, waits bool) {
	for _, left := range [...]uint64{p.compactRetry.ticksLeft, p.dataRetry.ticksLeft, p.unreadable.ticksLeft} {
		if left > 0 && (ticks == 0 || left < ticks) {
			ticks = left
		}
	}
	return ticks, ticks > 0
}
