package redisapi

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/resp"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/service"
)

// redisCommand is one command of Redis. Exactly one of plan, change and do carries it out.
type redisCommand struct {
	name string
	// arity is how many words it has, with its own; if negative, there may be more.
	arity int
	flags redisFlags
	// keys are the positions of the first and the last key, counted from the end if negative, and how far they are apart.
	keys    [3]int
	summary string
	parts   map[string]*redisCommand // such as CLIENT SETNAME
	counts  *redisCounts

	// plan adds to a transaction of the store what the command reads, requires and writes, or returns an error for the client. answer
	// turns what comes of it into a reply: Items are what plan has read, from before the writes, and the status is StatusOK or, with a
	// condition, StatusConflict.
	plan   func(p *kv.Command, args [][]byte) string
	answer func(out *resp.Reply, args [][]byte, r *kv.Reply)
	// change works on a draft. It may be called again, with another one. An error says that there can be no reply.
	change func(d *service.Draft, args [][]byte, out *resp.Reply) error
	// do is for everything else.
	do func(c *redisConn, args [][]byte)
}

// The usual positions of keys.
var (
	oneKey   = [3]int{1, 1, 1}
	twoKeys  = [3]int{1, 2, 1}
	allKeys  = [3]int{1, -1, 1}
	keyPairs = [3]int{1, -1, 2} // each with its value
)

type redisFlags uint8

const (
	redisWrites redisFlags = 1 << iota // it may change keys
	redisReads                         // it changes none
	redisGuests                        // it is for those who have not said the token, too
	redisAlone                         // it cannot be queued
	redisAll                           // it is about all keys, of which an open transaction knows nothing
	redisNow                           // it is never queued
)

// redisTable has all commands, with counts of their own.
func redisTable() map[string]*redisCommand {
	all := map[string]*redisCommand{}
	for _, list := range [][]redisCommand{redisStrings, redisKeys, redisExpiry, redisWhole, redisTransactions, redisOnce,
		redisConnections, redisServer, redisCluster} {
		for _, one := range list {
			c := &one
			c.counts = &redisCounts{}
			name, part, isPart := strings.Cut(c.name, "|")
			if !isPart {
				all[name] = c
				continue
			}
			if all[name].parts == nil {
				all[name].parts = map[string]*redisCommand{}
			}
			all[name].parts[part] = c
		}
	}
	for name, c := range all {
		if c.parts != nil {
			c.parts["help"] = &redisCommand{name: name + "|help", arity: 2, summary: "This list", counts: &redisCounts{}, do: func(conn *redisConn, _ [][]byte) { help(conn, c) }}
		}
	}
	return all
}

// help lists the parts of a command.
func help(c *redisConn, of *redisCommand) {
	parts := slices.Sorted(maps.Keys(of.parts))
	c.out.Array(len(parts))
	for _, p := range parts {
		c.out.Status(strings.ToUpper(of.name+" "+p) + ": " + of.parts[p].summary)
	}
}

// redisCall is a command that a client has sent.
type redisCall struct {
	*redisCommand
	args    [][]byte
	refused string // why it is not carried out
	alone   bool   // together with others, it has failed
	outcome redisOutcome
}

// lower writes a name in small letters, if it is short enough for one.
func lower(name []byte, to *[24]byte) []byte {
	if len(name) > len(to) {
		return nil
	}
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		to[i] = c
	}
	return to[:len(name)]
}

// find returns the command that somebody calls, or why there is none.
func (r *Server) find(args [][]byte) (call redisCall) {
	var short [24]byte
	call.args = args
	if call.redisCommand = r.commands[string(lower(args[0], &short))]; call.redisCommand == nil {
		call.refused = unknownCommand(args)
		return call
	}
	if call.parts != nil && len(args) > 1 {
		part := call.parts[string(lower(args[1], &short))]
		if part == nil {
			call.refused = fmt.Sprintf("ERR unknown subcommand '%.128s'. Try %s HELP.", cString(args[1]), strings.ToUpper(call.name))
			return call
		}
		call.redisCommand = part
	}
	if n := call.arity; n > 0 && len(args) != n || len(args) < -n {
		call.refused = wrongNumber(call.name)
	}
	return call
}

func wrongNumber(name string) string {
	return "ERR wrong number of arguments for '" + name + "' command"
}

func unknownCommand(args [][]byte) string {
	var with strings.Builder
	for _, a := range args[1:] {
		if with.Len() >= 128 {
			break
		}
		a = cString(a)
		fmt.Fprintf(&with, "'%s' ", a[:min(len(a), 128-with.Len())])
	}
	name := cString(args[0])
	return fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s", name[:min(len(name), 128)], &with)
}

// cString returns what C takes for the string.
func cString(b []byte) []byte {
	before, _, _ := bytes.Cut(b, []byte{0})
	return before
}

