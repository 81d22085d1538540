package kvload

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A view is the reads of one transaction, scan or command. Each is checked like any other read, and together they must
// come from one state.
type view []*read

// newView begins the reads of all registers, in order.
func (u *user) newView() (v view) {
	for i := range registerCount {
		v = append(v, &read{request: u.begin(), key: u.key(registers, i)})
	}
	return v
}

func (v view) keys() (keys []string) {
	for _, r := range v {
		keys = append(keys, r.key)
	}
	return keys
}

// recordView completes a view from the items of a reply, which may leave out absent keys.
func (u *user) recordView(v view, items []kv.Item, index uint64, age time.Duration) {
	for _, r := range v {
		var item kv.Item
		if len(items) > 0 && string(items[0].Key) == r.key {
			item, items = items[0], items[1:]
		}
		r.version, r.index, r.age = item.Version, index, age
		u.record(r, string(item.Value))
	}
	if len(items) > 0 {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nthe reply has the key %s out of place", v, items[0].Key))
	}
	u.addView(v)
}

func (u *user) addView(v view) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.views = append(u.views, v)
}

// checkViews checks that some state had all the values of each view. Values are unique, so each lasted from its change
// until the key's next one.
func (j *judge) checkViews() {
	for _, v := range j.views {
		if v[0].history != j.history || slices.ContainsFunc(v, func(r *read) bool { return r.late }) {
			continue
		}
		from, until := uint64(0), uint64(math.MaxUint64)
		for _, r := range v {
			effects := j.byKey[r.key]
			seen := slices.IndexFunc(effects, func(e *effect) bool { return e.value == r.value })
			if seen >= 0 {
				from = max(from, effects[seen].index)
			}
			if seen+1 < len(effects) {
				until = min(until, effects[seen+1].index)
			}
		}
		if from >= until {
			j.world.Fail(plan.Linearizability, fmt.Sprintf("these reads belong together, but one has seen index %d, and "+
				"another has missed index %d:\n%v", from, until, v))
		}
	}
}

// view reads all registers with a transaction or a scan.
func (c *goClient) view(u *user) {
	v, prefix := u.newView(), []byte(u.history.cluster.Name+registers)
	command := [...]kv.Command{{Op: kv.OpTxn}, {Op: kv.OpScanPrefix, Key: prefix},
		{Op: kv.OpScan, Key: prefix, End: kv.PrefixEnd(prefix), Reverse: true}}[u.Random.IntN(3)]
	for _, key := range v.keys() {
		command.Reads = append(command.Reads, []byte(key))
	}
	options, age := client.ReadOptions{Consistency: [...]string{"linearizable", "lease", "stale"}[u.Random.IntN(3)]}, time.Duration(0)
	if options.Consistency == "stale" {
		age = ageUnknown
	}
	u.world.Bounded("a scan of the Go client", u.Timeout(), func(ctx context.Context) {
		if r, err := c.Read(ctx, &command, options); err == nil && r.Status == kv.StatusOK && !r.More {
			if command.Reverse {
				slices.Reverse(r.Items)
			}
			u.recordView(v, r.Items, r.Index, age)
		}
	})
}

// swap reads two registers and overwrites one of them, in one transaction.
func (c *goClient) swap(u *user) {
	keys := u.twoRegisters()
	w := u.newWrite(keys[0])
	u.world.Bounded("a transaction of the Go client", u.Timeout(), func(ctx context.Context) {
		r, err := c.Do(ctx, &kv.Command{Op: kv.OpTxn, Reads: [][]byte{[]byte(keys[0]), []byte(keys[1])},
			Writes: []kv.TxnWrite{{Op: kv.OpPut, Key: []byte(keys[0]), Value: []byte(w.value)}}})
		if err == nil {
			err = r.Err()
		}
		u.finishWith(w, fmt.Sprint("version ", r.Version), err)
		for i := 0; err == nil && i < len(keys); i++ {
			w.dependOn(keys[i], string(r.Items[i].Value))
		}
	})
}

// dependOn records that a finished write has itself read a key's value.
func (w *write) dependOn(key, value string) {
	w.guards = append(w.guards, &read{request: w.request, key: key, value: brief(value)})
}

// items are the fields of a response to a scan or a transaction.
type items struct {
	Items []struct {
		Key, Value kv.Text
		Version    uint64
	}
	More bool
}

func itemsOf(r *caller.Response) (all []kv.Item, more bool) {
	var page items
	_ = json.Unmarshal([]byte(r.Body), &page) // missing items count as absent keys
	for _, i := range page.Items {
		all = append(all, kv.Item{Key: i.Key, Value: i.Value, Version: i.Version})
	}
	return all, page.More
}

