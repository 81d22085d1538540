package kvload

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// A redisCall is one Redis command on a shelf, with the arguments that it may use.
type redisCall struct {
	*shelf
	key, other, value string
	// old and second are what the model has at key and other.
	old, second kv.Reply
}

// shelfTTL as an argument.
var (
	shelfSeconds = strconv.FormatInt(int64(shelfTTL.Seconds()), 10)
	shelfMillis  = strconv.FormatInt(shelfTTL.Milliseconds(), 10)
)

// newRedisCommand returns a command with its reply, and applies it to the model.
func (s *shelf) newRedisCommand() (words []string, reply string) {
	c := redisCall{shelf: s, key: s.anyKey(), other: s.anyKey(), value: s.anyValue()}
	c.old = s.held(c.key)
	c.second = s.held(c.other)
	kinds := [...]func() ([]string, string){c.read, c.set, c.set, c.delete, c.update, c.expire, c.move}
	return kinds[s.Random.IntN(len(kinds))]()
}

func words(all ...string) []string { return all }

// oneOf draws one of several names or options that have the same effect.
func (c *redisCall) oneOf(names ...string) string { return names[c.Random.IntN(len(names))] }

func (c *redisCall) exists() bool { return c.old.Version != 0 }

func (c *redisCall) oldReply() string { return "$" + string(c.old.Value) }

// do applies a write to the model, and reports whether it has succeeded.
func (c *redisCall) do(op kv.Op, key, value string, ttl uint64) bool {
	return predict(c.model, kv.Command{Op: op, Key: []byte(key), Value: []byte(value), TTL: ttl}).Status == kv.StatusOK
}

// putIf sets the key under a condition, and returns that.
func (c *redisCall) putIf(condition bool, ttl uint64) bool {
	return condition && c.do(kv.OpPut, c.key, c.value, ttl)
}

// count returns the reply that counts the conditions which hold.
func count(conditions ...bool) string {
	return fmt.Sprint(":", len(slices.DeleteFunc(conditions, func(holds bool) bool { return !holds })))
}

func okIf(done bool) string {
	if done {
		return "+OK"
	}
	return respclient.Nil
}

func (c *redisCall) read() ([]string, string) {
	switch c.Random.IntN(7) {
	case 0:
		return words("MGET", c.key, c.other), "*2 " + c.oldReply() + " $" + string(c.second.Value)
	case 1:
		return words(c.oneOf("EXISTS", "TOUCH"), c.key, c.other), count(c.exists(), c.second.Version != 0)
	case 2:
		return words("STRLEN", c.key), fmt.Sprint(":", len(c.old.Value))
	case 3:
		return words(c.oneOf("GETRANGE", "SUBSTR"), c.key, "1", "-1"), "$" + string(c.old.Value[min(1, len(c.old.Value)):])
	case 4:
		if c.exists() {
			return words("TYPE", c.key), "+string"
		}
		return words("TYPE", c.key), "+none"
	case 5:
		name := c.oneOf("TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME")
		if !c.exists() {
			return words(name, c.key), ":-2"
		}
		if c.old.Deadline == 0 { // no time passes in the model, so it cannot predict other replies
			return words(name, c.key), ":-1"
		}
	}
	return words("GET", c.key), c.oldReply()
}

func (c *redisCall) set() ([]string, string) {
	set := words("SET", c.key, c.value)
	switch c.Random.IntN(11) {
	case 0:
		return words("SETEX", c.key, shelfSeconds, c.value), okIf(c.putIf(true, c.ticks()))
	case 1:
		return words("PSETEX", c.key, shelfMillis, c.value), okIf(c.putIf(true, c.ticks()))
	case 2:
		return append(set, "XX", "KEEPTTL"), okIf(c.putIf(c.exists(), kv.KeepTTL))
	case 3:
		c.putIf(!c.exists(), c.ticks())
		return append(set, "NX", "GET", "EX", shelfSeconds), c.oldReply()
	case 4:
		return words("SETNX", c.key, c.value), count(c.putIf(!c.exists(), 0))
	case 5:
		operand := c.anyValue()
		return append(set, "IFNE", operand), okIf(c.putIf(!c.exists() || string(c.old.Value) != operand, 0))
	case 6:
		c.putIf(true, 0)
		return words("GETSET", c.key, c.value), c.oldReply()
	case 7:
		absent := !c.exists() && c.second.Version == 0
		return words("MSETNX", c.key, c.value, c.other, "5"), count(c.putIf(absent, 0) && c.do(kv.OpPut, c.other, "5", 0))
	case 8:
		return words("MSET", c.key, c.value, c.other, "5"), okIf(c.putIf(true, 0) && c.do(kv.OpPut, c.other, "5", 0))
	}
	return set, okIf(c.putIf(true, 0))
}

