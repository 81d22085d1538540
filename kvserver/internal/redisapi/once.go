package redisapi

import (
	"fmt"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// redisOnce is for clients that send a command again when they get no answer: in a session, a command with a serial takes effect
// once, and each repetition gets the first answer, on any replica.
var redisOnce = []redisCommand{
	{name: "session", arity: -2, summary: "Sessions, for ONCE"},
	{name: "session|new", arity: 2, flags: redisAlone, summary: "Open a session, and return its number; it ends after an hour without a command", do: (*redisConn).openSession},
	{name: "session|close", arity: 3, flags: redisAlone, summary: "Close a session", do: (*redisConn).endSession},
	{name: "once", arity: -4, flags: redisAlone | redisAll, summary: "ONCE session serial command ...: carry it out once, however often it is sent; serials grow", do: (*redisConn).once},
}

// own runs a command of the store, and returns nil if the client has an answer already.
func (c *redisConn) own(p *kv.Command) *kv.Reply {
	ctx, cancel := c.context()
	defer cancel()
	r, err := c.carryOut(ctx, p)
	if err != nil {
		c.out.Error(redisError(err))
		return nil
	}
	return r
}

func (c *redisConn) openSession(_ [][]byte) {
	if r := c.own(&kv.Command{Op: kv.OpRegister}); r != nil {
		c.out.Int(int64(r.Session))
	}
}

func (c *redisConn) endSession(args [][]byte) {
	session, err := strconv.ParseUint(string(args[2]), 10, 64)
	if err != nil || session == 0 {
		c.out.Error(errValueNumber)
		return
	}
	if r := c.own(&kv.Command{Op: kv.OpCloseSession, Session: session}); r == nil {
		return
	} else if e := service.ReplyError(r); e != nil {
		c.out.Error(redisError(e))
		return
	}
	c.out.Status("OK")
}

func (c *redisConn) once(args [][]byte) {
	session, err1 := strconv.ParseUint(string(args[1]), 10, 64)
	serial, err2 := strconv.ParseUint(string(args[2]), 10, 64)
	if err1 != nil || err2 != nil || session == 0 || serial == 0 {
		c.out.Error("ERR want ONCE session serial command ..., with numbers from 1 on; SESSION NEW opens a session")
		return
	}
	call := c.face.find(args[3:])
	if call.refused == "" && call.plan == nil {
		call.refused = fmt.Sprintf("ERR %s cannot be carried out with ONCE", call.name)
	}
	var m merged
	m.Op = kv.OpTxn
	if m.add(&call); call.refused != "" {
		c.out.Error(call.refused)
		return
	}
	// The arguments identify the request: the plan of a command with an absolute time differs from one copy to the next.
	m.Session, m.Serial = session, serial
	m.Fingerprint = service.Fingerprint(append([][]byte{[]byte(call.name)}, call.args[1:]...)...)
	if r := c.own(&m.Command); r != nil {
		call.reply(&c.out, r)
	}
}