// take looks at a command that has arrived.
func (c *redisConn) take(args [][]byte) {
	c.arrived = true
	call := c.face.find(args)
	if call.redisCommand == nil && isHTTP(args[0]) {
		c.face.service.Logger.Warn("a browser has talked to the port for Redis, perhaps for a page that is up to no good", "client", c.conn.RemoteAddr())
		c.now, c.closing = true, true
		return
	}
	switch {
	case !c.known && (call.redisCommand == nil || call.flags&redisGuests == 0):
		call.refused = "NOAUTH Authentication required."
	case call.refused == "" && (c.queue != nil && call.flags&(redisAlone|redisAll) != 0 || c.draft != nil && call.flags&redisAll != 0):
		call.refused = errInTransaction
	}
	if c.queue != nil && (call.refused != "" || call.flags&redisNow == 0) {
		begin := len(c.out.Bytes)
		c.enqueue(&call)
		c.face.metrics.note(&call, outcomeOf(c.out.Bytes[begin:]))
		return
	}
	if call.refused != "" || call.plan != nil && c.draft == nil {
		c.calls = append(c.calls, call)
		c.now = len(c.calls) == redisCallsMax
		return
	}
	c.held, c.now = &call, true
}

// isHTTP reports whether a command is the beginning or a header of a request over HTTP. What follows it was chosen by a page that a
// browser shows, and must not be carried out.
func isHTTP(name []byte) bool {
	return bytes.EqualFold(name, []byte("post")) || bytes.EqualFold(name, []byte("host:"))
}

// run carries out a command by itself.
func (c *redisConn) run(call *redisCall) {
	begin, began := len(c.out.Bytes), time.Now()
	defer func() {
		c.face.metrics.note(call, outcomeOf(c.out.Bytes[begin:]))
		c.face.metrics.took(call.kind(), time.Since(began), 1)
	}()
	switch {
	case call.refused != "":
		c.out.Error(call.refused)
	case call.do != nil:
		call.do(c, call.args)
	case c.draft != nil:
		c.runInDraft(call)
	default:
		c.transact([]redisCall{*call}, watchSet{}, false)
	}
}

// keysOf returns the arguments that are keys.
func (call *redisCall) keysOf() (keys [][]byte) {
	if call.redisCommand == nil || call.keys[0] == 0 || call.refused != "" {
		return nil
	}
	last := call.keys[1]
	if last < 0 {
		last += len(call.args)
	}
	for i := call.keys[0]; i <= last && i < len(call.args); i += call.keys[2] {
		keys = append(keys, call.args[i])
	}
	return keys
}

// listCommands is COMMAND: what clients want to know of the commands.
func (c *redisConn) listCommands(args [][]byte) {
	all := slices.Sorted(maps.Keys(c.face.commands))
	c.out.Array(len(all))
	for _, name := range all {
		c.describeOne(c.face.commands[name])
	}
}

func (c *redisConn) describeOne(d *redisCommand) {
	out := &c.out
	if d == nil {
		out.NullArray()
		return
	}
	out.Array(10)
	out.Text(d.name)
	out.Int(int64(d.arity))
	var flags []string
	for _, f := range []struct {
		flag redisFlags
		name string
	}{{redisWrites, "write"}, {redisReads, "readonly"}, {redisGuests, "no_auth"}, {redisAlone | redisAll, "no_multi"}} {
		if d.flags&f.flag != 0 {
			flags = append(flags, f.name)
		}
	}
	out.Array(len(flags))
	for _, f := range flags {
		out.Status(f)
	}
	for _, k := range d.keys {
		out.Int(int64(k))
	}
	out.Array(0) // categories of access
	out.Array(0) // tips
	out.Array(0) // more about keys
	parts := slices.Sorted(maps.Keys(d.parts))
	out.Array(len(parts))
	for _, p := range parts {
		c.describeOne(d.parts[p])
	}
}

// describeCommands is COMMAND INFO.
func (c *redisConn) describeCommands(args [][]byte) {
	if len(args) == 2 {
		c.listCommands(args)
		return
	}
	c.out.Array(len(args) - 2)
	for _, name := range args[2:] {
		c.describeOne(c.face.commands[strings.ToLower(string(name))])
	}
}

// documentCommands is COMMAND DOCS, from which redis-cli has its hints.
func (c *redisConn) documentCommands(args [][]byte) {
	all := slices.Sorted(maps.Keys(c.face.commands))
	if len(args) > 2 {
		all = nil
		for _, name := range args[2:] {
			if d := c.face.commands[strings.ToLower(string(name))]; d != nil {
				all = append(all, d.name)
			}
		}
	}
	c.out.Map(len(all))
	for _, name := range all {
		c.documentOne(c.face.commands[name])
	}
}

func (c *redisConn) documentOne(d *redisCommand) {
	c.out.Text(d.name)
	fields := 2
	if d.parts != nil {
		fields++
	}
	c.out.Map(fields)
	c.out.Text("summary")
	c.out.Text(d.summary)
	c.out.Text("group")
	c.out.Text("generic")
	if d.parts != nil {
		c.out.Text("subcommands")
		c.out.Map(len(d.parts))
		for _, p := range slices.Sorted(maps.Keys(d.parts)) {
			c.documentOne(d.parts[p])
		}
	}
}

func (c *redisConn) countCommands(_ [][]byte) { c.out.Int(int64(len(c.face.commands))) }
