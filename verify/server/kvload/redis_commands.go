package kvload

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// redisReads and redisWrites are templates of commands. One of the alternatives between bars is drawn, commas separate its
// words, and user.argument replaces each word in lower case.
var (
	redisReads = []string{
		"GET key", "GET key", "MGET key key key|", "EXISTS|TOUCH key key|", "TYPE|STRLEN|DIGEST key", "GETRANGE|SUBSTR key place place",
		"TTL|PTTL|PTTL|EXPIRETIME|PEXPIRETIME key", "PING|ECHO,value",
	}
	redisWrites = []string{
		"SET key value", "SET key value GET| EX,seconds|PX,millis|PX,millis|EXAT,date|PXAT,moment|KEEPTTL",
		"SET key value NX|XX|IFEQ,old|IFEQ,old GET|| PX,millis|KEEPTTL|||", "SET key value IFNE,old|IFDEQ,digest|IFDNE,digest GET|| PX,millis|||",
		"SETNX|GETSET key value", "SETEX,key,seconds|PSETEX,key,millis value", "MSET|MSETNX key value key,value|",
		"APPEND key value", "APPEND key value", "SETRANGE key offset value", "INCR,key|DECR,key|INCRBY,key,delta|DECRBY,key,delta",
		"INCRBY key delta", "INCRBYFLOAT key 0.5", "DEL|UNLINK key key|", "GETDEL,key|DELEX,key|DELIFEQ,key,old",
		"DELEX key IFEQ,old|IFNE,old|IFDEQ,digest|IFDNE,digest", "RENAME|RENAMENX key key", "COPY key key REPLACE|",
		"PEXPIRE,key,millis|PEXPIREAT,key,moment|PEXPIRE,key,-1 NX|XX||", "EXPIRE,key,seconds|EXPIREAT,key,date NX|XX|GT|LT|XX,GT|XX,LT|",
		"PERSIST key", "GETEX key PX,millis|EX,seconds|PXAT,moment|PERSIST|",
	}
)

// drawCommand returns the words of a command. Unless it is alone, it has no absolute expiry time that may pass soon: whether
// the commands after it find the key would depend on when the replica has parsed it.
func (u *user) drawCommand(templates []string, alone bool) (words []string) {
	for field := range strings.FieldsSeq(pick(u.Random, templates...)) {
		for word := range strings.SplitSeq(pick(u.Random, strings.Split(field, "|")...), ",") {
			if word != "" {
				words = append(words, u.argument(word, words, alone))
			}
		}
	}

	absolute := slices.ContainsFunc(words, func(word string) bool { return timeUnits[word].absolute })
	if absolute && (u.world.Plan.Has(plan.ClockJump) || !u.hasVersion(boundedVersion)) {
		if strings.HasSuffix(words[0], "EXPIRETIME") { // a read must remain one
			return []string{"PTTL", u.key()}
		}
		return []string{"PSETEX", u.key(), u.argument("millis", nil, alone), u.value()}
	}
	return words
}

func (u *user) argument(name string, before []string, alone bool) string {
	switch name {
	case "key":
		return u.key()
	case "value":
		return u.value()
	case "old":
		return string(u.recent(before[1]).Value)
	case "digest":
		return digestOf(u.recent(before[1]).Value)
	case "delta":
		return fmt.Sprint(max(u.delta(), -math.MaxInt64))
	case "place":
		return fmt.Sprint(u.Random.IntN(12) - 4)
	case "offset":
		return fmt.Sprint(u.Random.IntN(12))
	case "millis":
		return fmt.Sprint(u.briefLife().Milliseconds())
	case "seconds":
		return fmt.Sprint(int64(u.longLife().Seconds()))
	case "date":
		return fmt.Sprint(time.Now().Add(u.longLife()).Unix())
	case "moment":
		if !alone {
			return fmt.Sprint(time.Now().Add(u.longLife()).UnixMilli())
		}
		return fmt.Sprint(time.Now().Add(pick(u.Random, u.briefLife(), u.briefLife(), -time.Second)).UnixMilli())
	}
	return name
}

func digestOf(value []byte) string { return fmt.Sprintf("%016x", xxh3.Hash(value)) }

// The model's replies are texts like those of replyText. An error stands for all that begin with it.
const (
	okReply   = "+OK"
	nullReply = "null"
)

