package short

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// redis uses the Redis protocol.
type redis struct{ store }

// The scripts have no spaces, at which a pipeline splits its commands. They read undeclared keys one at a time.
const (
	writeScript = "redis.call('set','" + key + "',(redis.call('get','" + key + "')or'')..ARGV[1]);" +
		"redis.call('set','" + lastKey + "',ARGV[1]);return(redis.call('strlen','" + key + "'))"
	readScript = "return{redis.call('get','" + key + "'),redis.call('get','" + lastKey + "')}"
)

// connect returns a connection to any node. If that cannot be reached, all replies are lost.
func (r *run) connect() *respclient.Conn { return r.connectTo(r.anyNode()) }

func (r *run) connectTo(n *node) *respclient.Conn {
	ctx, cancel := context.WithTimeout(r.Context(), election)
	defer cancel()
	conn := &respclient.Conn{
		Dial:    func() (net.Conn, error) { return dialer(r.host)(ctx, "tcp", n.ip+redisPort) },
		Timeout: func() time.Duration { return 2 * patience },
	}
	_ = conn.Connect()
	return conn
}

// command sends one command on a new connection.
func (r *run) command(format string, args ...any) string {
	conn := r.connect()
	defer conn.Close()
	return conn.Pipeline(fmt.Sprintf(format, args...))[0]
}

// A part of a pipeline is a call, with its commands. The reply to the last one is its answer.
type part struct {
	*call
	commands []string
}

func (r redis) write() {
	conn := r.connect()
	defer conn.Close()
	if !conn.Connected() {
		return
	}

	switch rand.IntN(10) {
	case 0, 1:
		r.watchAndExec(conn)
	case 2:
		r.interact(conn)
	case 3:
		if session, ok := strings.CutPrefix(conn.Pipeline("SESSION NEW")[0], ":"); ok {
			r.inSession(func(c *call, serial int) (caller.Outcome, string) {
				return caller.OfRedis(r.command("ONCE %s %d APPEND %s %s", session, serial, key, c.word))
			})
		}
	case 4:
		if guard := r.pipeline(conn, r.readPart()); guard.acknowledged() && guard.value != "" {
			c := r.beginWrite("SET IFEQ")
			c.guard = guard
			r.pipeline(conn, part{c, []string{fmt.Sprintf("SET %s %s IFEQ %s", key, guard.value+c.word, guard.value)}})
		}
	default:
		parts := []part{r.writePart()}
		for range rand.IntN(4) {
			parts = slices.Insert(parts, rand.IntN(len(parts)+1), pick(r.writePart, r.readPart)())
		}
		r.pipeline(conn, parts...)
	}
}

func (r redis) read() *call {
	conn := r.connect()
	defer conn.Close()
	return r.pipeline(conn, r.readPart())
}

func (r redis) writePart() part {
	switch rand.IntN(5) {
	case 0:
		return multi(r.beginTransaction("EXEC", nil))
	case 1:
		c := r.beginTransaction("EVAL", nil)
		return part{c, []string{"EVAL " + writeScript + pick(" 0 ", " 1 "+key+" ") + c.word}}
	}
	c := r.beginWrite("APPEND")
	return part{c, []string{"APPEND " + key + " " + c.word}}
}

func multi(c *call) part {
	return part{c, []string{"MULTI", "SET " + lastKey + " " + c.word, "APPEND " + key + " " + c.word, "EXEC"}}
}

func (r redis) readPart() part {
	commands := pick(
		[]string{"GET " + key},
		[]string{"MGET " + key + " " + lastKey},
		[]string{"MULTI", "GET " + key, "GET " + lastKey, "EXEC"},
		[]string{"EVAL " + readScript + " 0"},
	)
	return part{r.begin(strings.Fields(commands[0])[0]), commands}
}

// pipeline sends all parts at once, ends their calls, and returns the last.
func (r redis) pipeline(conn *respclient.Conn, parts ...part) (last *call) {
	var commands []string
	for _, p := range parts {
		commands = append(commands, p.commands...)
	}
	replies := conn.Pipeline(commands...)
	resent := strings.HasPrefix(replies[0], "-CLUSTERDOWN")

	for _, p := range parts {
		outcome, reply := caller.OfRedis(replies[len(p.commands)-1])
		replies = replies[len(p.commands):]
		switch fields := strings.Fields(reply); {
		case resent:
			outcome, reply = caller.Refused, "libraries resend a pipeline that begins with CLUSTERDOWN; "+reply
		case p.word != "":
			p.length, _ = strconv.ParseUint(strings.TrimPrefix(fields[len(fields)-1], ":"), 10, 64) // zero if it has none
		case fields[0] == "*2":
			p.value = fields[1][1:]
			p.last = new(fields[2][1:])
		case reply[0] == '$':
			p.value = reply[1:]
			outcome = caller.Acknowledged // also for a missing key
		}
		p.after = last
		last = r.end(p.call, outcome, reply)
	}
	return last
}

func (r redis) watchAndExec(conn *respclient.Conn) {
	// A client that ignores a refused WATCH is protected too, because EXEC then aborts.
	conn.Pipeline("WATCH " + key)
	guard := r.pipeline(conn, part{r.begin("GET after WATCH"), []string{"GET " + key}})
	if !guard.acknowledged() {
		return
	}

	p := multi(r.beginTransaction("EXEC after WATCH", guard))
	if oneIn(2) { // the transaction then needs no read of its own
		p.commands[2] = "SET " + key + " " + guard.value + p.word
	}
	r.pipeline(conn, p)
}

// interact writes in an interactive transaction.
func (r redis) interact(conn *respclient.Conn) {
	ok := func(command string) bool { return conn.Pipeline(command)[0] == "+OK" }
	if !ok("BEGIN") {
		return
	}
	guard := r.pipeline(conn, part{r.begin("GET after BEGIN"), []string{"GET " + key}})
	c := r.beginTransaction("COMMIT", guard)
	if guard.acknowledged() && ok("SET "+key+" "+guard.value+c.word) && ok("SET "+lastKey+" "+c.word) {
		r.pipeline(conn, part{c, []string{"COMMIT"}})
	}
}

func (r redis) putFor(key string, ttl time.Duration) caller.Outcome {
	expiry := pick(fmt.Sprint("PX ", ttl.Milliseconds()), fmt.Sprint("PXAT ", time.Now().Add(ttl).UnixMilli()+1))
	outcome, _ := caller.OfRedis(r.command("SET %s v %s", key, expiry))
	return outcome
}

func (r redis) exists(key string) (bool, error) {
	reply := r.command("%s %s", pick("GET", "EXISTS"), key)
	exists := reply == "$v" || reply == ":1"
	return exists, unless(exists || reply == respclient.Nil || reply == ":0", reply)
}
