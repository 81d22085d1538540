package kvload

import (
	"strings"
	"time"
)

// resenderTimeout is the default read timeout of go-redis. It outlasts several commands that wait for a leader.
const resenderTimeout = 5 * time.Second

// resent is the answer to each write of a pipeline that a client library would send again.
const resent = "it must have no effect, because clients resend a pipeline whose first reply is "

// redisResendable sends a pipeline that the replica executes in several parts, each with its own timeout. If the first
// reply is CLUSTERDOWN, go-redis ignores the others and sends everything again.
func (u *user) redisResendable() {
	u.Redis.Timeout = func() time.Duration { return resenderTimeout }
	if (!u.Redis.Connected() || u.Random.IntN(4) == 0) && u.Redis.Connect() != nil {
		return
	}

	r := &read{request: u.begin(), key: u.register()}
	increment := u.newPaddedWrite(0, u.counter())
	transaction := u.newPaddedWrite(0, u.twoRegisters()...)
	replies := u.Redis.Pipeline("GET "+r.key, increment.redisCommand(), "MULTI",
		"SET "+transaction.keys[0]+" "+transaction.value, "SET "+transaction.keys[1]+" "+transaction.value, "EXEC")

	if strings.HasPrefix(replies[0], "-CLUSTERDOWN ") {
		u.finish(increment, refused, resent+replies[0])
		u.finish(transaction, refused, resent+replies[0])
		return
	}
	u.redisRecord(r, replies[0])
	u.redisFinish(increment, replies[1])
	u.redisFinish(transaction, replies[len(replies)-1])
}
