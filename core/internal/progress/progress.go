// Package progress tracks a follower's replication progress on the leader and implements flow control.
//
//	          accepted append                  needs compacted entries
//	Probe ───────────────────────► Replicate    Probe ──────────────► Snapshot
//	  ▲                                │          ▲                       │
//	  └── rejected append, restart ────┘          └─ installed, or quiet ─┘
//
// In Probe the leader does not know where the logs diverge, so it has one append in flight at a time. In Replicate it
// pipelines appends, bounded by a Window. In Snapshot it sends snapshot chunks and no entries.
//
// A follower leaves Probe for Replicate in one of two ways. If it has acknowledged the whole probe ([Progress.Probed]),
// pipelining starts after Match. If its log matches at the probed index but is not yet durable there ([Progress.Agreed]),
// pipelining starts after that index ([Progress.StreamOn]). A follower that accepts only part of a probe stays in Probe, and
// is Busy.
package progress

import "github.com/seaworthy-raft/seaworthy/core/ids"

// State is how entries are sent to a follower.
type State uint8

const (
	Probe State = iota
	Replicate
	Snapshot
)

func (s State) String() string {
	switch s {
	case Probe:
		return "probe"
	case Replicate:
		return "replicate"
	default:
		return "snapshot"
	}
}

// Progress is the leader's view of one follower. Match < Next always holds. Entries up to Match are durable on the
// follower, and entries from Match+1 to Next-1 may be in flight.
type Progress struct {
	ID    ids.ReplicaID
	State State
	Match ids.Index
	Next  ids.Index

	// Boot is the highest boot number seen from the follower. When it increases, everything in flight to the follower
	// is considered lost.
	Boot ids.Boot
	// BootSince and MatchSince are when the leader learnt Boot and Match, in ticks since it
	// became leader.
	BootSince, MatchSince uint64
	// BootLast is the leader's last index when it learned that the follower had restarted, or zero if it has not
	// restarted. The follower must have written any later entry since its restart.
	BootLast ids.Index
	// Lost means that the follower's disk was wiped or rolled back. It counts towards no quorum and receives no
	// entries.
	Lost bool
	// Missing means that the follower has reported losing acknowledged entries to corruption. It counts towards no
	// commit until it has received them again. MissingBoot is the boot that reported the loss, and MissingAfter is the
	// leader's last index at that time.
	Missing      bool
	MissingBoot  ids.Boot
	MissingAfter ids.Index
	// QuietTicks is the time since the follower's last message in this term.
	QuietTicks uint32
	// Round is the latest ReadIndex round that the follower has answered.
	Round uint64

	// ProbeSent means that a probe is in flight. ProbeLast is the probe's last index.
	ProbeSent bool
	ProbeLast ids.Index
	// Busy means that the follower accepted only part of a probe because its state machine is lagging. Until that
	// changes, it receives one append per heartbeat.
	Busy   bool
	Window Window // in Replicate
	Stream Stream // in Snapshot

	// LeaseFrom is when the leader sent the latest message that the follower has answered,
	// in ticks since it became leader; zero: none yet.
	LeaseFrom uint64
	CatchUp   CatchUp
	// Unfit means that the follower has reported that it cannot take over leadership at present.
	Unfit bool
	// Blocked means that the follower has reported that it may soon stop taking entries.
	Blocked bool
	// Leaving means that the follower has been removed but does not know it yet. ToldCommit is the highest commit index
	// sent to the follower.
	Leaving    bool
	ToldCommit ids.Index
}

// CatchUp measures how a learner that is to become a voter catches up. In each round it
// gets what the leader's log held when the round began (dissertation §4.2.1).
type CatchUp struct {
	Target ids.Index // of the current round; zero: none
	Ticks  uint32    // duration of the current round
	Done   bool      // a round was short enough
}

// Stream tracks a snapshot that is being sent to a follower in chunks.
type Stream struct {
	ID       ids.EntryID
	Size     uint64
	Checksum uint64
	// Offset is how many bytes the follower is known to hold. Those from there up to Next are in flight.
	Offset, Next uint64
	// AgeTicks is the time since the chunk at Offset was sent again, or became the first one in flight.
	AgeTicks uint32
	// Repeats is how many times the chunk at Offset was overdue and sent again.
	Repeats uint32
	// Window is how many bytes may be in flight; one chunk always may. It is resized when Offset reaches SampleEnd, from
	// the time that the SampleBytes before that point took. TripTicks is the round trip of a chunk that waits behind no
	// other, or zero if it is unknown.
	Window, SampleEnd, SampleBytes uint64
	TripTicks                      uint32
	// RewoundAt is when the leader last went back to Offset, in ticks since it became leader, or zero if it has not. If the
	// limits allow only one chunk in flight, it records only the restarts after the follower has failed to store the snapshot.
	RewoundAt uint64
}

