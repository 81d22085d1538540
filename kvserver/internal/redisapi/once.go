package redisapi

import (
	"fmt"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
)

// sessionCommands make retries safe. Within a session, the command with a given serial takes effect once, and every
// retry gets the original reply, on any replica.
var sessionCommands = []command{
	{name: "session", arity: -2, summary: "Manage sessions for ONCE"},
	{name: "session|new", arity: 2, flags: flagNoMulti,
		summary: "Open a session, and return its ID; it expires after an idle hour", do: (*clientConn).openSession},
	{name: "session|close", arity: 3, flags: flagNoMulti, summary: "Close a session", do: (*clientConn).endSession},
	{name: "once", arity: -4, flags: flagNoMulti | flagKeyspace,
		summary: "ONCE session serial command ...: execute the command once, however often it is sent; serials must increase",
		do:      (*clientConn).once},
}

// executeOrReply runs a command of the store. After an error it sends the error reply, and returns nil.
func (c *clientConn) executeOrReply(p *kv.Command) *kv.Reply {
	ctx, cancel := c.context()
	defer cancel()
	r, err := c.execute(ctx, p)
	if err != nil {
		c.out.Error(errorReply(err))
		return nil
	}
	return r
}

func (c *clientConn) openSession(_ [][]byte) {
	if r := c.executeOrReply(&kv.Command{Op: kv.OpRegister}); r != nil {
		c.out.Int(int64(r.Session))
	}
}

func (c *clientConn) endSession(args [][]byte) {
	session, err := strconv.ParseUint(string(args[2]), 10, 64)
	if err != nil || session == 0 {
		c.out.Error(errValueNumber)
		return
	}
	if r := c.executeOrReply(&kv.Command{Op: kv.OpCloseSession, Session: session}); r == nil {
		return
	} else if e := store.ReplyError(r); e != nil {
		c.out.Error(errorReply(e))
		return
	}
	c.out.Status("OK")
}

func (c *clientConn) once(args [][]byte) {
	session, err1 := strconv.ParseUint(string(args[1]), 10, 64)
	serial, err2 := strconv.ParseUint(string(args[2]), 10, 64)
	if err1 != nil || err2 != nil || session == 0 || serial == 0 {
		c.out.Error("ERR want ONCE session serial command ..., with numbers from 1 on; SESSION NEW opens a session")
		return
	}
	call := c.server.find(args[3:])
	if call.refused == "" && (call.plan == nil || call.flags&flagExpire != 0) {
		call.refused = fmt.Sprintf("ERR %s cannot be used with ONCE", call.name)
	}
	var m merged
	m.Op = kv.OpTxn
	m.add(&call)
	if call.refused != "" {
		c.out.Error(call.refused)
		return
	}
	// The arguments identify the request: the plan of a command with an absolute time differs from one copy to the
	// next.
	m.Session, m.Serial = session, serial
	m.Fingerprint = store.Fingerprint(append([][]byte{[]byte(call.name)}, call.args[1:]...)...)
	if r := c.executeOrReply(&m.Command); r != nil {
		call.reply(&c.out, r)
	}
}
