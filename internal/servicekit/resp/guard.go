package resp

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// pauseTime is how long a client must send nothing for its pipeline to count as complete. It exceeds the shortest
	// retransmission timeout of TCP on Linux.
	pauseTime = 250 * time.Millisecond
	// pausePolls is the number of reads into which a pause is divided. A single read can time out although input has
	// arrived, if this process was not running.
	pausePolls = 2
	pollTime   = pauseTime / pausePolls

	// refuseTimeMax bounds a refusal. A connection that many callers share may never pause.
	refuseTimeMax = time.Second
	// finishTime is the longest that a connection keeps executing commands in a graceful stop, if its input does not pause.
	// Together with refuseTimeMax it is below the time that a process allows for its requests to drain.
	finishTime = 3 * time.Second
	// lastCallTime is the end of that time, in which a connection begins to refuse once it has answered all that has arrived.
	// That is probably between two pipelines, so that none is executed in part.
	lastCallTime = refuseTimeMax / 2
	// AdmitTime is how long a port may stay open in a stop with enough time. It ends before [Guard.JoinStop] turns clients
	// away, so that the last of them is still served.
	AdmitTime = finishTime - lastCallTime - pollTime

	// heldBytesMax bounds the replies that a Guard withholds.
	heldBytesMax = 64 << 10

	// ReleaseTime is how long a server should wait between [Guard.Release] and closing the connection.
	ReleaseTime = 100 * time.Millisecond
)

// The error codes of a refusal. Clients may resend a pipeline after the first, but report the second to their caller.
const (
	codeResent   = "CLUSTERDOWN"
	codeReported = "BUSY"
)

// The messages of a refusal.
const (
	afterFailure = " an earlier command has failed, and nothing was done"
	whileStopped = " this replica is stopping, and nothing was done"
)

// Guard keeps client libraries from applying a pipeline twice. go-redis resends a whole pipeline if its first reply is
// CLUSTERDOWN, and several libraries do so if the connection closes before the last reply. A connection must therefore
// resume after a CLUSTERDOWN, or close in a graceful stop, only at the end of a pipeline.
//
// The protocol does not mark that end, so a Guard takes a pause in the input for it. During a refusal it withholds at least
// the last byte of the replies. A client that waits for them cannot begin its next pipeline, so all that it sends belongs to
// the current one, and the pause is sure to come. The reply to a command that has taken effect is never withheld, because a
// client that times out would send the command again. A stop therefore ends a busy connection with a refusal.
//
// A client that keeps sending during that refusal shares the connection among its callers. Unless the server knows its
// library, it is taken for an older ioredis, which reports refusals but resends unanswered commands. The connection then closes
// without the refusals.
//
// Stop and Release may be called at any time. The other methods belong to the goroutine that serves the connection.
type Guard struct {
	// InTransaction is set by the server before Await if the next commands depend on the connection's state, such as a WATCH.
	// They would mean something else on a new connection, so a stop executes or refuses them rather than have them resent.
	InTransaction bool
	// ResendsUnanswered is set by the server if the client never resends a command that was answered, even within a pipeline.
	// A stop then needs no refusal, and closes the connection when all that has arrived is answered.
	ResendsUnanswered bool
	// ReportsUnanswered is set by the server if the client resends no write, so that one without a reply has an unknown outcome.
	// A stop then sends its refusals, and closes the connection as soon as there are several.
	ReportsUnanswered bool

	conn net.Conn
	in   *Reader
	out  *Reply

	// refusal is the error reply to further commands, or "" while they are executed.
	refusal   string
	refusedAt time.Time
	// unfinishedAt is when a read during the refusal last showed that the pipeline had not ended.
	unfinishedAt time.Time
	// While holding is set, the replies since the refusal began are withheld: held, and then out from position begin on.
	holding bool
	held    []byte
	begin   int
	// last is the withheld end of the replies that have been sent, or empty.
	last []byte
	// ended is set if no more input is read.
	ended bool
	// mayDrop is set if the refusal of a stop began outside a transaction, when all that had arrived was answered.
	mayDrop bool

	mu       sync.Mutex // orders the changes of the read deadline
	deadline time.Time  // as last set by Await
	// finishAt is when a graceful stop ceases to execute commands. It is nil before Stop.
	finishAt atomic.Pointer[time.Time]
	released atomic.Bool
}

