package serviceload

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
)

const lost = respclient.Lost

// exchange sends bytes, and returns one reply. It closes the connection if that is lost or refused.
func (u *user) exchange(request []byte) string {
	reply := u.Redis.Exchange(request, 1)[0]
	if refusesConnection(reply) {
		u.Redis.Close()
	}
	return reply
}

// refusesConnection reports whether a reply would refuse any command: the token of its connection has been withdrawn, or
// its replica is at the end of a graceful stop.
func refusesConnection(reply string) bool {
	overGuestLimit := reply == "-ERR "+resp.ErrGuestArgs.Error() || reply == "-ERR "+resp.ErrGuestBulk.Error()
	return strings.HasPrefix(reply, "-NOAUTH") || overGuestLimit ||
		strings.HasSuffix(reply, "this replica is stopping, and nothing was done")
}

func (u *user) redisCall(words ...string) string { return u.exchange(respclient.Append(nil, words...)) }

// anyError is the code that a wrong request wants from Redis, whose errors have none.
const anyError = "any"

// redisResult interprets the reply to a command that returns a receipt.
func (u *user) redisResult(reply string) answer {
	message, isRefusal := strings.CutPrefix(reply, "-ERR ")
	switch {
	case isRefusal && strings.HasPrefix(message, "at "):
		return rejection(message)
	case isRefusal || refusesConnection(reply):
		return answer{outcome: refused, text: reply}
	case reply[0] == '$':
		a := answer{outcome: acknowledged, text: reply, receipt: new(Receipt)}
		if u.decode([]byte(reply[1:]), a.receipt) == nil && !strings.HasSuffix(reply, "\n") {
			return a
		}
	case reply == lost || strings.HasPrefix(reply, "-UNKNOWN "):
		return answer{text: reply}
	}
	u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has received %.200q instead of a receipt or an error", u.Name, reply))
	return answer{text: reply}
}

// redisRequest makes a request through the Redis protocol.
func (u *user) redisRequest() {
	if (!u.Redis.Connected() || u.Random.IntN(30) == 0) && u.Redis.Connect() != nil {
		return
	}
	call := func(r *request, words ...string) {
		u.finish(r, u.redisResult(u.redisCall(append(words, string(u.encode(r.order)))...)))
	}
	switch u.Random.IntN(10) {
	case 0, 1:
		call(u.newVariedWrite(), "CALL", "append")
	case 2, 3:
		call(u.newVariedWrite(), "append")
	case 4:
		u.finish(u.newRead(), u.redisResult(u.redisCall("call", "read")))
	case 5:
		call(u.newRead(), "LEASE")
	case 6:
		switch w := u.newWrite(); u.Random.IntN(4) {
		case 0:
			call(w.expect(anyError), "CALL", "secret")
		case 1:
			call(w.expect(anyError), "SECRET")
		case 2:
			w.order.Quirk, w.want = invalidResult, anyError
			call(w, pick(u.Random, []string{"CALL", "append"}, []string{"append"})...)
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
	i := u.Random.IntN(len(shapes))
	f := fixed{command: fmt.Sprint("SHAPE ", i), want: shapes[i].want}
	if u.Random.IntN(2) == 0 {
		f = pick(u.Random, fixed{"PING", "+PONG", false}, fixed{"HELLO 3", "-ERR unknown command", false},
			fixed{"AUTH", "-ERR wrong number", false}, fixed{"GET key", "-ERR unknown command", false},
			fixed{"CALL", "-ERR want CALL", false}, fixed{"CALL ../append", "-ERR want CALL", false},
			fixed{"SHAPE round", "-ERR want a number", false}, fixed{"SHAPE -1", lost, true}, fixed{"QUIT", "+OK", true},
			fixed{"POST / HTTP/1.1", lost, true}, fixed{"*1\r\n$-5", "-ERR Protocol error", true})
	}
	reply := u.exchange([]byte(f.command + "\r\n"))
	if reply == lost || refusesConnection(reply) {
		return
	}
	if reply != f.want && (f.want[0] != '-' || !strings.HasPrefix(reply, f.want)) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has sent %q, and received %q instead of %q", u.Name, f.command, reply, f.want))
	}
	if f.closes && u.redisCall("PING") != lost {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has sent %q, and its connection is still open", u.Name, f.command))
	}
}
