package sim

import "github.com/seaworthy-raft/seaworthy/core"

// This file checks that a leader rewinds a snapshot transfer when it must: it goes back, and sends only the chunk at the first
// byte that the peer lacks. Otherwise a single fault would stall the transfer, because the peer accepts chunks only in order.
// monitor_streams_chunks.go calls one of two checks for each response that acknowledges no new bytes:
//
//	checkDiscardHonored   The peer has discarded bytes that it had acknowledged. The leader must rewind at once.
//	checkRetransmits      The response has no news. The leader must rewind if its timeout has expired.
//
// For example, the leader sends single chunks of 100 bytes, and a heartbeat every 2 ticks. Its first timeout is 4 ticks.
//
//	tick 11   The leader sends bytes 100 to 199, and the network drops them.
//	tick 13   The peer answers a heartbeat. The timeout has not expired, so nothing is required yet.
//	tick 15   The peer answers another. The leader must send the chunk again, and its next timeout may be 8 ticks.
//
// The checks read these fields of core.SnapshotStream, the leader's record of the transfer, as they were before the response:
//
//	Offset      the number of bytes that the peer has acknowledged
//	TripTicks   the round trip as the leader has measured it; zero in the example, because only a window needs it
//	Repeats     how many timeouts in a row have expired
//	RewoundAt   the tick of the latest rewind that the leader has recorded, or zero
//
// A leader records every rewind if its limits allow a window of several chunks. Otherwise it records just those that follow a
// failed installation. RewoundAt counts the ticks since the leader's election, and so does Sent, in which a response echoes when
// its chunk was sent.

// showsDiscardedBytes reports whether the response a requires the leader to believe that the peer has discarded bytes that
// it had acknowledged, as it does when it fails to store the snapshot.
func showsDiscardedBytes(a *core.InstallSnapshotResponse, stream *core.SnapshotStream) bool {
	if a.Received >= stream.Offset {
		return false
	}
	if a.Received == 0 {
		return true // a peer that holds nothing accepts only the first chunk
	}

	// Any other low count may merely be a late response. The leader must believe it only if a timeout has expired, and the
	// response is not known to be to a chunk from before that rewind. If the rewind is not recorded, a late response qualifies
	// too. The protocol accepts that, because a needless rewind costs only one chunk.
	return stream.Repeats > 0 && a.Sent >= stream.RewoundAt
}

// checkDiscardHonored checks that the leader continues from the bytes that the peer still holds.
func (cc *chunkCheck) checkDiscardHonored(m *core.Message, stream *core.SnapshotStream, latest *sentChunk) {
	// The leader rewinds for failed installations at most once in a tick. Otherwise each copy of a duplicated chunk could fail,
	// and cause another. So it may ignore such a report if it has rewound in this tick already.
	ignoresFailure := mayReportFailedInstall(&m.InstallSnapshotResponse) && !latest.sentAtOnce
	if ignoresFailure && cc.mayHaveRewoundInThisTick(stream, latest) {
		return
	}
	cc.checkNextChunkSent(m, stream, latest)
}

// mayHaveRewoundInThisTick is true if the leader has recorded a rewind in this tick, and sometimes if it has not. RewoundAt
// cannot be compared with the host's clock. So this tests two consequences of such a rewind: RewoundAt is not zero, and the
// chunk that the rewind has sent has set timerStart to this tick.
func (cc *chunkCheck) mayHaveRewoundInThisTick(stream *core.SnapshotStream, latest *sentChunk) bool {
	return stream.RewoundAt != 0 && latest.timerStart == cc.host.clock.Delivered
}

// checkRetransmits checks that the leader has reacted to m with a chunk, if the latest one has timed out.
func (cc *chunkCheck) checkRetransmits(m *core.Message, stream *core.SnapshotStream, latest *sentChunk) {
	waited, timeout := cc.host.clock.Delivered-latest.timerStart, cc.timeoutMax(stream, latest)
	if waited >= timeout && !latest.sentAtOnce {
		cc.host.fail(propertySnapshotProgress,
			"replica %d responds, but has not acknowledged the chunk at %d of the snapshot up to %v for %d ticks; "+
				"it was to be sent again after %d", m.From, latest.offset, stream.ID, waited, timeout)
	}
}

// chunkDoublings is how many times the timeout for a chunk may double.
const chunkDoublings = 5

// timeoutMax returns the longest time, in ticks, for which the leader may wait for the response to its latest chunk: two round
// trips, plus a backoff. The backoff begins at 2 heartbeat intervals, and doubles with each timeout in a row, up to 64 intervals.
func (cc *chunkCheck) timeoutMax(stream *core.SnapshotStream, latest *sentChunk) uint64 {
	// The monitor counts those timeouts itself, so as to catch a leader whose Repeats is too high. Each timeout but the first
	// sends the same chunk as the one before it, so resends counts it. The first may send another chunk, and then leaves a sign:
	//
	//	the latest chunk   the peer holds   the timeout sends   the sign
	//	500 to 599         300 bytes        an earlier chunk    offsetFell
	//	300 to 599         400 bytes        a later chunk       RewoundAt
	//
	// The second row needs a change of the chunk size, and a window: without one, the leader sends from 400 as soon as the peer
	// reports it. Either sign adds one doubling. If it stems from an earlier rewind, the bound is merely more lenient.
	doublings := latest.resends
	if latest.offsetFell || stream.RewoundAt != 0 {
		doublings++
	}

	heartbeatTicks := uint64(cc.host.w.scenario.HeartbeatTicks) // the longest interval of the run
	backoff := (2 * heartbeatTicks) << min(doublings, chunkDoublings)
	return backoff + 2*uint64(stream.TripTicks)
}
