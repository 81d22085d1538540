package redisapi

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

const (
	// redisTime is how long a command may wait for a leader, or for its outcome. It is less than the two or three seconds after which
	// some clients close the connection and send the command again, although the first one may still take effect.
	redisTime = 1500 * time.Millisecond
	// redisArgsMax and redisCommandMax bound a command: how many arguments it may have, and how many bytes.
	redisArgsMax    = 16 << 10
	redisCommandMax = kv.CommandBytesMax + 64<<10
	// redisReplyMin is how many bytes of replies are sent although further commands are there.
	redisReplyMin = 64 << 10
	// redisKept is how much memory a connection keeps, for commands and for replies.
	redisKept = 16 << 10
	// redisArrival is how long a command may take to arrive, once it has begun; a reply to be read; and a client to say the token.
	redisArrival = time.Minute
	// redisParting is how long a client that gets no more replies may go on sending.
	redisParting = time.Second
	// redisStall is how long a reply may wait for the client, until the next commands are looked at meanwhile, and redisUnreadMax how
	// many bytes of replies wait then.
	redisStall     = 20 * time.Millisecond
	redisUnreadMax = 8 << 20
)

// redisConn is the connection of a client. One goroutine has it at a time.
type redisConn struct {
	face *Server
	conn net.Conn
	in   *resp.Reader
	out  resp.Reply
	owed service.Share // for out
	id   int64

	known   bool // who it is
	name    string
	library [2]string // its name and version
	late    bool      // there is a time by which the command under way has to be there
	arrived bool      // a command has, since that was set
	taken   int       // from the room of all, for a long command
	closing bool      // after the replies

	// calls are commands that have arrived and can be carried out together. held is one that has to wait until they are.
	calls []redisCall
	held  *redisCall
	now   bool // they are to be carried out before anything else
	// merged is memory for runSome.
	merged merged

	queue   *redisQueue    // of MULTI
	watched watchSet       // of WATCH
	draft   *service.Draft // of BEGIN
	manual  bool           // AUTOCOMMIT OFF

	// unread are replies that wait while the client reads earlier ones.
	unread struct {
		sync.Mutex
		room    sync.Cond
		writing bool
		apart   bool // by a goroutine of its own, which sends bytes too
		bytes   []byte
		err     error
	}
	stalled *time.Timer
}

func newRedisConn(r *Server, conn net.Conn) *redisConn {
	c := &redisConn{face: r, conn: conn, in: resp.NewReader(conn, redisArgsMax, redisCommandMax), id: r.ids.Add(1), owed: r.service.NewShare()}
	c.know(!r.service.NeedsToken())
	c.unread.room.L = &c.unread
	c.stalled = time.AfterFunc(time.Hour, c.goOn)
	c.stalled.Stop()
	return c
}

// serve answers commands until the client goes, or until another goroutine has taken the connection over.
func (c *redisConn) serve() {
	defer func() {
		// A bug in one command must not end the replica. The client sees a closed connection: an unknown outcome.
		if p := recover(); p != nil {
			c.face.service.Logger.Error("a Redis command has panicked; closing its connection", "panic", fmt.Sprint(p),
				"client", c.conn.RemoteAddr(), "stack", string(debug.Stack()))
			c.end()
		}
	}()
	for {
		if len(c.out.Bytes) >= redisReplyMin {
			if gone, ok := c.flush(); gone {
				return
			} else if !ok {
				break
			}
		}
		if c.now && len(c.calls) > 0 {
			c.runSome()
			continue
		}
		if c.now = false; c.held != nil {
			held := c.held
			c.held = nil
			c.run(held)
			continue
		}
		if !c.closing {
			args, err := c.in.Next()
			if err != nil {
				c.held, c.now, c.closing = &redisCall{refused: "ERR " + err.Error()}, true, true
				continue
			}
			if args != nil {
				c.take(args)
				continue
			}
			if len(c.calls) > 0 {
				c.now = true
				continue
			}
		}
		if gone, ok := c.flush(); gone {
			return
		} else if !ok || c.closing || !c.fill() {
			break
		}
	}
	c.end()
}

