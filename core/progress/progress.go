// Package progress tracks what a leader knows of one follower, and bounds what
// it may send to it.
//
//	          accepted append                  needs what is compacted
//	Probe ───────────────────────► Replicate    Probe ──────────────► Snapshot
//	  ▲                                │          ▲                       │
//	  └── rejected append, restart ────┘          └─ installed, or quiet ─┘
//
// In Probe one append is out until it is answered, because the leader does not
// know where the logs diverge. In Replicate appends stream, bounded by a
// window. In Snapshot the follower receives the bytes of a snapshot, and
// entries wait.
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

// Progress is what a leader knows of one follower. Match < Next always holds. Entries up to
// Match are durable at the follower; entries from Match+1 to Next-1 may be on their way.
type Progress struct {
	ID    ids.ReplicaID
	State State
	Match ids.Index
	Next  ids.Index

	// Boot is the follower's latest boot that was heard of. A follower that has restarted
	// has forgotten what was on its way to it.
	Boot ids.Boot
	// BootSince and MatchSince are when the leader learnt Boot and Match, in ticks since it
	// became leader.
	BootSince, MatchSince uint64
	// BootLast is where the leader's log ended when it heard that the follower had
	// restarted; zero: it has not. The follower has written anything after that since its
	// restart.
	BootLast ids.Index
	// Lost: the follower's disk has lost what it had acknowledged. It is part of no quorum,
	// and gets no entries.
	Lost bool
	// Missing: the follower's disk has lost entries that it had acknowledged, and the follower
	// knows it. It gets them again, and counts for no commit until then. MissingBoot is the boot
	// that said so, and MissingAfter where the leader's log ended when it did.
	Missing      bool
	MissingBoot  ids.Boot
	MissingAfter ids.Index
	// QuietTicks have passed since the follower was last heard in this term.
	QuietTicks uint32
	// Round is the latest round of contact that the follower has answered.
	Round uint64

	// ProbeSent: in Probe, an append is out and not yet answered. ProbeLast is the index
	// where it ends.
	ProbeSent bool
	ProbeLast ids.Index
	// Busy: in Probe, the follower took only a part of the probe, because its state machine
	// lags. Until that changes it gets one append with each heartbeat.
	Busy   bool
	Window Window // in Replicate
	Stream Stream // in Snapshot

	// LeaseFrom is when the leader sent the latest message that the follower has answered,
	// in ticks since it became leader; zero: none yet.
	LeaseFrom uint64
	CatchUp   CatchUp
	// Unfit: the follower has said that it cannot take over at present.
	Unfit bool
	// Leaving: the follower is no longer a member, and has yet to learn that. ToldCommit is
	// the highest commit index that was sent to it.
	Leaving    bool
	ToldCommit ids.Index
}

// CatchUp measures how a learner that is to become a voter catches up. In each round it
// gets what the leader's log held when the round began (dissertation §4.2.1).
type CatchUp struct {
	Target ids.Index // of the current round; zero: none
	Ticks  uint32    // that the round has taken
	Done   bool      // a round was short enough
}

// Stream is a snapshot on its way to a follower, one chunk at a time.
type Stream struct {
	ID       ids.EntryID
	Size     uint64
	Checksum uint64
	// Offset is how many bytes the follower is known to hold. The next chunk starts there.
	Offset uint64
	// AgeTicks have passed since the last chunk was sent.
	AgeTicks uint32
	// Repeats is how many times the chunk at Offset was overdue and sent again.
	Repeats uint32
}

// BecomeProbe forgets what is on its way, and probes at next, or just after Match if that
// is later.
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

// BecomeMissing forgets everything the follower has acknowledged, because its disk has lost some
// of that, and probes at next. A snapshot that is on its way goes on: it brings what is missing.
// The leader's log ends at last.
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

// Probed handles the answer to a probe, and reports whether entries may stream now. A probe
// that was taken only in part shows that the follower cannot keep up.
func (p *Progress) Probed(match ids.Index, news bool) bool {
	if p.ProbeSent && match < p.ProbeLast && match >= p.Next-1 {
		p.Next, p.Busy = match+1, true
		return false
	}
	return news || match == p.Next-1
}