// BecomeProbe forgets everything in flight and probes at next, or at Match+1 if that is later.
func (p *Progress) BecomeProbe(next ids.Index) {
	p.State = Probe
	p.Next = max(next, p.Match+1)
	p.ProbeSent, p.ProbeLast, p.Busy = false, 0, false
	p.Window.Reset()
	p.Stream = Stream{}
}

// BecomeLost marks the follower as lost, and forgets everything it has acknowledged.
func (p *Progress) BecomeLost() {
	p.BecomeProbe(p.Match + 1)
	p.Lost = true
	p.Match, p.Round, p.LeaseFrom, p.CatchUp = 0, 0, 0, CatchUp{}
}

// BecomeMissing forgets the acknowledgements of a follower that has lost entries, and probes at next. A snapshot
// transfer in progress continues, because it replaces the missing entries. last is the leader's last index.
func (p *Progress) BecomeMissing(next, last ids.Index) {
	p.Missing, p.MissingBoot, p.MissingAfter = true, p.Boot, last
	p.Match, p.CatchUp = 0, CatchUp{}
	if p.State != Snapshot {
		p.BecomeProbe(next)
	}
}

// BecomeReplicate streams the entries after Match.
func (p *Progress) BecomeReplicate() {
	p.BecomeProbe(p.Match + 1)
	p.State = Replicate
}

// BecomeSnapshot sends the snapshot s from s.Offset on.
func (p *Progress) BecomeSnapshot(s Stream) {
	p.BecomeProbe(p.Match + 1)
	p.State = Snapshot
	p.Stream = s
}

// Probed handles the response to a probe and reports whether pipelining may start. The caller must first pass match to
// Accepted. A probe that was accepted only in part shows that the follower cannot keep up, so Probed then sets Busy and
// returns false.
func (p *Progress) Probed(match ids.Index) bool {
	if p.ProbeSent && match < p.ProbeLast && match >= p.Next-1 {
		p.Next, p.Busy = match+1, true
		return false
	}
	return match == p.Next-1
}

// Agreed reports whether a response shows that the logs match at the probed index. The entries between Match and that
// index need not be durable yet, so a slow disk delays neither probing nor replication.
func (p *Progress) Agreed(prev ids.Index) bool {
	return !p.Busy && prev == p.Next-1 && prev > p.Match
}

// StreamOn starts pipelining from the probed index. It skips the entries that the follower has but has not yet made
// durable.
func (p *Progress) StreamOn() {
	next := p.Next
	p.BecomeReplicate()
	p.Next = next
}

// Accepted records that the follower's durable log matches up to match, and reports whether Match advanced. now is the
// time in ticks since this replica became leader.
func (p *Progress) Accepted(match ids.Index, now uint64) bool {
	if match <= p.Match {
		return false
	}
	p.Match, p.MatchSince = match, now
	p.Next = max(p.Next, match+1)
	p.Window.Free(match)
	return true
}

// Refused handles the rejection of an append that followed index prev, and reports whether the leader now probes at an
// earlier index. It ignores stale rejections: in Replicate those at or before Match, and in Probe all except that of
// the current probe. The new probe is at next, but never at or before Match.
func (p *Progress) Refused(prev, next ids.Index) bool {
	switch p.State {
	case Replicate:
		if prev <= p.Match {
			return false
		}
	case Probe:
		if prev != p.Next-1 || prev <= p.Match {
			return false
		}
	case Snapshot:
		return false
	}
	p.BecomeProbe(min(next, prev))
	return true
}

