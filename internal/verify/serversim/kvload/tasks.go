package kvload

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/verify/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// task is a command for a shelf, with the equivalent HTTP request.
type task struct {
	kv.Command
	// modelled is the command with the versions of the model.
	modelled kv.Command
	// versioned is set if a successful answer has the key's version.
	versioned bool

	method, path, body string
	header             []string
}

func (s *shelf) anyKey() string { return s.prefix + string(rune('a'+s.Random.IntN(3))) }

// anyValue returns a number, or a word that cannot be incremented.
func (s *shelf) anyValue() string {
	return fmt.Sprint([...]string{"", "", "x"}[s.Random.IntN(3)], 1+s.Random.IntN(9))
}

// held returns a key's value and version in the model. The version is zero if the key is absent.
func (s *shelf) held(key string) kv.Reply {
	return predict(s.model, kv.Command{Op: kv.OpGet, Key: []byte(key)})
}

// wrongVersion is one that no key has.
const wrongVersion = 1 << 50

// anyVersion returns a key's version or a wrong one, in the cluster and in the model.
func (s *shelf) anyVersion(key string) (actual, modelled uint64) {
	if s.Random.IntN(3) == 0 {
		return wrongVersion, wrongVersion
	}
	return s.versions[key], s.held(key).Version
}

func (s *shelf) newTask() (t task) {
	key, value := s.anyKey(), s.anyValue()
	t = task{Command: kv.Command{Key: []byte(key)}, method: http.MethodPost, path: "/v1/kv/" + key}
	var version uint64
	set := func(op kv.Op, method string) {
		t.Op, t.Value, t.versioned, t.method, t.body = op, []byte(value), true, method, value
	}
	switch s.Random.IntN(13) {
	case 0:
		t.Op, t.method, t.versioned = kv.OpGet, http.MethodGet, true
	case 1, 2:
		set(kv.OpPut, http.MethodPut)
		if s.Random.IntN(2) == 0 {
			t.TTL, t.path = shelfTicks, fmt.Sprint(t.path, "?ttl=", shelfTTL)
		}
	case 3:
		set(kv.OpCompareAndSet, http.MethodPut)
		t.Version, version = s.anyVersion(key)
		if version == 0 {
			t.header = []string{"If-None-Match", "*"}
		} else {
			t.header = []string{"If-Match", fmt.Sprintf(`"%d"`, t.Version)}
		}
	case 4:
		set(kv.OpPutIfAbsent, http.MethodPut)
		t.header = []string{"If-None-Match", "*"}
	case 5:
		set(kv.OpAppend, http.MethodPost)
		t.path += "?append"
	case 6:
		t.Op, t.Delta = kv.OpIncrement, int64(s.Random.IntN(9)-3)
		t.path += fmt.Sprint("?increment=", t.Delta)
	case 7:
		t.Op, t.method = kv.OpDelete, http.MethodDelete
	case 8:
		t.Op = kv.OpExpire
		if s.Random.IntN(2) == 0 {
			t.TTL, t.path = shelfTicks, fmt.Sprint(t.path, "?ttl=", shelfTTL)
		} else {
			t.path += "?ttl=never"
		}
	case 9:
		t.Op, t.End, t.method = kv.OpDeleteRange, []byte(s.prefix+"c"), http.MethodDelete
		t.path = fmt.Sprintf("/v1/scan?start=%s&end=%s", t.Key, t.End)
	case 10:
		t.Op, t.End, t.Limit, t.method = kv.OpScan, []byte(s.prefix+"z"), uint32(1+s.Random.IntN(3)), http.MethodGet
		t.path = fmt.Sprintf("/v1/scan?start=%s&end=%s&limit=%d", t.Key, t.End, t.Limit)
		t.Reverse = s.Random.IntN(2) == 0
		if t.Reverse {
			t.path += "&reverse"
		}
	default:
		return s.newTransaction()
	}
	t.modelled = t.Command
	t.modelled.Version = version
	return t
}