// replyText is like Reply.String, but tells a null from an empty string, in both versions of the protocol.
func replyText(r *respclient.Reply) string {
	switch {
	case r.Raw == "$-1\r\n", r.Raw == "*-1\r\n", r.Raw == "_\r\n":
		return nullReply
	case r.Raw == "":
		return respclient.Lost
	}
	text := r.Raw[:1] + r.Text
	for i := range r.Elements {
		text += " " + replyText(&r.Elements[i])
	}
	return text
}

func integer[T int | int64](n T) string { return fmt.Sprint(":", n) }

// count returns the reply that counts the conditions which hold.
func count(conditions ...bool) string {
	return integer(len(slices.DeleteFunc(conditions, func(holds bool) bool { return !holds })))
}

func bulk(key kv.Reply) string {
	if key.Version == 0 {
		return nullReply
	}
	return "$" + string(key.Value)
}

func array(elements []string) string {
	return strings.Join(append([]string{fmt.Sprint("*", len(elements))}, elements...), " ")
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // the generator writes only valid ones
	return n
}

// redisModel executes one Redis command on a trial, as the manual and Redis's documentation describe it.
type redisModel struct {
	*trial
	*redisCommand
}

// read returns a key. In an interactive transaction, nobody else may have written it since the command was answered.
func (m redisModel) read(key string) kv.Reply {
	m.requireUnchanged(key, m.since)
	return m.get(key)
}

func (m redisModel) exists(key string) bool { return m.read(key).Version != 0 }

// write executes a command on one key, and reports whether it has succeeded.
func (m redisModel) write(op kv.Op, key, value string, ttl uint64) bool {
	status := m.do(kv.Command{Op: op, Key: []byte(key), Value: []byte(value), TTL: ttl}).Status
	m.require(status != kv.StatusTooLarge, "an absolute expiry time needs an entry with a clock")
	return status == kv.StatusOK
}

func (m redisModel) remove(key string) bool { return m.exists(key) && m.write(kv.OpDelete, key, "", 0) }

// execute returns the command's reply.
func (m redisModel) execute() string {
	name, args := m.words[0], m.words[1:]
	switch name {
	case "PING":
		return "+PONG"
	case "ECHO":
		return "$" + args[0]
	case "DBSIZE", "KEYS", "FLUSHDB", "FLUSHALL":
		return m.keyspace(name)
	case "MGET", "EXISTS", "TOUCH", "DEL", "UNLINK", "MSET", "MSETNX":
		return m.manyKeys(name, args)
	case "SET":
		return m.set(args[0], args[1], args[2:])
	case "SETEX", "PSETEX":
		return m.set(args[0], args[2], []string{name, args[1]})
	case "GETSET":
		return m.set(args[0], args[1], []string{"GET"})
	case "SETNX":
		return count(m.set(args[0], args[1], []string{"NX"}) == okReply)
	case "RENAME", "RENAMENX", "COPY":
		return m.move(name, args[0], args[1], len(args) > 2)
	}
	return m.oneKey(name, args[0], m.read(args[0]), args[1:])
}

func (m redisModel) manyKeys(name string, args []string) string {
	var values []string
	var found []bool
	switch name {
	case "MGET":
		for _, key := range args {
			values = append(values, bulk(m.read(key)))
		}
		return array(values)
	case "EXISTS", "TOUCH":
		for _, key := range args {
			found = append(found, m.exists(key))
		}
		return count(found...)
	case "DEL", "UNLINK":
		for _, key := range args {
			found = append(found, m.remove(key))
		}
		return count(found...)
	}

	for pair := range slices.Chunk(args, 2) {
		if name == "MSETNX" && m.exists(pair[0]) {
			return count()
		}
	}
	for pair := range slices.Chunk(args, 2) {
		m.write(kv.OpPut, pair[0], pair[1], 0)
	}
	if name == "MSETNX" {
		return count(true)
	}
	return okReply
}

func (m redisModel) keyspace(name string) string {
	switch name {
	case "DBSIZE":
		return integer(m.machine.Len())
	case "KEYS": // the pattern is keyPrefix and a star
		var keys []string
		for start, more := []byte(keyPrefix), true; more; {
			page := m.do(kv.Command{Op: kv.OpScan, Key: start, End: kv.PrefixEnd([]byte(keyPrefix))})
			for _, item := range page.Items {
				keys = append(keys, "$"+string(item.Key))
				start = kv.NextKey(item.Key)
			}
			more = page.More
		}
		return array(keys)
	}
	m.silent = true
	m.do(kv.Command{Op: kv.OpDeleteRange})
	return okReply
}