// Agreed reports whether an answer shows that the logs match where the leader probes. What
// lies between Match and there need not be durable yet, so a slow disk delays neither the
// comparison of the logs nor the stream of entries.
func (p *Progress) Agreed(prev ids.Index) bool {
	return !p.Busy && prev == p.Next-1 && prev > p.Match
}

// StreamOn streams from where the leader probes, and skips what the follower has but has
// not made durable yet.
func (p *Progress) StreamOn() {
	next := p.Next
	p.BecomeReplicate()
	p.Next = next
}

// Accepted records that the follower's durable log matches up to match, learnt at time now
// (ticks since the leader became leader), and reports whether that is news.
func (p *Progress) Accepted(match ids.Index, now uint64) bool {
	if match <= p.Match {
		return false
	}
	p.Match, p.MatchSince = match, now
	p.Next = max(p.Next, match+1)
	p.Window.Free(match)
	return true
}

// Refused handles a rejection of the append after prev, and reports whether the leader now
// probes at an earlier index. A rejection is stale, and changes nothing, unless the append
// may still be unanswered: in Replicate any after Match, in Probe exactly the probe. The
// new probe is at next, but never at or below what is known to match.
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

// Window bounds the appends on their way to one follower, in messages and in bytes. It is a
// ring with the last index and the size of each.
type Window struct {
	messagesMax uint32
	bytesMax    uint64
	bytes       uint64
	ring        []flight // at least messagesMax long once used
	first, size uint32
}

type flight struct {
	last  ids.Index
	bytes uint64
}

// NewWindow returns a window for at most that many messages and bytes. A single append may
// exceed the bytes.
func NewWindow(messages uint32, bytes uint64) Window {
	return Window{messagesMax: messages, bytesMax: bytes}
}

// Resize changes the bounds. What is already on its way beyond them stays, and the window
// is full until enough of it is answered.
func (w *Window) Resize(messages uint32, bytes uint64) {
	if w.ring != nil {
		ring := make([]flight, 0, max(messages, w.size))
		w.Each(func(last ids.Index, bytes uint64) { ring = append(ring, flight{last, bytes}) })
		w.ring, w.first = ring[:cap(ring)], 0
	}
	w.messagesMax, w.bytesMax = messages, bytes
}

// Full reports whether nothing more may be sent.
func (w *Window) Full() bool {
	return w.size >= w.messagesMax || w.size > 0 && w.bytes >= w.bytesMax
}

// Room returns how many bytes the next append may have. At least one entry always fits into
// an empty window.
func (w *Window) Room() uint64 {
	if w.bytes >= w.bytesMax {
		return 0
	}
	return w.bytesMax - w.bytes
}

// Len returns how many appends are on their way.
func (w *Window) Len() int { return int(w.size) }

// Bytes returns how many bytes are on their way.
func (w *Window) Bytes() uint64 { return w.bytes }

// Add records an append that ends at last. The window must not be full.
func (w *Window) Add(last ids.Index, bytes uint64) {
	if w.size >= w.messagesMax {
		panic("progress: append added to a full window")
	}
	if w.ring == nil {
		w.ring = make([]flight, w.messagesMax)
	}
	w.ring[(w.first+w.size)%uint32(len(w.ring))] = flight{last, bytes}
	w.size++
	w.bytes += bytes
}

// Free removes the appends that end at or before match.
func (w *Window) Free(match ids.Index) {
	for w.size > 0 && w.ring[w.first].last <= match {
		w.bytes -= w.ring[w.first].bytes
		w.first = (w.first + 1) % uint32(len(w.ring))
		w.size--
	}
}

// Reset empties the window.
func (w *Window) Reset() { w.first, w.size, w.bytes = 0, 0, 0 }

// Clone returns a copy that shares nothing with w.
func (w *Window) Clone() Window {
	if w.size == 0 {
		return NewWindow(w.messagesMax, w.bytesMax)
	}
	c := *w
	c.ring = append([]flight(nil), w.ring...)
	return c
}

// Each calls f for the appends on their way, oldest first.
func (w *Window) Each(f func(last ids.Index, bytes uint64)) {
	for i := uint32(0); i < w.size; i++ {
		fl := w.ring[(w.first+i)%uint32(len(w.ring))]
		f(fl.last, fl.bytes)
	}
}