// Window bounds the appends in flight to one follower, by count and by bytes. It is a ring buffer that holds the last
// index and the size of each append.
//
// A follower rejects every append after a lost one, so one loss wastes all that is in flight. BackOff therefore
// withholds half as much capacity as was wasted, and each acknowledged append gives its own share back. However lossy
// the link, the waste is at most twice the window plus twice what is acknowledged, and messagesMin appends per loss.
type Window struct {
	messagesMax uint32
	bytesMax    uint64
	bytes       uint64
	ring        []flight // grows on demand
	first, size uint32

	withheldMessages uint32
	withheldBytes    uint64
}

// messagesMin is the number of appends that may be in flight however many were lost. With fewer, a loss would often be
// noticed only at the next heartbeat.
const messagesMin = 4

type flight struct {
	last  ids.Index
	bytes uint64
}

// NewWindow returns a window with the given limits. A single append may exceed the byte limit.
func NewWindow(messages uint32, bytes uint64) Window {
	return Window{messagesMax: messages, bytesMax: bytes}
}

// Resize changes the limits. Appends already in flight remain, and the window is full until enough of them have been
// acknowledged.
func (w *Window) Resize(messages uint32, bytes uint64) {
	w.messagesMax, w.bytesMax = messages, bytes
	w.withheldMessages = min(w.withheldMessages, messages)
	w.withheldBytes = min(w.withheldBytes, bytes)
}

// Full reports whether nothing more may be sent.
func (w *Window) Full() bool {
	if w.size >= messagesMin && (w.size >= w.messagesMax-w.withheldMessages || w.bytes >= w.bytesMax-w.withheldBytes) {
		return true
	}
	return w.size >= w.messagesMax || (w.size > 0 && w.bytes >= w.bytesMax)
}

// Room returns the remaining capacity in bytes. A single entry always fits into an empty window.
func (w *Window) Room() uint64 {
	if w.bytes >= w.bytesMax {
		return 0
	}
	return w.bytesMax - w.bytes
}

// Len returns the number of appends in flight.
func (w *Window) Len() int { return int(w.size) }

// Bytes returns the number of bytes in flight.
func (w *Window) Bytes() uint64 { return w.bytes }

// Add records an append that ends at last. The window must not be full.
func (w *Window) Add(last ids.Index, bytes uint64) {
	if w.size >= w.messagesMax {
		panic("progress: append added to a full window")
	}
	if int(w.size) == len(w.ring) {
		ring := make([]flight, 0, min(max(2*w.size, 16), w.messagesMax))
		w.Each(func(last ids.Index, bytes uint64) { ring = append(ring, flight{last, bytes}) })
		w.ring, w.first = ring[:cap(ring)], 0
	}
	w.ring[(w.first+w.size)%uint32(len(w.ring))] = flight{last, bytes}
	w.size++
	w.bytes += bytes
}

// Free removes the appends that end at or before match.
func (w *Window) Free(match ids.Index) {
	for w.size > 0 && w.ring[w.first].last <= match {
		w.withheldMessages -= min(w.withheldMessages, 1)
		w.withheldBytes -= min(w.withheldBytes, w.ring[w.first].bytes)
		w.bytes -= w.ring[w.first].bytes
		w.first = (w.first + 1) % uint32(len(w.ring))
		w.size--
	}
}

// BackOff reduces the capacity, because the appends in flight must be sent again. Call it before Reset.
func (w *Window) BackOff() {
	if w.size <= messagesMin {
		return
	}
	w.withheldMessages += min((w.size+1)/2, w.messagesMax-w.withheldMessages)
	w.withheldBytes += min((w.bytes+1)/2, w.bytesMax-w.withheldBytes)
}

// Withheld returns the capacity that BackOff has taken, and that acknowledgements have not yet given back.
func (w *Window) Withheld() (messages uint32, bytes uint64) {
	return w.withheldMessages, w.withheldBytes
}

// Reset empties the window. Capacity that is withheld stays so.
func (w *Window) Reset() { w.first, w.size, w.bytes = 0, 0, 0 }

// Clone returns a copy that shares nothing with w.
func (w *Window) Clone() Window {
	c := *w
	if w.size == 0 {
		c.ring, c.first = nil, 0
		return c
	}
	c.ring = append([]flight(nil), w.ring...)
	return c
}

// Each calls f for each append in flight, oldest first.
func (w *Window) Each(f func(last ids.Index, bytes uint64)) {
	for i := uint32(0); i < w.size; i++ {
		fl := w.ring[(w.first+i)%uint32(len(w.ring))]
		f(fl.last, fl.bytes)
	}
}