// oneKey executes a command that first reads its key, which has the value old.
func (m redisModel) oneKey(name, key string, old kv.Reply, args []string) string {
	exists, value := old.Version != 0, string(old.Value)
	switch name {
	case "GET":
		return bulk(old)
	case "STRLEN":
		return integer(len(value))
	case "TYPE":
		if !exists {
			return "+none"
		}
		return "+string"
	case "DIGEST":
		return bulk(kv.Reply{Version: old.Version, Value: []byte(digestOf(old.Value))})
	case "GETRANGE", "SUBSTR":
		return "$" + substring(value, int(number(args[0])), int(number(args[1])))
	case "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME":
		return m.timeLeft(name, old)
	case "GETDEL":
		m.remove(key)
		return bulk(old)
	case "DELIFEQ":
		return count(satisfies(old, "IFEQ", args[0]) && m.remove(key))
	case "DELEX":
		return count((len(args) == 0 || satisfies(old, args[0], args[1])) && m.remove(key))
	case "APPEND":
		return m.update(key, value+args[0], integer(len(value)+len(args[0])))
	case "SETRANGE":
		at, part := int(number(args[0])), args[1]
		if part == "" {
			return integer(len(value))
		}
		value += strings.Repeat("\x00", max(at+len(part)-len(value), 0))
		return m.update(key, value[:at]+part+value[at+len(part):], integer(len(value)))
	case "INCR", "DECR", "INCRBY", "DECRBY":
		return m.increment(name, key, args)
	case "INCRBYFLOAT":
		return m.incrementFloat(key, old, args[0])
	case "PERSIST":
		return count(old.Deadline != 0 && m.write(kv.OpExpire, key, "", 0))
	case "GETEX":
		if len(args) == 1 && old.Deadline != 0 { // PERSIST
			m.write(kv.OpExpire, key, "", 0)
		} else if len(args) == 2 && exists {
			m.write(kv.OpExpire, key, "", m.ttlOf(args[0], args[1]))
		}
		m.silent = m.silent || len(args) == 1
		return bulk(old)
	}
	return m.expire(name, key, old, args)
}

func substring(value string, first, last int) string {
	if first < 0 && last < 0 && first > last {
		return ""
	}
	if first < 0 {
		first = max(first+len(value), 0)
	}
	if last < 0 {
		last = max(last+len(value), 0)
	}
	end := min(last+1, len(value))
	return value[min(first, end):end]
}

// update gives a key a value, keeps its deadline, and returns a reply unless the value is too long.
func (m redisModel) update(key, value, reply string) string {
	if len(value) > kv.ValueBytesMax {
		return "-ERR string exceeds maximum allowed size"
	}
	m.write(kv.OpPut, key, value, kv.KeepTTL)
	return reply
}

func (m redisModel) increment(name, key string, args []string) string {
	delta := int64(1)
	if len(args) > 0 {
		delta = number(args[0])
	}
	if strings.HasPrefix(name, "DECR") {
		delta = -delta
	}

	r := m.do(kv.Command{Op: kv.OpIncrement, Key: []byte(key), Delta: delta})
	switch r.Status {
	case kv.StatusOK:
		return integer(r.Number)
	case kv.StatusOverflow:
		return "-ERR increment or decrement would overflow"
	}
	return "-ERR value is not an integer"
}

// incrementFloat computes as Redis does, with a mantissa of 64 bits, and prints up to 17 decimals.
func (m redisModel) incrementFloat(key string, old kv.Reply, delta string) string {
	text := string(old.Value)
	if old.Version == 0 {
		text = "0"
	}
	sum, _, err := big.ParseFloat(text, 10, 64, big.ToNearestEven)
	if err != nil || len(text) > 256 || strings.ContainsAny(text, "_pP") {
		return "-ERR value is not a valid float"
	}
	more, _, _ := big.ParseFloat(delta, 10, 64, big.ToNearestEven) // the generator writes only valid ones
	text = strings.TrimSuffix(strings.TrimRight(sum.Add(sum, more).Text('f', 17), "0"), ".")
	return m.update(key, text, "$"+text)
}

// satisfies reports whether a key meets a comparison, such as IFEQ. A missing key differs from every value.
func satisfies(key kv.Reply, comparison, operand string) bool {
	value := string(key.Value)
	if strings.HasPrefix(comparison, "IFD") {
		value = digestOf(key.Value)
	}
	return (key.Version != 0 && value == operand) == strings.HasSuffix(comparison, "EQ")
}