// httpView reads all registers with a transaction or a scan.
func (u *user) httpView(ctx context.Context, slot int) {
	v, level := u.newView(), [...]string{"linearizable", "lease", "stale"}[u.Random.IntN(3)]
	method, path, body := http.MethodGet, "/v1/scan?prefix="+u.history.cluster.Name+registers+"&", ""
	if u.Random.IntN(2) == 0 {
		method, path, body = http.MethodPost, "/v1/txn?", `{"read":["`+strings.Join(v.keys(), `","`)+`"]}`
	}
	r, err := u.Send(ctx, slot, method, path+"consistency="+level, body)
	if err != nil || r.Status != http.StatusOK {
		return
	}
	index, _ := strconv.ParseUint(r.Header.Get("Index"), 10, 64)
	var age time.Duration
	if level == "stale" {
		age = r.Milliseconds("Age-Ms", ageUnknown)
	}
	if items, more := itemsOf(r); !more {
		u.recordView(v, items, index, age)
	}
}

// The scripts read one key at a time, so other clients write between their reads.
const (
	viewScript = `local all = {} for i = 1, #KEYS + #ARGV do all[i] = redis.call("GET", KEYS[i] or ARGV[i - #KEYS]) end return all`
	copyScript = `local a = redis.call("GET", KEYS[1]) local b = redis.call("GET", KEYS[2]) ` +
		`redis.call("SET", KEYS[3], ARGV[1]) return {a, b}`
)

// redisValues returns the values in an array of n strings, or nil for any other reply.
func redisValues(reply string, n int) (values []string) {
	if words := strings.Fields(reply); len(words) == n+1 && words[0] == fmt.Sprint("*", n) {
		for _, word := range words[1:] {
			values = append(values, strings.TrimPrefix(word, "$"))
		}
	}
	return values
}

// redisView reads all registers with one command, a transaction or a script.
func (u *user) redisView() {
	v := u.newView()
	var reply string
	switch keys := v.keys(); u.Random.IntN(5) {
	case 0:
		reply = u.Redis.Call(append([]string{"MGET"}, keys...)...)
	case 1, 2, 3: // only declared keys are fetched in advance
		reply = u.Redis.Call(append([]string{"EVAL", viewScript, fmt.Sprint(u.Random.IntN(3) * u.Random.IntN(3))}, keys...)...)
	default:
		commands := []string{"MULTI"}
		for _, key := range keys {
			commands = append(commands, "GET "+key)
		}
		reply = u.Redis.Pipeline(append(commands, "EXEC")...)[len(commands)]
	}
	var items []kv.Item
	for i, value := range redisValues(reply, len(v)) {
		items = append(items, kv.Item{Key: []byte(v[i].key), Value: []byte(value)})
	}
	if items != nil {
		u.recordView(v, items, 0, 0)
	}
}

// redisSwap is like goClient.swap, with MULTI or with a script. The script writes a new key, because scripts that share
// an entry report only their net effect.
func (u *user) redisSwap() {
	keys := u.twoRegisters()
	w := u.newWrite(keys[0])
	var reply string
	if u.Random.IntN(3) > 0 {
		w.keys = []string{u.key(updated, w.number)}
		reply = u.Redis.Call("EVAL", copyScript, "3", keys[0], keys[1], w.keys[0], w.value)
	} else {
		reply = u.Redis.Pipeline("MULTI", "GETSET "+keys[0]+" "+w.value, "GET "+keys[1], "EXEC")[3]
	}
	u.redisFinish(w, reply)
	for i, value := range redisValues(reply, 2) {
		w.dependOn(keys[i], value)
	}
}

// redisReadOnlyTransaction reads two registers at different times. If the commit succeeds, they are one view.
func (u *user) redisReadOnlyTransaction() {
	keys := u.twoRegisters()
	v := view{{request: u.begin(), key: keys[0]}, {request: u.begin(), key: keys[1]}}
	if replies := u.Redis.Pipeline("BEGIN", "GET "+keys[0]); replies[0] == "+OK" && u.redisRecord(v[0], replies[1]) != nil {
		u.think(keys[0])
		if replies = u.Redis.Pipeline("GET "+keys[1], "COMMIT"); u.redisRecord(v[1], replies[0]) != nil && replies[1] == "+OK" {
			u.addView(v)
			return
		}
	}
	u.Redis.Close()
}
