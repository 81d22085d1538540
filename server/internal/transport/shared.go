package transport

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// The connections of a replica in a multiraft.Host are streams within the host's sockets; see serverenv.Stream. The host pings
// each socket once for all groups, and reports an unreachable peer once. Stacks are much of an idle group's memory, so the host
// also calls Take and CheckConns in place of two goroutines, and a stream has a reader only while it is in use.

// startShared is Start in a host.
func (t *Transport) startShared() {
	t.running.Add(1)
	context.AfterFunc(t.context, func() {
		defer t.running.Done()
		t.CheckConns()
	})
}

// Take admits an inbound stream in the background. It returns false if the transport is busy or closed.
func (t *Transport) Take(c net.Conn) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.context.Err() == nil && t.take(c)
}

// checkStream takes the round-trip time and the peer's clock from the host's pings, and interrupts an idle reader.
func (c *Conn) checkStream() {
	if sent, received, theirs := c.stream.Echo(); received != 0 && c == c.link.serving.Load() {
		c.link.handleEcho(&c.theirs, clockSample{sent, received, theirs})
	}
	if c.received.Swap(false) {
		c.silent = 0
	} else {
		c.silent++
		if c.silent == 1 {
			_ = c.SetReadDeadline(time.Now()) // a stream's cannot fail
		}
	}
}

var (
	errQuiet       = errors.New("the stream is idle")
	frameHeadBytes = len(wire.BeginFrame(nil))
)

// readQuiet continues a read that checkStream has interrupted.
func (c *Conn) readQuiet(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Time{})
	if c.unframed > 0 {
		return c.Read(p)
	}
	return 0, errQuiet
}

// park has a new goroutine read the stream, once there is something to read.
func (t *Transport) park(c *Conn) {
	t.running.Add(1)
	c.stream.WhenReadable(func() {
		defer t.running.Done()
		t.continueConn(c)
	})
}

// routine tells the heartbeats of an idle group, and their responses, from messages that someone may be waiting for.
type routine struct {
	response core.AppendEntriesResponse // the latest, without its timestamp
	urgent   bool                       // Sender.next has a message with news
}

func (k *Sender) noteRoutine(m *core.Message) {
	repeats := false
	switch a, response := &m.AppendEntries, m.AppendEntriesResponse; m.Kind {
	case core.KindAppendEntries:
		repeats = len(a.Entries) == 0 && a.Round == k.heartbeat.round && k.heartbeat.told == heartbeatNews{m.Term, a.Prev, a.Commit}
	case core.KindAppendEntriesResponse:
		response.Sent = 0
		repeats, k.routine.response = response == k.routine.response, response
	}
	k.routine.urgent = k.routine.urgent || !repeats
}

// congestedByOthers reports whether the link's messages may wait behind those of other groups.
func (k *Link) congestedByOthers() bool {
	c := k.serving.Load()
	return c != nil && c.stream != nil && c.stream.Congested()
}

// reportedByHost reports whether the host logs a failure to dial, or shows it in its status.
func (t *Transport) reportedByHost(err error) bool {
	return t.config.Seat != nil && errors.As(err, new(unreachableError))
}
