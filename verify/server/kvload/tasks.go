package kvload

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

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

func (t *task) rangePath() string {
	return "/v1/scan?start=" + url.QueryEscape(string(t.Key)) + "&end=" + url.QueryEscape(string(t.End))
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
	t = task{Command: kv.Command{Key: []byte(key)}, method: http.MethodPost, path: "/v1/kv/" + url.PathEscape(key)}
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
			t.TTL, t.path = s.ticks(), fmt.Sprint(t.path, "?ttl=", shelfTTL)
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
		t.Op, t.Delta = kv.OpIncrement, s.anyDelta()
		t.path += fmt.Sprint("?increment=", t.Delta)
	case 7:
		t.Op, t.method = kv.OpDelete, http.MethodDelete
	case 8:
		t.Op = kv.OpExpire
		if s.Random.IntN(2) == 0 {
			t.TTL, t.path = s.ticks(), fmt.Sprint(t.path, "?ttl=", shelfTTL)
		} else {
			t.path += "?ttl=never"
		}
	case 9:
		t.Op, t.End, t.method = kv.OpDeleteRange, []byte(s.keys[len(s.keys)-1]), http.MethodDelete
		t.path = t.rangePath()
	case 10:
		t.Op, t.End, t.Limit, t.method = kv.OpScan, kv.PrefixEnd([]byte(s.prefix)), uint32(1+s.Random.IntN(3)), http.MethodGet
		t.path = fmt.Sprint(t.rangePath(), "&limit=", t.Limit)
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
			text = fmt.Sprintf(`"value":%s`, asJSON(c.Value))
		}
		t.Conditions, conditions = append(t.Conditions, c), append(conditions, fmt.Sprintf(`{"key":%s,%s}`, asJSON(key), text))
		c.Version = version
		modelled = append(modelled, c)
	}
	for range s.Random.IntN(3) {
		key := s.anyKey()
		t.Reads, reads = append(t.Reads, []byte(key)), append(reads, string(asJSON(key)))
	}
	for range s.Random.IntN(4) {
		value := s.anyValue()
		forms := [...]struct {
			kv.TxnWrite
			text string
		}{
			{kv.TxnWrite{Op: kv.OpPut, Value: []byte(value)}, fmt.Sprintf(`"put":%s`, asJSON(value))},
			{kv.TxnWrite{Op: kv.OpPut, Value: []byte(value), TTL: s.ticks()}, fmt.Sprintf(`"put":%s,"ttl":"%v"`, asJSON(value), shelfTTL)},
			{kv.TxnWrite{Op: kv.OpAppend, Value: []byte(value)}, fmt.Sprintf(`"append":%s`, asJSON(value))},
			{kv.TxnWrite{Op: kv.OpIncrement, Delta: 2}, `"increment":2`},
			{kv.TxnWrite{Op: kv.OpDelete}, `"delete":true`},
			{kv.TxnWrite{Op: kv.OpExpire, TTL: s.ticks()}, fmt.Sprintf(`"ttl":"%v"`, shelfTTL)},
			{kv.TxnWrite{Op: kv.OpExpire}, `"ttl":"never"`},
		}
		w := forms[s.Random.IntN(len(forms))]
		w.Key = []byte(s.anyKey())
		t.Writes, writes = append(t.Writes, w.TxnWrite), append(writes, fmt.Sprintf(`{"key":%s,%s}`, asJSON(w.Key), w.text))
	}
	t.body = fmt.Sprintf(`{"if":[%s],"read":[%s],"write":[%s]}`, strings.Join(conditions, ","), strings.Join(reads, ","),
		strings.Join(writes, ","))
	t.modelled = t.Command
	t.modelled.Conditions = modelled
	return t
}