func (c *redisCall) delete() ([]string, string) {
	remove := func(key string) bool { return c.do(kv.OpDelete, key, "", 0) }
	if c.Random.IntN(2) == 0 {
		c.value = string(c.old.Value)
	}
	equal := string(c.old.Value) == c.value

	switch c.Random.IntN(5) {
	case 0:
		remove(c.key)
		return words("GETDEL", c.key), c.oldReply()
	case 1:
		return words("DELIFEQ", c.key, c.value), count(equal && remove(c.key))
	case 2:
		return words("DELEX", c.key, "IFNE", c.value), count(!equal && remove(c.key))
	}
	return words(c.oneOf("DEL", "UNLINK"), c.key, c.other), count(remove(c.key), remove(c.other))
}

func (c *redisCall) update() ([]string, string) {
	switch c.Random.IntN(7) {
	case 0, 1:
		c.do(kv.OpAppend, c.key, c.value, 0)
		return words("APPEND", c.key, c.value), fmt.Sprint(":", len(c.old.Value)+len(c.value))
	case 2:
		const offset = 2
		changed := append(slices.Clone(c.old.Value), make([]byte, max(offset+1-len(c.old.Value), 0))...)
		changed[offset] = 'x'
		c.do(kv.OpPut, c.key, string(changed), kv.KeepTTL)
		return words("SETRANGE", c.key, strconv.Itoa(offset), "x"), fmt.Sprint(":", len(changed))
	case 3:
		return words("INCR", c.key), c.increment(1)
	case 4:
		return words("DECR", c.key), c.increment(-1)
	case 5:
		return words("DECRBY", c.key, "2"), c.increment(-2)
	}
	delta := c.anyDelta()
	return words("INCRBY", c.key, strconv.FormatInt(delta, 10)), c.increment(delta)
}

func (c *redisCall) increment(delta int64) string {
	switch r := predict(c.model, kv.Command{Op: kv.OpIncrement, Key: []byte(c.key), Delta: delta}); r.Status {
	case kv.StatusOK:
		return fmt.Sprint(":", r.Number)
	case kv.StatusOverflow:
		return "-ERR increment or decrement would overflow"
	}
	return "-ERR value is not an integer or out of range"
}

func (c *redisCall) expire() ([]string, string) {
	switch c.Random.IntN(5) {
	case 0:
		return words("PERSIST", c.key), count(c.old.Deadline != 0 && c.do(kv.OpExpire, c.key, "", 0))
	case 1:
		c.do(kv.OpExpire, c.key, "", c.ticks())
		return words("GETEX", c.key, "EX", shelfSeconds), c.oldReply()
	case 2:
		return words("PEXPIRE", c.key, shelfMillis), count(c.do(kv.OpExpire, c.key, "", c.ticks()))
	case 3: // a time in the past
		return words(c.oneOf("EXPIREAT", "PEXPIREAT"), c.key, "1"), count(c.do(kv.OpDelete, c.key, "", 0))
	}
	return words("EXPIRE", c.key, shelfSeconds), count(c.do(kv.OpExpire, c.key, "", c.ticks()))
}

// move renames or copies the key. A deadline in the model is also a TTL, because its log time is zero.
func (c *redisCall) move() ([]string, string) {
	name := c.oneOf("COPY", "RENAME", "RENAMENX")
	switch {
	case name == "COPY":
		target := c.key + copySuffix
		return words(name, c.key, target, "REPLACE"), count(c.exists() && c.do(kv.OpPut, target, string(c.old.Value), c.old.Deadline))
	case !c.exists():
		return words(name, c.key, c.other), "-ERR no such key"
	case name == "RENAMENX" && c.second.Version != 0:
		return words(name, c.key, c.other), ":0"
	}

	c.do(kv.OpDelete, c.key, "", 0)
	c.do(kv.OpPut, c.other, string(c.old.Value), c.old.Deadline)
	if name == "RENAMENX" {
		return words(name, c.key, c.other), ":1"
	}
	return words(name, c.key, c.other), "+OK"
}

// wideCommand returns a command with more parts than an ordinary transaction may have, and applies it to the model.
func (s *shelf) wideCommand() (command []string, reply string) {
	command = words("MSET")
	for i := range kv.TxnWritesMax + 1 {
		command = append(command, s.prefix+"w", strconv.Itoa(i))
	}
	predict(s.model, kv.Command{Op: kv.OpPut, Key: []byte(s.prefix + "w"), Value: []byte(command[len(command)-1])})
	return command, "+OK"
}