func (m redisModel) set(key, value string, options []string) string {
	var ttl uint64
	holds, reply := true, ""
	for i := 0; i < len(options); i++ {
		switch option := options[i]; option {
		case "NX", "XX":
			holds = m.exists(key) == (option == "XX")
		case "GET":
			reply = bulk(m.read(key))
		case "KEEPTTL":
			ttl = kv.KeepTTL
		case "IFEQ", "IFNE", "IFDEQ", "IFDNE":
			i++
			holds = satisfies(m.read(key), option, options[i])
		default:
			i++
			ttl = m.ttlOf(option, options[i])
		}
	}

	if !holds {
		return cmp.Or(reply, nullReply)
	}
	m.write(kv.OpPut, key, value, ttl)
	return cmp.Or(reply, okReply)
}

// move renames or copies a key, with its time to live.
func (m redisModel) move(name, from, to string, replace bool) string {
	if name == "COPY" && from == to {
		return "-ERR source and destination objects are the same"
	}
	source := m.read(from)
	switch {
	case source.Version == 0 && name == "COPY":
		return count()
	case source.Version == 0:
		return "-ERR no such key"
	case name != "RENAME" && !replace && m.exists(to):
		return count()
	case from == to:
		return okReply
	}

	ttl := source.Deadline
	if isRelative(ttl) {
		ttl -= m.target().machine.Time()
		m.moved = true
	}
	if name != "COPY" {
		m.remove(from)
	}
	m.write(kv.OpPut, to, string(source.Value), ttl)
	if name == "RENAME" {
		return okReply
	}
	return count(true)
}

// timeUnits has the options and commands that take or return a time.
var timeUnits = map[string]struct {
	unit     time.Duration
	absolute bool
}{
	"EX": {time.Second, false}, "SETEX": {time.Second, false}, "EXPIRE": {time.Second, false}, "TTL": {time.Second, false},
	"PX": {time.Millisecond, false}, "PSETEX": {time.Millisecond, false}, "PEXPIRE": {time.Millisecond, false}, "PTTL": {time.Millisecond, false},
	"EXAT": {time.Second, true}, "EXPIREAT": {time.Second, true}, "EXPIRETIME": {time.Second, true},
	"PXAT": {time.Millisecond, true}, "PEXPIREAT": {time.Millisecond, true}, "PEXPIRETIME": {time.Millisecond, true},
}

func (m redisModel) ttlOf(name, text string) uint64 {
	form := timeUnits[name]
	if form.absolute {
		return kv.ExpiresAt(number(text) * form.unit.Milliseconds())
	}
	return m.request.load.ticksOf(time.Duration(number(text)) * form.unit)
}

// expire executes EXPIRE or one of its variants.
func (m redisModel) expire(name, key string, old kv.Reply, args []string) string {
	ttl := m.ttlOf(name, args[0])
	deadline := ttl
	if isRelative(ttl) {
		deadline += m.target().machine.Time()
	}
	before, after := m.remaining(old.Deadline), m.remaining(deadline)
	holds := map[string]bool{"NX": old.Deadline == 0, "XX": old.Deadline != 0, "GT": after > before, "LT": after < before}
	compares := slices.Contains(args, "GT") || slices.Contains(args, "LT")
	// A comparison is also sent with an absolute time. A cluster that keeps none gets the time that is left instead.
	current, _ := m.request.history.states[m.request.first.before()].machine.Versions()
	converted := current < boundedVersion || !m.request.load.promises(boundedVersion)
	mixed := old.Deadline != 0 && isRelative(old.Deadline) != isRelative(ttl)
	if compares && (mixed || converted) {
		m.moved = true
	}

	switch {
	case slices.ContainsFunc(args[1:], func(option string) bool { return !holds[option] }):
		return count()
	case number(args[0]) < 0:
		return count(m.remove(key))
	}
	return count(old.Version != 0 && m.write(kv.OpExpire, key, "", ttl))
}

// timeLeft returns the reply that the client has got to TTL or one of its variants, if that is a possible one.
func (m redisModel) timeLeft(name string, key kv.Reply) string {
	switch {
	case key.Version == 0:
		return integer(-2)
	case key.Deadline == 0:
		return integer(-1)
	case m.got == nil:
		return ""
	}

	form, n := timeUnits[name], number(m.got.Text)
	left, unit := time.Duration(n)*form.unit, form.unit
	if form.absolute {
		left = time.UnixMilli(n * unit.Milliseconds()).Sub(m.request.date)
	}
	if form.absolute || m.since < math.MaxInt || m.stage.isEntry() || m.request.mark != "" {
		// The answer counts from a later or an earlier moment than that at which the request takes effect.
		unit += m.request.ended
	}
	m.checkTimeLeft(key, left, unit)
	return integer(max(n, 0))
}
