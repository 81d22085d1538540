package kvload

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// A mix is what the clients of one run draw from. Each run has its own subset of every choice, and only a few keys, so that
// requests which rarely meet in a uniform mix often do in some runs (swarm testing).
type mix struct {
	kinds                   []kind
	keys                    []string
	values                  []func(*user) string
	ops                     []kv.Op
	redisReads, redisWrites []string
	// One visit in crowdOdds brings a crowd, one write in ttlOdds has a time to live, and one script in costlyOdds is costly.
	crowdOdds, ttlOdds, costlyOdds int
	// ownsStore is set if the clients' keys are the only ones, so that a range may have no bounds.
	ownsStore bool
}

// keyPrefix begins the keys that the clients share. It is also the marker key of a bucket.
const keyPrefix = "k/"

// firstKey is in every mix, and needs no escaping.
const firstKey = keyPrefix + "0"

func (l *workload) drawMix(r *rand.Rand) mix {
	p := l.world.Plan
	m := mix{
		keys:        []string{firstKey},
		values:      append(subset(r, valueForms), (*user).word),
		ops:         append(subset(r, writeOps), kv.OpPut),
		redisReads:  subset(r, redisReads),
		redisWrites: subset(r, redisWrites),
		crowdOdds:   pick(r, 2, 2, 4, 12),
		costlyOdds:  pick(r, 2, 3, 20),
		ttlOdds:     pick(r, 2, 5, 50),
		ownsStore:   !l.hasLocks() && !p.Has(plan.Corrupt) && p.QuotaBytes == 0,
	}

	for _, protocol := range []plan.Protocol{plan.ServerProtocol, plan.HTTPProtocol, plan.RedisProtocol} {
		if p.Short == "" || p.Short == protocol {
			m.kinds = append(m.kinds, subset(r, kinds[protocol])...)
			m.kinds = append(m.kinds, kinds[protocol][0])
		}
	}

	if l.hasSharedLock() {
		for range 1 + len(m.kinds)/3 {
			m.kinds = append(m.kinds, kind{(*user).useLock, 4})
		}
	}

	longest := pick(r, 2, 2, 30, kv.KeyBytesMax-len(keyPrefix))
	if l.cramped() {
		longest = min(longest, 30)
	}
	for range pick(r, 1, 1, 2, 3, 5) {
		m.keys = append(m.keys, keyPrefix+anyBytes(r, longest))
	}
	return m
}