// newTransaction returns a transaction with any number of conditions, reads and writes of each kind.
func (s *shelf) newTransaction() task {
	t := task{Command: kv.Command{Op: kv.OpTxn}, method: http.MethodPost, path: "/v1/txn"}
	var modelled []kv.Condition
	var conditions, reads, writes []string
	for range s.Random.IntN(3) {
		key := s.anyKey()
		c, version := kv.Condition{Kind: kv.ConditionVersion + kv.ConditionKind(s.Random.IntN(4)), Key: []byte(key)}, uint64(0)
		text := fmt.Sprint(`"exists":`, c.Kind == kv.ConditionExists)
		switch c.Kind {
		case kv.ConditionVersion:
			c.Version, version = s.anyVersion(key)
			text = fmt.Sprint(`"version":`, c.Version)
		case kv.ConditionValue:
			c.Value = s.held(s.anyKey()).Value
			text = fmt.Sprintf(`"value":%q`, c.Value)
		}
		t.Conditions, conditions = append(t.Conditions, c), append(conditions, fmt.Sprintf(`{"key":%q,%s}`, key, text))
		c.Version = version
		modelled = append(modelled, c)
	}
	for range s.Random.IntN(3) {
		key := s.anyKey()
		t.Reads, reads = append(t.Reads, []byte(key)), append(reads, fmt.Sprintf("%q", key))
	}
	for range s.Random.IntN(4) {
		value := s.anyValue()
		forms := [...]struct {
			kv.TxnWrite
			text string
		}{
			{kv.TxnWrite{Op: kv.OpPut, Value: []byte(value)}, fmt.Sprintf(`"put":%q`, value)},
			{kv.TxnWrite{Op: kv.OpPut, Value: []byte(value), TTL: shelfTicks}, fmt.Sprintf(`"put":%q,"ttl":"%v"`, value, shelfTTL)},
			{kv.TxnWrite{Op: kv.OpAppend, Value: []byte(value)}, fmt.Sprintf(`"append":%q`, value)},
			{kv.TxnWrite{Op: kv.OpIncrement, Delta: 2}, `"increment":2`},
			{kv.TxnWrite{Op: kv.OpDelete}, `"delete":true`},
			{kv.TxnWrite{Op: kv.OpExpire, TTL: shelfTicks}, fmt.Sprintf(`"ttl":"%v"`, shelfTTL)},
			{kv.TxnWrite{Op: kv.OpExpire}, `"ttl":"never"`},
		}
		w := forms[s.Random.IntN(len(forms))]
		w.Key = []byte(s.anyKey())
		t.Writes, writes = append(t.Writes, w.TxnWrite), append(writes, fmt.Sprintf(`{"key":%q,%s}`, w.Key, w.text))
	}
	t.body = fmt.Sprintf(`{"if":[%s],"read":[%s],"write":[%s]}`, strings.Join(conditions, ","), strings.Join(reads, ","),
		strings.Join(writes, ","))
	t.modelled = t.Command
	t.modelled.Conditions = modelled
	return t
}