// NewGuard returns the guard of a connection whose commands come from in, and whose replies are collected in out. The guard
// owns the read deadline of conn.
func NewGuard(conn net.Conn, in *Reader, out *Reply) *Guard {
	return &Guard{conn: conn, in: in, out: out}
}

// Refusal returns the error with which to answer the next command without executing it, or "". A command that changes only
// the state of the connection should be executed anyway, so that the client and the server agree on that state.
func (g *Guard) Refusal() string {
	g.refuseIfOverdue()
	return g.refusal
}

// ForbidResend turns every CLUSTERDOWN of the current refusal into BUSY, including those that are withheld. Call it when
// the pipeline would have another meaning if it were sent again. It does nothing while commands are executed.
func (g *Guard) ForbidResend() {
	message, isResent := strings.CutPrefix(g.refusal, codeResent)
	if isResent {
		g.refusal = codeReported + message
	}
}

// refuseIfOverdue begins a refusal once a graceful stop has executed commands for long enough.
func (g *Guard) refuseIfOverdue() {
	if g.refusal == "" && g.overdue() {
		g.refuse(whileStopped, len(g.out.Bytes))
	}
}

// Note examines the last reply, which starts at position begin of out. A CLUSTERDOWN begins a refusal.
func (g *Guard) Note(begin int) {
	if g.refusal == "" && bytes.HasPrefix(g.out.Bytes[begin:], []byte("-"+codeResent+" ")) {
		g.refuse(afterFailure, begin)
	}
}

func (g *Guard) refuse(message string, begin int) {
	g.refusal = codeResent + message
	g.refusedAt = time.Now()
	g.holding = true
	g.begin = begin
}

// Withhold leaves in out exactly what may be sent now. The caller must then send it, and empty out.
func (g *Guard) Withhold() {
	if g.holding {
		g.hold()
		if len(g.held) > heldBytesMax {
			g.sendEarly()
		}
	}

	out := g.out
	if len(g.last) > 0 {
		out.Bytes = append(g.last, out.Bytes...)
		g.last = nil
	}

	clientWaits := len(g.held) > 0 || g.in.Buffered() > 0
	if g.refusal != "" && !g.ended && !clientWaits && len(out.Bytes) > 0 {
		end := len(out.Bytes) - 1
		g.last = []byte{out.Bytes[end]}
		out.Bytes = out.Bytes[:end]
	}
}

// seeksEnd reports whether the guard is waiting for the end of a pipeline.
func (g *Guard) seeksEnd() bool {
	return !g.ended && (g.refusal != "" || g.finishAt.Load() != nil)
}

// hold moves the withheld replies from out to held.
func (g *Guard) hold() {
	g.held = append(g.held, g.out.Bytes[g.begin:]...)
	g.out.Bytes = g.out.Bytes[:g.begin]
	g.begin = 0
}

// send returns the withheld replies to out.
func (g *Guard) send() {
	if !g.holding {
		return
	}
	g.hold()
	if strings.HasPrefix(g.refusal, codeReported) {
		g.held = withoutResends(g.held)
	}
	g.out.Bytes = append(g.out.Bytes, g.held...)
	g.held = nil
	g.holding = false
}

// withoutResends returns a copy of whole replies in which each CLUSTERDOWN error is a BUSY error.
func withoutResends(replies []byte) []byte {
	var changed []byte
	for len(replies) > 0 {
		rest, isResent := bytes.CutPrefix(replies, []byte("-"+codeResent))
		end := bytes.IndexByte(replies, '\n') + 1
		if isResent {
			changed = append(changed, "-"+codeReported...)
			end -= len(replies) - len(rest)
			replies = rest
		} else if replies[0] == '$' || replies[0] == '=' { // a string follows, which may look like an error
			length, _ := ParseInt(replies[1 : end-len("\r\n")]) // Reply has written it
			if length >= 0 {
				end += int(length) + len("\r\n")
			}
		}

		changed = append(changed, replies[:end]...)
		replies = replies[end:]
	}
	return changed
}

// sendEarly is like send, for a pipeline that may not have ended. Its later commands may yet be executed, so no reply
// may make the client resend it.
func (g *Guard) sendEarly() {
	g.ForbidResend()
	g.send()
}

