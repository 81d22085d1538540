package server

import (
	"io"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/intro"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// Caller reads the start of the handshake from an inbound peer connection. It returns the ID of the replica that
// dialed, and the bytes that it has read. It is meant for proxies between replicas, which must pass those bytes on.
func Caller(r io.Reader) (id core.ReplicaID, bytes []byte, err error) { return transport.Caller(r) }

// queueBytes bounds the send queue of one peer. Beyond it messages are dropped, and the leader resends what is still
// needed. The messages of one iteration may exceed it, so that any entry that core.Limits allow gets through.
const queueBytes = 16 << 20

// peerHandler implements transport.Handler, so that its methods are not among those of Server. See also admission.go.
type peerHandler struct{ *Server }

// Addresses implements transport.Handler.
func (s peerHandler) Addresses(peer core.ReplicaID, configured string) []string {
	return s.addresses.candidates(peer, configured)
}

// Standing implements transport.Handler.
func (s peerHandler) Standing(peer core.ReplicaID, b *transport.Build) (outdated, removed bool) {
	return b.Supported < s.versions.required.Load() || b.Revision < s.versions.revision.Required(), s.removed(peer)
}

// Report implements transport.Handler.
func (s peerHandler) Report(e transport.Event) {
	switch e.Kind {
	case transport.Heard:
		s.reportRefusal(e.Handshake.Hello)
		if theirs, err := intro.Of(e.Handshake); err == nil { // otherwise Admit fails
			s.checkOwnLife(e.Handshake.Hello, theirs, e.Handshake.Conn, e.Handshake.Expected)
		}
	case transport.Refused:
		s.checkOwnLife(e.Handshake.Hello, &introduction{Empty: true}, e.Handshake.Conn, true)
	case transport.Malformed:
		if a := s.inbox.auditor; a != nil {
			a.Malformed(e.Peer, e.Err)
		}
	case transport.Welcomed:
		s.founding.welcomedBy(e.Peer)
	case transport.Tried:
		s.founding.tried(e.Peer)
	case transport.Connected:
		s.observers.emit(Event{Kind: EventConnected, Replica: e.Peer})
	case transport.Disconnected:
		s.observers.emit(Event{Kind: EventDisconnected, Replica: e.Peer})
	}
}

// Receive implements transport.Handler.
func (s peerHandler) Receive(c *transport.Conn, kind transport.FrameKind, frame []byte) error {
	switch kind {
	case transport.FrameMessage:
		a := arrivals.Get().(*arrival)
		if err := c.DecodeMessage(frame, &a.message); err != nil {
			return err
		}
		a.bytes = len(frame)
		if chunk := a.message.InstallSnapshot; chunk != nil && chunk.Compressed != nil {
			a.bytes += len(chunk.Data)
		}
		s.inbox.receive(a)
		return nil
	case transport.FrameRequest:
		return s.handleRequest(c, frame)
	}
	first, second, err := transport.DecodeControl(kind, frame)
	switch {
	case err != nil:
	case kind == transport.FrameClock:
		s.handleClock(c.Peer(), core.Term(first), second)
	case kind == transport.FrameDigest:
		s.handleDigest(c, core.Index(first), second)
	default:
		s.handleRepair(c.Peer(), first, kind == transport.FrameRepairRefusal)
	}
	return err
}

// Flush implements transport.Handler. The frames of one read thus share an iteration of the loop.
func (s peerHandler) Flush() { s.inbox.process() }

var arrivals = sync.Pool{New: func() any { return new(arrival) }}

// release returns a to the pool. Only the message's entry slice is reused.
func (a *arrival) release() {
	entries := a.message.AppendEntries.Entries
	clear(entries)
	transport.ReleaseChunk(&a.message)
	a.message = core.Message{}
	a.message.AppendEntries.Entries = entries[:0]
	arrivals.Put(a)
}

// link returns the loop's sender to a peer. It returns nil if there are too many links.
func (l *loop) link(id core.ReplicaID) *transport.Sender {
	for _, k := range l.links {
		if k.Peer() == id {
			return k
		}
	}
	if k := l.s.peers.Link(id); k != nil {
		l.links = append(l.links, &transport.Sender{Link: k, Source: l.chunks})
		return l.links[len(l.links)-1]
	}
	return nil
}

// roundTrip returns that to a peer in ticks, or zero if it is unknown.
func (l *loop) roundTrip(id core.ReplicaID) uint32 {
	if k := l.link(id); k != nil {
		return uint32(min(k.Distance()/l.tick, 1<<20))
	}
	return 0
}

// connTo returns the connection on which messages go to a peer, or nil.
func (l *loop) connTo(id core.ReplicaID) *transport.Conn {
	if id != 0 && id != l.s.config.ID {
		if k := l.link(id); k != nil {
			return k.Conn()
		}
	}
	return nil
}

// sendControl sends a frame of protocol 4. It reports whether the peer is connected and speaks that protocol.
func (l *loop) sendControl(to core.ReplicaID, kind transport.FrameKind, numbers ...uint64) bool {
	return l.connTo(to) != nil && l.link(to).SendControl(kind, numbers...)
}

// sendPostponed sends the heartbeats that have waited long enough.
func (l *loop) sendPostponed() {
	for _, k := range l.links {
		if postponed, due := k.Postponed(); postponed != nil && l.now >= due {
			m := *postponed
			l.Send(&m)
		}
	}
}

// postponedDeadline returns when sendPostponed or maybeOverlapReads next has work, if that is before deadline.
func (l *loop) postponedDeadline(deadline time.Duration) time.Duration {
	if l.overlap.due != 0 {
		deadline = min(deadline, l.overlap.due)
	}
	for _, k := range l.links {
		if postponed, due := k.Postponed(); postponed != nil {
			deadline = min(deadline, due)
		}
	}
	return deadline
}