// newRedisCommand returns a command with its reply, and applies it to the model.
func (s *shelf) newRedisCommand() (command, reply string) {
	key, other, value := s.anyKey(), s.anyKey(), s.anyValue()
	old, second := s.held(key), s.held(other)
	exists, oldReply := old.Version != 0, "$"+string(old.Value)
	seconds := fmt.Sprint(int64(shelfTTL.Seconds()))
	do := func(op kv.Op, key, value string, ttl uint64) kv.Reply {
		return predict(s.model, kv.Command{Op: op, Key: []byte(key), Value: []byte(value), TTL: ttl, Delta: 2})
	}
	// when has an effect under a condition, and returns the reply for either case.
	when := func(condition bool, op kv.Op, value string, ttl uint64, yes, no string) string {
		if !condition {
			return no
		}
		do(op, key, value, ttl)
		return yes
	}
	count := func(conditions ...bool) string {
		n := 0
		for _, c := range conditions {
			if c {
				n++
			}
		}
		return fmt.Sprint(":", n)
	}
	words := func(all ...string) string { return strings.Join(all, " ") }
	switch s.Random.IntN(24) {
	case 0:
		return words("GET", key), oldReply
	case 1:
		return words("MGET", key, other), words("*2", oldReply, "$"+string(second.Value))
	case 2:
		return words("EXISTS", key, other), count(exists, second.Version != 0)
	case 3:
		return words("STRLEN", key), fmt.Sprint(":", len(old.Value))
	case 4:
		return words("SET", key, value), when(true, kv.OpPut, value, 0, "+OK", "")
	case 5:
		return words("SETEX", key, seconds, value), when(true, kv.OpPut, value, shelfTicks, "+OK", "")
	case 6:
		return words("SET", key, value, "XX KEEPTTL"), when(exists, kv.OpPut, value, kv.KeepTTL, "+OK", respclient.Nil)
	case 7:
		return words("SET", key, value, "NX GET EX", seconds), when(!exists, kv.OpPut, value, shelfTicks, oldReply, oldReply)
	case 8:
		return words("SETNX", key, value), when(!exists, kv.OpPut, value, 0, ":1", ":0")
	case 9:
		return words("SET", key, "7 IFNE", value), when(string(old.Value) != value, kv.OpPut, "7", 0, "+OK", respclient.Nil)
	case 10:
		return words("GETSET", key, value), when(true, kv.OpPut, value, 0, oldReply, "")
	case 11:
		return words("GETDEL", key), when(true, kv.OpDelete, "", 0, oldReply, "")
	case 12:
		return words("DEL", key, other), count(do(kv.OpDelete, key, "", 0).Status == kv.StatusOK, do(kv.OpDelete, other, "", 0).Status == kv.StatusOK)
	case 13:
		if s.Random.IntN(2) == 0 && exists {
			value = string(old.Value)
		}
		return words("DELIFEQ", key, value), when(string(old.Value) == value, kv.OpDelete, "", 0, ":1", ":0")
	case 14:
		return words("APPEND", key, value), when(true, kv.OpAppend, value, 0, fmt.Sprint(":", len(old.Value)+len(value)), "")
	case 15, 16:
		if r := do(kv.OpIncrement, key, "", 0); r.Status == kv.StatusOK {
			return words("INCRBY", key, "2"), fmt.Sprint(":", r.Number)
		}
		return words("INCRBY", key, "2"), "-ERR value is not an integer or out of range"
	case 17:
		return words("EXPIRE", key, seconds), when(exists, kv.OpExpire, "", shelfTicks, ":1", ":0")
	case 18:
		return words("PERSIST", key), when(old.Deadline != 0, kv.OpExpire, "", 0, ":1", ":0")
	case 19:
		return words("GETEX", key, "EX", seconds), when(exists, kv.OpExpire, "", shelfTicks, oldReply, oldReply)
	case 20:
		reply = when(!exists && second.Version == 0, kv.OpPut, value, 0, ":1", ":0")
		if reply == ":1" {
			do(kv.OpPut, other, "5", 0)
		}
		return words("MSETNX", key, value, other, "5"), reply
	case 21:
		if !exists {
			return words("RENAME", key, other), "-ERR no such key"
		}
		do(kv.OpDelete, key, "", 0)
		do(kv.OpPut, other, string(old.Value), old.Deadline) // the model's log time is zero
		return words("RENAME", key, other), "+OK"
	case 22:
		key = other + "d"
		return words("COPY", other, key, "REPLACE"), when(second.Version != 0, kv.OpPut, string(second.Value), second.Deadline, ":1", ":0")
	}
	do(kv.OpPut, key, value, 0)
	do(kv.OpPut, other, "5", 0)
	return words("MSET", key, value, other, "5"), "+OK"
}