// subset returns at least one of the elements. It may keep nearly all, or nearly none.
func subset[T any](r *rand.Rand, all []T) (kept []T) {
	share := pick(r, 0.2, 0.5, 0.9)
	for len(kept) == 0 {
		kept = slices.DeleteFunc(slices.Clone(all), func(T) bool { return r.Float64() > share })
	}
	return kept
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (u *user) oneIn(n int) bool { return u.Random.IntN(n) == 0 }

// cramped reports whether the plan's queues refuse a request of a few kilobytes.
func (l *workload) cramped() bool { return l.world.Plan.Dense && l.world.Plan.Tight }

// mayRefuseSize reports whether a valid request may be too large for a replica's queues, or for its clients' memory.
func (l *workload) mayRefuseSize() bool { return l.world.Plan.Tight || l.world.Plan.Large }

// unique returns a positive number that the run has not used yet.
func (l *workload) unique() int { return int(l.numbers.Add(1)) }

// awkwardTexts have a meaning in a URL, in JSON, in RESP, in a pattern or in UTF-8, or are the least or the largest bytes.
var awkwardTexts = []string{
	"/", "//", "/../", ".", "%", "%2F", "?", "#", "&", "+", " ", "=", ";", `"`, `\`, "<", "\r\n", "\n", "\t", "*", "[", "$",
	"\x00", "\x01", "\x7f", "\xff", "\xff\xff", "\xc3", "\u00e9", "\u2028", "\ufffd", "\U0001f600", "0", "a",
}

// anyBytes returns at most longest bytes. Half of the lengths are within one of a power of two.
func anyBytes(r *rand.Rand, longest int) string {
	length := r.IntN(6)
	if r.IntN(2) == 0 {
		length = 1<<r.IntN(int(math.Log2(float64(longest)))+2) + r.IntN(3) - 1
	}
	length = min(length, longest)

	var text strings.Builder
	for text.Len() < length {
		text.WriteString(pick(r, pick(r, awkwardTexts...), string([]byte{byte(r.Uint32())})))
	}
	return text.String()[:length]
}

// key returns a shared key. The requests of one visit prefer the same one.
func (u *user) key() string {
	if u.narrow {
		return u.focus
	}
	return pick(u.Random, u.focus, pick(u.Random, u.mix.keys...))
}

// bounds returns a range of keys, which may be empty.
func (u *user) bounds() (start, end []byte) {
	if u.mix.ownsStore && u.oneIn(4) {
		return []byte(pick(u.Random, "", u.key())), nil
	}
	return []byte(pick(u.Random, keyPrefix, u.key())), pick(u.Random, kv.PrefixEnd([]byte(keyPrefix)), []byte(u.key()))
}

var valueForms = []func(*user) string{(*user).number, (*user).number, (*user).number, (*user).awkwardValue, (*user).sizedValue}

func (u *user) value() string {
	if u.padding > 0 {
		return u.padded(u.padding)
	}
	return pick(u.Random, u.mix.values...)(u)
}

func (u *user) word() string   { return u.padded(u.Random.IntN(24)) }
func (u *user) number() string { return strconv.Itoa(1000 * u.unique()) }

// padded returns a unique value of at least a length.
func (u *user) padded(length int) string {
	word := "(w" + strconv.Itoa(u.unique()) + ")"
	return word + strings.Repeat(".", max(length-len(word), 0))
}

// awkwardValue returns any bytes, or a number at the edge of what can be incremented.
func (u *user) awkwardValue() string {
	return pick(u.Random, anyBytes(u.Random, 64), anyBytes(u.Random, 64), "", "9223372036854775807", "9223372036854775808",
		"-9223372036854775808", "0", "-1", "+1", "01", " 1", "1.5")
}

// sizedValue returns a value with which a command has about the size of a buffer or a threshold, which are powers of two.
func (u *user) sizedValue() string {
	p, doublings := u.world.Plan, 5
	switch {
	case p.Large && u.oneIn(100):
		return u.padded(kv.ValueBytesMax - u.Random.IntN(2))
	case p.Large && p.Short == "":
		doublings = 11
	case p.Large:
		doublings = 8
	}
	return u.padded(64<<u.Random.IntN(doublings) - u.Random.IntN(32))
}

// delta returns an increment, which may overflow. Most are unique, so that no other request could explain a repeated one.
func (u *user) delta() int64 {
	if u.oneIn(12) {
		return pick[int64](u.Random, 0, math.MaxInt64, math.MinInt64)
	}
	return pick[int64](u.Random, 1, -1) * int64(u.unique())
}

// recent returns what a key has now, or has had a few commands ago, as a client that has just read it would know.
func (u *user) recent(key string) kv.Reply {
	u.mu.Lock()
	defer u.mu.Unlock()
	states := u.history.states
	return lookUp(states[max(len(states)-1-pick(u.Random, 0, 0, 0, 1, 2, 6), 0)].machine, key)
}

// hasVersion reports whether the user's cluster has reached a cluster version.
func (u *user) hasVersion(version uint32) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	current, _ := u.history.tip().machine.Versions()
	return current >= version && u.promises(version)
}

// briefLife returns a time to live that ends within the run. It is no multiple of a tick, so that it must be rounded.
func (u *user) briefLife() time.Duration {
	longest := max(u.world.Plan.Duration/3, time.Second) // the end of a run waits until these keys have expired
	if u.world.Plan.Short != "" {
		longest = 4 * plan.ShortElection
	}
	life := plan.LogScale(u.Random.Float64(), 5*time.Millisecond, longest).Truncate(10*time.Millisecond) + 3*time.Millisecond
	u.expiry = u.world.Now() + life
	return life
}

// longLifeMin exceeds the length of any run.
const longLifeMin = time.Hour

// longLife returns a time to live that differs from every other by more than a run lasts, so that the model can compare them.
func (u *user) longLife() time.Duration {
	const middle = 100_000
	return time.Duration(middle+pick(u.Random, 1, -1)*u.unique()) * longLifeMin
}

// ttl returns a time to live in ticks, or none.
func (u *user) ttl() uint64 {
	if !u.oneIn(u.mix.ttlOdds) {
		return 0
	}
	return u.ticksOf(pick(u.Random, u.briefLife, u.briefLife, u.longLife)())
}

// lifeOf returns one of the durations that stand for a TTL.
func (u *user) lifeOf(ttl uint64) time.Duration {
	if ttl == 0 {
		return 0
	}
	return u.durationOf(ttl) - pick(u.Random, 0, 1, u.tick/2, u.tick-1)
}

var writeOps = []kv.Op{kv.OpDelete, kv.OpAppend, kv.OpAppend, kv.OpIncrement, kv.OpCompareAndSet, kv.OpPutIfAbsent,
	kv.OpDeleteRange, kv.OpExpire, kv.OpTxn, kv.OpTxn}

// writeCommand returns a command of the store that writes, and readCommand one that does not.
func (u *user) writeCommand() kv.Command { return u.command(pick(u.Random, u.mix.ops...)) }

func (u *user) readCommand() kv.Command {
	c := u.command(pick(u.Random, kv.OpGet, kv.OpGet, kv.OpGet, kv.OpScan, kv.OpScanPrefix, kv.OpTxn))
	c.Writes = nil
	return c
}

func (u *user) command(op kv.Op) kv.Command {
	c := kv.Command{Op: op, Key: []byte(u.key())}
	switch op {
	case kv.OpPut, kv.OpCompareAndSet, kv.OpPutIfAbsent:
		c.Value = []byte(u.value())
		c.Version = u.recent(string(c.Key)).Version
		c.TTL = u.ttl()
		if u.oneIn(16) {
			c.TTL = kv.KeepTTL
		}
	case kv.OpAppend:
		c.Value = []byte(u.value())
	case kv.OpIncrement:
		c.Delta = u.delta()
	case kv.OpExpire:
		c.TTL = u.ticksOf(u.briefLife())
		if u.oneIn(2) {
			c.TTL = u.ttl()
		}
		if u.oneIn(6) {
			c.When = kv.ExpireWhen(u.Random.IntN(int(kv.ExpireIfSooner) + 1))
		}
	case kv.OpScan, kv.OpDeleteRange:
		c.Key, c.End = u.bounds()
	case kv.OpScanPrefix:
		c.Key = []byte(pick(u.Random, keyPrefix, keyPrefix, u.key()))
	case kv.OpTxn:
		return u.transaction()
	}
	c.Limit = uint32(u.Random.IntN(3))
	c.Reverse = u.oneIn(2)
	return c
}

func (u *user) transaction() kv.Command {
	c := kv.Command{Op: kv.OpTxn}
	latest := u.hasVersion(wideVersion)
	for range u.Random.IntN(3) {
		c.Conditions = append(c.Conditions, u.condition(latest))
	}

	reads := u.Random.IntN(4)
	if u.oneIn(40) && !u.cramped() {
		reads = kv.TxnReadsMax + u.Random.IntN(2)
	}
	for range reads {
		c.Reads = append(c.Reads, []byte(u.key()))
	}

	for range 1 + u.Random.IntN(3) {
		w := u.command(pick(u.Random, kv.OpPut, kv.OpPut, kv.OpPut, kv.OpAppend, kv.OpDelete, kv.OpIncrement, kv.OpExpire))
		c.Writes = append(c.Writes, kv.TxnWrite{Op: w.Op, Key: w.Key, Value: w.Value, Delta: w.Delta, TTL: w.TTL, When: w.When})
	}
	c.Revision = latest && u.oneIn(12)
	c.Wide = latest && u.oneIn(12)
	return c
}

// condition returns a condition that has held recently, or one that may never have.
func (u *user) condition(latest bool) kv.Condition {
	key := u.key()
	seen := u.recent(key)
	c := kv.Condition{Key: []byte(key), Version: seen.Version, Value: seen.Value}
	c.Kind = pick(u.Random, kv.ConditionVersion, kv.ConditionVersion, kv.ConditionValue, kv.ConditionExists, kv.ConditionAbsent)
	if latest && u.oneIn(12) {
		c.Kind = kv.ConditionAbsentSince
		c.Version = u.recent(u.key()).Version
	}
	return c
}
