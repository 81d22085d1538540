package redisapi

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
)

// redisConnections are the commands about the connection itself.
var redisConnections = []redisCommand{
	{name: "ping", arity: -1, summary: "PONG, or the argument", do: (*redisConn).ping},
	{name: "echo", arity: 2, summary: "The argument", do: func(c *redisConn, args [][]byte) { c.out.Bulk(args[1]) }},
	{name: "quit", arity: -1, flags: redisNow | redisGuests, summary: "Close the connection", do: (*redisConn).quit},
	{name: "reset", arity: 1, flags: redisNow | redisGuests, summary: "Make the connection as if it were new", do: (*redisConn).reset},
	{name: "auth", arity: -2, flags: redisGuests | redisAlone, summary: "Say the token, as the password of the user default", do: (*redisConn).authenticate},
	{name: "hello", arity: -1, flags: redisGuests | redisAlone, summary: "Choose the version of the protocol", do: (*redisConn).hello},
	{name: "select", arity: 2, summary: "There is database 0 only", do: (*redisConn).selectDatabase},
	{name: "client", arity: -2, summary: "About connections"},
	{name: "client|id", arity: 2, summary: "The number of this connection", do: func(c *redisConn, _ [][]byte) { c.out.Int(c.id) }},
	{name: "client|getname", arity: 2, summary: "Its name", do: (*redisConn).clientName},
	{name: "client|setname", arity: 3, summary: "Give it a name", do: (*redisConn).setClientName},
	{name: "client|setinfo", arity: 4, summary: "Say which library the client uses", do: (*redisConn).setClientInfo},
	{name: "client|info", arity: 2, summary: "This connection", do: func(c *redisConn, _ [][]byte) { c.out.Text(c.describeClient() + "\n") }},
	{name: "client|no-evict", arity: 3, summary: "Accepted; nothing is evicted", do: (*redisConn).accept},
	{name: "client|no-touch", arity: 3, summary: "Accepted; no times of use are kept", do: (*redisConn).accept},
}

func (c *redisConn) accept(_ [][]byte) { c.out.Status("OK") }

func (c *redisConn) ping(args [][]byte) {
	switch len(args) {
	case 1:
		c.out.Status("PONG")
	case 2:
		c.out.Bulk(args[1])
	default:
		c.out.Error(wrongNumber("ping"))
	}
}

func (c *redisConn) quit(_ [][]byte) {
	c.out.Status("OK")
	c.closing = true
}

func (c *redisConn) reset(_ [][]byte) {
	c.forget()
	c.manual, c.name, c.out.V3 = false, "", false
	c.know(!c.face.service.NeedsToken())
	c.out.Status("RESET")
}

// know notes whether the client may do everything.
func (c *redisConn) know(known bool) {
	c.known, c.in.Guest = known, !known
}

func (c *redisConn) authenticate(args [][]byte) {
	switch {
	case len(args) > 3:
		c.out.Error(errSyntax)
	case len(args) == 2 && !c.face.service.NeedsToken():
		c.out.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case !c.allow("default", args[len(args)-1]) || len(args) == 3 && string(args[1]) != "default":
		c.out.Error(errPassword)
	default:
		c.know(true)
		c.out.Status("OK")
	}
}

const errPassword = "WRONGPASS invalid username-password pair or user is disabled."

// allow reports whether a user has said the token.
func (c *redisConn) allow(user string, password []byte) bool {
	ok := c.face.service.Accepts(password) && user == "default"
	if !ok {
		c.face.service.Logger.Warn("a client of Redis has said a wrong token", "client", c.conn.RemoteAddr())
	}
	return ok
}

func (c *redisConn) hello(args [][]byte) {
	version := int64(2)
	if c.out.V3 {
		version = 3
	}
	if len(args) > 1 {
		var ok bool
		if version, ok = resp.ParseInt(args[1]); !ok {
			c.out.Error("ERR Protocol version is not an integer or out of range")
			return
		}
		if version != 2 && version != 3 {
			c.out.Error("NOPROTO unsupported protocol version")
			return
		}
	}
	known, name := c.known, c.name
	for i := 2; i < len(args); i++ {
		switch option := strings.ToLower(string(args[i])); {
		case option == "auth" && i+2 < len(args):
			if !c.allow(string(args[i+1]), args[i+2]) {
				c.out.Error(errPassword)
				return
			}
			known, i = true, i+2
		case option == "setname" && i+1 < len(args):
			if name = string(args[i+1]); !validName(args[i+1]) {
				c.out.Error(errName)
				return
			}
			i++
		default:
			c.out.Error(fmt.Sprintf("ERR Syntax error in HELLO option '%s'", cString(args[i])))
			return
		}
	}
	if !known {
		c.out.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	c.know(true)
	c.name, c.out.V3 = name, version == 3
	out := &c.out
	out.Map(7)
	out.Text("server")
	out.Text("seaworthy")
	out.Text("version")
	out.Text(redisVersion)
	out.Text("proto")
	out.Int(version)
	out.Text("id")
	out.Int(c.id)
	out.Text("mode")
	out.Text("standalone")
	out.Text("role")
	out.Text(redisLeader)
	out.Text("modules")
	out.Array(0)
}

func (c *redisConn) selectDatabase(args [][]byte) {
	if refused := wrongDatabase(args[1]); refused != "" {
		c.out.Error(refused)
		return
	}
	c.out.Status("OK")
}

// wrongDatabase refuses all databases but the first.
func wrongDatabase(number []byte) string {
	switch n, ok := resp.ParseInt(number); {
	case !ok:
		return errValueNumber
	case n != 0:
		return "ERR DB index is out of range"
	}
	return ""
}

const errName = "ERR Client names cannot contain spaces, newlines or special characters."

func validName(name []byte) bool {
	return len(name) <= 256 && bytes.IndexFunc(name, func(r rune) bool { return r < '!' || r > '~' }) < 0
}

func (c *redisConn) clientName(_ [][]byte) {
	if c.name == "" {
		c.out.Null()
		return
	}
	c.out.Text(c.name)
}

func (c *redisConn) setClientName(args [][]byte) {
	if !validName(args[2]) {
		c.out.Error(errName)
		return
	}
	c.name = string(args[2])
	c.out.Status("OK")
}

func (c *redisConn) setClientInfo(args [][]byte) {
	i := 0
	switch strings.ToLower(string(args[2])) {
	case "lib-name":
	case "lib-ver":
		i = 1
	default:
		c.out.Error(fmt.Sprintf("ERR Unrecognized option '%s'", cString(args[2])))
		return
	}
	if !validName(args[3]) {
		c.out.Error(fmt.Sprintf("ERR %s cannot contain spaces, newlines or special characters.", cString(args[2])))
		return
	}
	c.library[i] = string(args[3])
	c.out.Status("OK")
}

func (c *redisConn) describeClient() string {
	version := 2
	if c.out.V3 {
		version = 3
	}
	return fmt.Sprintf("id=%d addr=%v laddr=%v name=%s db=0 resp=%d lib-name=%s lib-ver=%s",
		c.id, c.conn.RemoteAddr(), c.conn.LocalAddr(), c.name, version, c.library[0], c.library[1])
}