// Await waits for input with read, which calls [Reader.Fill]. Call it after the replies have been sent. deadline applies
// unless the guard is looking for the end of a pipeline, and may be zero.
//
// Await returns false if the connection must be closed. Otherwise there is new input, or there are replies to send.
func (g *Guard) Await(deadline time.Time, read func() error) bool {
	if g.ended {
		return false
	}

	for silent := 0; silent < pausePolls; {
		if g.giveUp() {
			return true
		}

		err := g.setDeadline(deadline)
		if err == nil {
			err = read()
		}
		polled := errors.Is(err, os.ErrDeadlineExceeded) && g.seeksEnd()
		if err != nil && !polled {
			g.End()
			return true
		}

		// A pipeline does not end within a command, and a stop lets a transaction finish. But it cannot wait for either forever.
		unfinished := g.in.Buffered() > 0 || (g.InTransaction && g.refusal == "")
		if polled && (!unfinished || g.overdue()) {
			silent++
		} else if g.refusal != "" {
			g.unfinishedAt = time.Now()
		}
		if err == nil {
			return true
		}
	}

	// The pipeline has ended.
	g.send()
	g.refusal = ""
	if g.finishAt.Load() != nil {
		g.End()
	}
	return true
}

// giveUp applies the time limits to input that does not pause. It reports whether the search for a pause is over.
func (g *Guard) giveUp() bool {
	g.refuseIfOverdue()
	if g.refusal == "" && g.finishesWithin(lastCallTime) && !g.in.Midway() {
		g.refuse(whileStopped, len(g.out.Bytes))
		g.mayDrop = !g.InTransaction
	}
	if g.in.Buffered() > 0 { // this looks like a long pipeline, whose first commands may have been executed
		g.mayDrop = false
	}

	expired := g.refusal != "" && g.unfinishedAt.Sub(g.refusedAt) >= refuseTimeMax
	switch {
	case g.released.Load(), g.mayDrop && g.ResendsUnanswered && len(g.held) == 0:
		g.End()
		return true
	case g.mayDrop && g.ReportsUnanswered && bytes.Count(g.held, []byte("\n")) > 1: // a longer wait would only fail more callers
		g.End()
		return true
	case !g.overdue():
		if expired {
			g.sendEarly()
			g.refusal = ""
		}
		return expired
	case g.in.Midway(): // a long pipeline is still arriving, and only the server's deadline may close the connection
	case expired:
		if g.mayDrop {
			g.held = nil
		}
		g.End()
		return true
	}
	return false
}

// overdue reports whether a graceful stop has used up its time for executing commands.
func (g *Guard) overdue() bool { return g.finishesWithin(0) }

// finishesWithin reports whether a graceful stop has at most d left for executing commands.
func (g *Guard) finishesWithin(d time.Duration) bool {
	at := g.finishAt.Load()
	return at != nil && time.Until(*at) <= d
}

// setDeadline prepares the next read.
func (g *Guard) setDeadline(deadline time.Time) error {
	g.mu.Lock()
	defer g.mu.Unlock()

	switch {
	case g.released.Load():
		deadline = time.Now()
	case g.seeksEnd():
		deadline = time.Now().Add(pollTime)
	case deadline.Equal(g.deadline): // the usual case, which should cost nothing
		return nil
	}
	g.deadline = deadline
	return g.conn.SetReadDeadline(deadline)
}

// End stops withholding replies, because the connection will execute no further command.
func (g *Guard) End() {
	g.send()
	g.ended = true
}

// Stop begins a graceful stop: Await returns false once the current pipeline has been answered. Commands are executed for at
// most half of the time until the deadline of ctx, so that a busy connection has the rest for its refusal.
func (g *Guard) Stop(ctx context.Context) {
	finish := finishTime
	deadline, bounded := ctx.Deadline()
	if bounded {
		finish = min(finish, time.Until(deadline)/2)
	}

	g.mu.Lock()
	defer g.mu.Unlock()

	if g.finishAt.CompareAndSwap(nil, new(time.Now().Add(finish))) {
		_ = g.conn.SetReadDeadline(time.Now().Add(pollTime)) // for a read in progress, which reports a broken connection
	}
}

// JoinStop includes a new connection in the graceful stop of another. Call it before the connection is served. It returns false
// if other is not stopping, or if it is too late to serve a new client.
func (g *Guard) JoinStop(other *Guard) bool {
	at := other.finishAt.Load()
	if at == nil || other.released.Load() || other.finishesWithin(lastCallTime) {
		return false
	}
	g.finishAt.Store(at)
	return true
}

// Release ends a graceful stop that has run out of time, so that the withheld replies are sent. Call it after Stop.
func (g *Guard) Release() {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.released.Store(true)
	_ = g.conn.SetReadDeadline(time.Now()) // for a read in progress, which reports a broken connection
}
