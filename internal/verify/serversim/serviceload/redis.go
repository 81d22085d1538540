package serviceload

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

type redisConn struct {
	net.Conn
	in *bufio.Reader
}

func (u *user) closeRedis() {
	if u.redis != nil {
		_ = u.redis.Close()
	}
	u.redis = nil
}

// lost stands for a reply that has not arrived. Others are kept as text: with their type byte, and with the elements of an
// array separated by spaces.
const lost = "(no reply)"

// exchange sends bytes, and returns one reply. It closes the connection if that is lost.
func (u *user) exchange(command string) string {
	_ = u.redis.SetDeadline(time.Now().Add(u.timeout()))
	reply := lost
	if _, err := io.WriteString(u.redis, command); err == nil {
		reply = u.redis.read()
	}
	// The token of a connection may be withdrawn. The command has no effect then, which a lost reply allows for.
	if strings.Contains(reply, lost) || strings.HasPrefix(reply, "-NOAUTH") || strings.Contains(reply, "unauthenticated") {
		u.closeRedis()
		return lost
	}
	return reply
}

func (c *redisConn) read() string {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return lost
	}
	line = strings.TrimSpace(line)
	switch n, _ := strconv.Atoi(line[1:]); line[0] {
	case '$':
		text := make([]byte, n+2)
		if n < 0 {
			return "$"
		} else if _, err := io.ReadFull(c.in, text); err != nil {
			return lost
		}
		return "$" + string(text[:n])
	case '*':
		for range n {
			line += " " + c.read()
		}
	}
	return line
}

func (u *user) redisCall(words ...string) string {
	command := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		command += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	return u.exchange(command)
}

// anyError is the code that a wrong request wants from Redis, whose errors have none.
const anyError = "any"

// redisResult interprets the reply to a command that returns a receipt.
func (u *user) redisResult(reply string) answer {
	message, isRefusal := strings.CutPrefix(reply, "-ERR ")
	switch {
	case isRefusal && strings.HasPrefix(message, "at "):
		return rejection(message)
	case isRefusal:
		return answer{outcome: refused, text: reply}
	case reply[0] == '$':
		a := answer{outcome: acknowledged, text: reply, receipt: new(Receipt)}
		if u.decode([]byte(reply[1:]), a.receipt) == nil && !strings.HasSuffix(reply, "\n") {
			return a
		}
	case reply == lost || strings.HasPrefix(reply, "-UNKNOWN "):
		return answer{text: reply}
	}
	u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has received %.200q instead of a receipt or an error", u.name, reply))
	return answer{text: reply}
}

// redisRequest makes a request through the Redis protocol.
func (u *user) redisRequest() {
	if u.redis == nil || u.random.IntN(30) == 0 {
		u.closeRedis()
		ctx, cancel := u.withTimeout()
		defer cancel()
		slot := u.slot()
		conn, err := u.history.cluster.DialRedis(ctx, slot)
		if err != nil {
			return
		}
		u.redis, u.name = &redisConn{conn, bufio.NewReader(conn)}, "a Redis client of "+serversim.RedisAddress(slot)
	}
	call := func(r *request, words ...string) {
		u.finish(r, u.redisResult(u.redisCall(append(words, string(u.encode(r.order)))...)))
	}
	switch u.random.IntN(10) {
	case 0, 1:
		call(u.newVariedWrite(), "CALL", "append")
	case 2, 3:
		call(u.newVariedWrite(), "append")
	case 4:
		u.finish(u.newRead(), u.redisResult(u.redisCall("call", "read")))
	case 5:
		call(u.newRead(), "LEASE")
	case 6:
		switch w := u.newWrite(); u.random.IntN(4) {
		case 0:
			call(w.expect(anyError), "CALL", "secret")
		case 1:
			call(w.expect(anyError), "SECRET")
		case 2:
			w.order.Quirk, w.want = invalidResult, anyError
			call(w, pick(u.random, []string{"CALL", "append"}, []string{"append"})...)
		default:
			call(w, "STAMP")
		}
	default:
		u.redisFixedReply()
	}
}

// redisFixedReply sends a command whose reply does not depend on the state. Some of them end the connection.
func (u *user) redisFixedReply() {
	type fixed struct {
		command, want string
		closes        bool
	}
	i := u.random.IntN(len(shapes))
	f := fixed{command: fmt.Sprint("SHAPE ", i), want: shapes[i].want}
	if u.random.IntN(2) == 0 {
		f = pick(u.random, fixed{"PING", "+PONG", false}, fixed{"HELLO 3", "-ERR unknown command", false},
			fixed{"AUTH", "-ERR wrong number", false}, fixed{"GET key", "-ERR unknown command", false},
			fixed{"CALL", "-ERR want CALL", false}, fixed{"CALL ../append", "-ERR want CALL", false},
			fixed{"SHAPE round", "-ERR want a number", false}, fixed{"SHAPE -1", lost, true}, fixed{"QUIT", "+OK", true},
			fixed{"POST / HTTP/1.1", lost, true}, fixed{"*1\r\n$-5", "-ERR Protocol error", true})
	}
	reply := u.exchange(f.command + "\r\n")
	if reply != lost && reply != f.want && (f.want[0] != '-' || !strings.HasPrefix(reply, f.want)) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has sent %q, and received %q instead of %q", u.name, f.command, reply, f.want))
	}
	if f.closes && reply != lost && u.redisCall("PING") != lost {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has sent %q, and its connection is still open", u.name, f.command))
	}
}