// end closes the connection, and forgets what the client had open.
func (c *redisConn) end() {
	c.forget()
	c.owed.Release()
	c.face.room.Take(-c.taken)
	u := &c.unread
	u.Lock()
	for u.writing && u.err == nil { // the last replies
		u.room.Wait()
	}
	u.Unlock()
	if half, ok := c.conn.(interface{ CloseWrite() error }); ok && c.closing && half.CloseWrite() == nil {
		// What the client is still sending would have its machine throw the last reply away.
		_ = c.conn.SetReadDeadline(time.Now().Add(redisParting))
		_, _ = io.Copy(io.Discard, c.conn)
	}
	_ = c.conn.Close()
	c.face.drop(c)
	c.face.running.Done()
}

// forget gives up the transaction of the client, if there is one.
func (c *redisConn) forget() {
	if c.queue != nil {
		c.face.room.Take(-c.queue.bytes)
	}
	if c.draft != nil {
		c.draft.Forget()
	}
	c.queue, c.draft, c.watched = nil, nil, watchSet{}
}

// fill waits until more has arrived.
func (c *redisConn) fill() bool {
	if begun := c.in.Buffered() > 0 || !c.known; begun != c.late || begun && c.known && c.arrived {
		var end time.Time
		if c.late, c.arrived = begun, false; begun {
			end = time.Now().Add(redisArrival)
		}
		_ = c.conn.SetReadDeadline(end)
	}
	if c.face.ending.Load() { // if it is set later, that wakes this connection, too
		return false
	}
	if cap(c.calls) > redisCallsMax/2 { // most clients send fewer at a time
		c.calls, c.merged = nil, merged{}
	}
	if c.in.Fill() != nil {
		return false
	}
	if more := c.in.Size() - redisKept - c.taken; more > 0 || c.taken > 0 {
		more = max(more, -c.taken)
		if !c.face.room.Take(more) {
			c.out.Error("BUSY the clients have sent too much at once")
			c.closing = true
			return true
		}
		c.taken += more
	}
	return true
}

// flush sends the replies. If the client does not read them for a while, another goroutine goes on with the connection, so that a
// client may send many commands before it reads anything; then gone is true, and the caller must let go of the connection.
func (c *redisConn) flush() (gone, ok bool) {
	answer := c.owed.Detach()
	defer answer.Release()
	out := c.out.Bytes
	if len(out) == 0 {
		return false, true
	}
	u := &c.unread
	u.Lock()
	for u.writing && u.err == nil && len(u.bytes) > redisUnreadMax {
		u.room.Wait()
	}
	if u.err != nil || u.writing && !c.face.room.Take(len(out)) {
		u.Unlock()
		return false, false
	}
	if u.writing {
		u.bytes = append(u.bytes, out...)
		u.Unlock()
		c.emptied()
		return false, true
	}
	u.writing = true
	u.Unlock()
	c.stalled.Reset(redisStall)
	_, err := c.conn.Write(out)
	answer.Release()
	c.stalled.Stop()
	u.Lock()
	defer u.Unlock()
	if !u.apart {
		u.writing = false
		c.emptied()
		return false, err == nil
	}
	for err == nil && len(u.bytes) > 0 {
		next := u.bytes
		u.bytes = nil
		u.room.Broadcast()
		u.Unlock()
		_ = c.conn.SetWriteDeadline(time.Now().Add(redisArrival))
		_, err = c.conn.Write(next)
		c.face.room.Take(-len(next))
		u.Lock()
	}
	c.face.room.Take(-len(u.bytes))
	if u.bytes, u.err = nil, err; err != nil {
		_ = c.conn.Close()
	} else {
		_ = c.conn.SetWriteDeadline(time.Time{})
	}
	u.writing, u.apart = false, false
	u.room.Broadcast()
	return true, false
}

// emptied makes room for the next replies.
func (c *redisConn) emptied() {
	if c.out.Bytes = c.out.Bytes[:0]; cap(c.out.Bytes) > redisKept {
		c.out.Bytes = nil
	}
}

// goOn takes the connection over from a goroutine that has been writing for a while.
func (c *redisConn) goOn() {
	u := &c.unread
	u.Lock()
	if !u.writing || u.apart {
		u.Unlock()
		return // it has just come to its end
	}
	u.apart = true
	_ = c.conn.SetWriteDeadline(time.Now().Add(redisArrival))
	u.Unlock()
	c.out.Bytes = nil // the other one has them
	c.serve()
}

func (c *redisConn) context() (context.Context, context.CancelFunc) {
	return context.WithTimeout(c.face.context, redisTime)
}
