package kvload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

const (
	unknown      = caller.Unknown
	acknowledged = caller.Acknowledged
	refused      = caller.Refused
)

// request is the common part of reads and writes.
type request struct {
	history      *history
	client       string
	called, done time.Duration
	answer       string
	// late is set if the cluster had ended by the time of the answer, which may then come from its successor.
	late bool
}

func (r *request) describe(what string) string {
	return fmt.Sprintf("%s by %s, from %.3f to %.3f s, answer: %s", what, r.client, r.called.Seconds(), r.done.Seconds(), r.answer)
}

// write sets keys to a unique value, or adds a unique amount to a counter.
type write struct {
	request
	number  int
	keys    []string
	value   string // empty for an increment by number
	outcome caller.Outcome
	// overQuota is set if the latest answer has blamed the quota.
	overQuota bool
	// index, version and sum are from the answer, or zero.
	index   uint64
	version uint64
	sum     int64
	ttl     time.Duration
	// absolute is set if the key expires at a time of day, and not after a duration in which the cluster runs.
	absolute bool
	// guards are reads whose keys must not have changed when the write takes effect.
	guards []*read
	// after is an earlier write in the same pipeline.
	after *write
}

func (w *write) String() string { return w.describe(fmt.Sprintf("write w%d to %v", w.number, w.keys)) }

// read is a completed read of one key or, if key is empty, a backup.
type read struct {
	request
	key     string
	value   string // as brief returns it, or "" if the key was absent
	version uint64 // or zero
	index   uint64 // of the state that answered, or zero
	// age is how old the state may be, and lives how much longer the key is promised to exist.
	age, lives time.Duration
	// after is an earlier write of the key in the same pipeline.
	after *write
}

func (r *read) String() string { return r.describe("read of " + cmp.Or(r.key, "a backup")) }

// user is one client, which makes one request at a time.
type user struct {
	*workload
	*simclient.Client
	history *history
	session string
	serial  int
}

func (l *workload) newUser(h *history, name string) *user {
	return &user{workload: l, Client: simclient.New(l.world, h.cluster, name), history: h}
}

// Keys begin with their cluster's name and a letter for their kind.
const (
	registers = "/r"
	counters  = "/c"
	expiring  = "/t"
	updated   = "/u" // created without a TTL, and given one by a conditional write
	flickers  = "/f" // set and deleted all the time
	shelved   = "/s" // see shelf
	ballast   = "/b" // they fill the quota
)

const registerCount = 4

// ageUnknown is the age of a stale read that promises none.
const ageUnknown = 1 << 40 * time.Millisecond

// isOpaque reports whether a key's values do not name their writes.
func isOpaque(key string) bool {
	return isLock(key) || isKind(key, shelved) || key == canary || strings.HasPrefix(key, tourPrefix)
}

func (u *user) key(kind string, n int) string { return fmt.Sprint(u.history.cluster.Name, kind, n) }
func (u *user) register() string              { return u.key(registers, u.Random.IntN(registerCount)) }
func (u *user) counter() string               { return u.key(counters, 0) }

// isKind looks only at the first slash, because the rest of a key may be any bytes.
func isKind(key, kind string) bool {
	slash := strings.IndexByte(key, '/')
	return slash >= 0 && strings.HasPrefix(key[slash:], kind)
}

// twoRegisters returns distinct keys, in order.
func (u *user) twoRegisters() []string {
	return []string{u.key(registers, u.Random.IntN(2)), u.key(registers, 2+u.Random.IntN(2))}
}

// guarded returns a key for a conditional write.
func (u *user) guarded() string {
	if u.Random.IntN(2) == 0 && u.promises(checkedVersion) {
		return u.key(flickers, 0)
	}
	return u.register()
}

// readable returns a key to read.
func (u *user) readable() string {
	switch n := u.Random.IntN(4); {
	case n == 0:
		return u.recentExpiring()
	case n == 1:
		return u.counter()
	}
	return u.register()
}

// recentExpiring returns one of the latest keys with a TTL, if there is one.
func (u *user) recentExpiring() string {
	u.mu.Lock()
	defer u.mu.Unlock()
	all := u.history.expiring
	if len(all) == 0 {
		return u.register()
	}
	return all[len(all)-1-u.Random.IntN(min(len(all), 4))].keys[0]
}

func (u *user) begin() request {
	return request{history: u.history, client: u.Name, called: u.world.Now()}
}

func (r *request) end(w *serversim.World, answer string) {
	r.done, r.answer, r.late = w.Now(), fmt.Sprintf("%.200s", answer), r.history.cluster.Ended()
}

// newWrite records that a write is about to be sent.
func (u *user) newWrite(keys ...string) *write {
	padding := 0
	if u.world.Plan.Large && u.Random.IntN(8) == 0 {
		padding = 1 << (10 + u.Random.IntN(7)) * 5 / 4
	}
	return u.newPaddedWrite(padding, keys...)
}

func (u *user) newPaddedWrite(padding int, keys ...string) *write {
	w := &write{request: u.begin(), keys: slices.Clone(keys)}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writes = append(u.writes, w)
	w.number = len(u.writes)
	if len(keys) == 0 || !isKind(keys[0], counters) {
		w.value = newValue(w.number, padding)
	}
	return w
}

// newExpiring is newWrite for a new key with a TTL.
func (u *user) newExpiring() (w *write, key string) {
	w = u.newWrite()
	key = u.key(expiring, w.number)
	longest := max(u.world.Plan.Duration/3, time.Second) // the end of a run waits until all keys have expired
	w.ttl = time.Duration(1+u.Random.Int64N(longest.Milliseconds())) * time.Millisecond
	w.keys, w.value = []string{key}, newValue(w.number, 0)
	return w, key
}

func (u *user) finish(w *write, o caller.Outcome, answer string) {
	w.outcome = o
	w.end(u.world, answer)
	if o == acknowledged && isKind(w.keys[0], expiring) {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.history.expiring = append(u.history.expiring, w)
	}
}

// record completes a read.
func (u *user) record(r *read, value string) *read {
	r.value = brief(value)
	r.end(u.world, fmt.Sprintf("%q", r.value))
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reads = append(u.reads, r)
	return r
}
