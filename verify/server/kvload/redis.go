package kvload

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// A redisCommand is a command with its reply. If it has parts, it is a script or a transaction that executes them atomically, and
// replies with an array of their replies.
type redisCommand struct {
	words []string
	parts []*redisCommand
	// mark, unless it is empty, is a key that never exists, and that only this command reads. See search.pinMarked.
	mark string
	// raises is set if it is a script that ends with an error. It keeps its writes.
	raises bool
	// got is the reply, or nil if there is none to compare.
	got *respclient.Reply
	// since is the position of the latest state when an interactive transaction has got the reply, and otherwise math.MaxInt.
	since int
}

func newRedisCommand(words ...string) *redisCommand {
	return &redisCommand{words: words, since: math.MaxInt}
}

func (c *redisCommand) String() string {
	if c.parts != nil {
		return fmt.Sprint(c.words[0], c.parts)
	}
	return fmt.Sprintf("%.20q", c.words[:min(len(c.words), 8)])
}

func (c *redisCommand) hasScript() bool {
	return strings.HasPrefix(c.words[0], "EVAL") || slices.ContainsFunc(c.parts, (*redisCommand).hasScript)
}

// answer records the reply to the command and to its parts.
func (c *redisCommand) answer(got *respclient.Reply, since int) {
	c.got = got
	c.since = since
	for i, part := range c.parts {
		part.since = since
		if len(got.Elements) == len(c.parts) {
			part.answer(&got.Elements[i], since)
		}
	}
}

// compare executes the command on a trial, and compares the replies.
func (c *redisCommand) compare(t *trial, inScript bool) {
	want := fmt.Sprint("*", len(c.parts))
	if c.parts == nil {
		want = redisModel{t, c}.execute()
	}
	for _, part := range c.parts {
		part.compare(t, inScript || strings.HasPrefix(c.words[0], "EVAL"))
	}
	if c.raises {
		want = "-" + scriptError
		t.silent = true
	}
	if c.got == nil {
		return
	}

	got := replyText(c.got)
	if c.parts != nil && !c.raises {
		got = c.got.Raw[:1] + c.got.Text
	}
	const exactMax = 1 << 53 // Lua has only floating-point numbers
	inexact := inScript && strings.HasPrefix(want, ":") && (number(want[1:]) > exactMax || number(want[1:]) < -exactMax)
	sameError := strings.HasPrefix(want, "-") && strings.HasPrefix(got, want)
	if got != want && !sameError && !inexact {
		t.require(false, "the reply to %v would be %.80q", c, want)
	}
}

// script reads the key in its first argument, and executes the commands from its fourth on, each after its number of words. It
// then allocates as many bytes as its second says, and raises an error if its third is not empty. Its declared keys only decide
// how the replica runs it.
const script = `redis.call("EXISTS", ARGV[1])
local replies, at = {}, 4
while at <= #ARGV do
	local words = tonumber(ARGV[at])
	replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + words))
	at = at + words + 1
end
string.rep("x", ARGV[2])
if ARGV[3] ~= "" then error({err = ARGV[3]}) end
return replies`

const scriptError = "RAISED by the script"

var scriptSHA = fmt.Sprintf("%x", sha1.Sum([]byte(script)))

// costlyBytes is more than a script may allocate beside others, so that its replica runs it again alone.
const costlyBytes = 1<<20 + 1

// anyTemplates returns those of the writes or of the reads.
func (u *user) anyTemplates() []string {
	return pick(u.Random, u.mix.redisWrites, u.mix.redisWrites, u.mix.redisReads)
}

// drawScript returns a script with a few commands.
func (u *user) drawScript() *redisCommand {
	c := newRedisCommand(pick(u.Random, "EVAL", "EVAL", "EVAL", "EVAL", "EVAL_RO"), script)
	c.raises = u.oneIn(10)
	c.mark = u.newMark()

	args := []string{c.mark, "0", ""}
	if u.oneIn(u.mix.costlyOdds) {
		args[1] = strconv.Itoa(costlyBytes)
	}
	if c.raises {
		args[2] = scriptError
	}
	for range 1 + u.Random.IntN(3) {
		templates := u.anyTemplates()
		if c.words[0] == "EVAL_RO" {
			templates = u.mix.redisReads
		}
		part := newRedisCommand(u.drawCommand(templates, false)...)
		c.parts = append(c.parts, part)
		args = append(append(args, strconv.Itoa(len(part.words))), part.words...)
	}

	keys := pick(u.Random, nil, []string{u.focus}, []string{u.focus, c.mark}, []string{u.key(), u.key(), c.mark})
	if u.narrow { // so that the scripts of a crowd wait for each other
		keys = []string{u.focus}
	}
	c.words = slices.Concat(c.words, []string{strconv.Itoa(len(keys))}, keys, args)
	return c
}

// drawPart returns a command for a transaction or a pipeline, of which one in scriptOdds is a script.
func (u *user) drawPart(scriptOdds int) *redisCommand {
	if u.oneIn(scriptOdds) {
		return u.drawScript()
	}
	return newRedisCommand(u.drawCommand(u.anyTemplates(), false)...)
}

func (u *user) drawMulti(scriptOdds int) *redisCommand {
	c := newRedisCommand("MULTI")
	for range 1 + u.Random.IntN(3) {
		part := u.drawPart(scriptOdds)
		c.parts = append(c.parts, part)
		c.mark = cmp.Or(c.mark, part.mark)
	}
	if c.mark == "" && len(c.parts) > 1 {
		c.mark = u.newMark()
		c.parts = append(c.parts, newRedisCommand("EXISTS", c.mark))
	}
	return c
}

func (u *user) newMark() string { return fmt.Sprint("m", u.unique()) }

// connection is a user's connection to the Redis port of one replica.
type connection struct {
	*user
	conn respclient.Conn
	slot int
}

// resenderTimeout is the default read timeout of go-redis. It outlasts several commands that wait for a leader.
const resenderTimeout = 5 * time.Second

// connect calls f with a new connection to the user's slot, if it gets one.
func (u *user) connect(f func(*connection)) {
	u.Name = "a Redis client of " + serversim.RedisAddress(u.slot)
	c := &connection{user: u, slot: u.slot}
	c.conn.Timeout = func() time.Duration { return pick(u.Random, u.Timeout(), resenderTimeout) }
	c.conn.Dial = func() (net.Conn, error) {
		ctx, cancel := u.WithTimeout()
		defer cancel()
		return u.history.cluster.DialRedis(ctx, c.slot)
	}
	err := c.conn.Connect()
	if err != nil {
		return
	}
	defer c.conn.Close()

	if u.oneIn(8) {
		c.send("HELLO", "3")
	}
	if u.together != nil {
		u.together()
	}
	f(c)
}

// send makes one round trip. The reply is empty if it was lost.
func (c *connection) send(words ...string) *respclient.Reply {
	return &c.conn.Replies(respclient.Append(nil, words...), 1)[0]
}

func (c *connection) succeeds(words ...string) bool { return replyText(c.send(words...)) == okReply }

// beginRedis begins the request for a command. The premise, unless it is nil, must hold when the command takes effect.
func (c *connection) beginRedis(command *redisCommand, premise func(*trial)) *request {
	r := c.begin(command.String(), true, func(t *trial) {
		if premise != nil {
			premise(t)
		}
		command.compare(t, false)
	})
	r.connection = c
	r.script = command.hasScript()
	r.mark = command.mark
	return r
}

// redisRefusals are the codes of the errors that blame the cluster or the connection, and promise that nothing was done.
var redisRefusals = []string{"-CLUSTERDOWN", "-BUSY", "-OOM", "-NOAUTH", "-CONFLICT", "-EXECABORT", "-NOSCRIPT"}

const serialReusedReply = "-ERR the session has used this serial"

// outcomeOf returns what a reply claims. The model must predict any error that is not a refusal.
func (c *connection) outcomeOf(reply *respclient.Reply) caller.Outcome {
	if reply.Raw == "" || strings.HasPrefix(reply.Raw, "-UNKNOWN") {
		return unknown
	}
	if reply.Raw[0] != '-' {
		return acknowledged
	}

	has := func(text string) bool { return strings.Contains(reply.Raw, text) }
	// Redis has no code for the limits of sizes, memory and sessions.
	tooLarge := c.mayRefuseSize() && (has("too large") || has("too many") || has("MiB"))
	forSession := has("cannot be used with ONCE") || has(serialReusedReply)
	unauthenticated := c.world.Plan.Secure && has("Protocol error")
	if slices.ContainsFunc(redisRefusals, has) || has("nothing was done") || tooLarge || forSession || unauthenticated {
		return refused
	}
	return acknowledged
}

// finishRedis records the reply to a command. That to EXEC is null if a watched key has changed.
func (c *connection) finishRedis(r *request, command *redisCommand, reply *respclient.Reply) {
	outcome, text := c.outcomeOf(reply), replyText(reply)
	if command.words[0] == "MULTI" && text == nullReply {
		outcome = refused
	}
	if strings.HasPrefix(text, serialReusedReply) {
		r.checkSerialReused()
	}
	if strings.HasPrefix(text, "-OOM") {
		r.quotaBytes = command.bytes()
	}
	if outcome == acknowledged && command.got == nil {
		command.answer(reply, math.MaxInt)
	}
	r.finish(outcome, text)
}

// bytes returns about how much the command could add to the store, unless it copies a value.
func (c *redisCommand) bytes() (size int) {
	for _, word := range c.words {
		size += len(word) + kv.KeyOverheadBytes
	}
	for _, part := range c.parts {
		size += part.bytes()
	}
	return size
}

// segmentBytes is a length up to which a pipeline arrives at once.
const segmentBytes = 1000

// pipeline sends commands without waiting for replies. The premise is that of beginRedis.
func (c *connection) pipeline(premise func(*trial), commands ...*redisCommand) (requests []*request) {
	var wire []byte
	var lines [][]string
	var ends []int // of each command's lines
	for _, command := range commands {
		if name := command.words[0]; (name == "DEL" || name == "UNLINK") && len(command.words) < kv.TxnWritesMax {
			command.mark = c.newMark()
			command.words = append(command.words, command.mark)
		}
		requests = append(requests, c.beginRedis(command, premise))
		lines = append(lines, command.words)
		if command.words[0] == "MULTI" {
			for _, part := range command.parts {
				lines = append(lines, part.words)
			}
			lines = append(lines, []string{"EXEC"})
		}
		ends = append(ends, len(lines))
	}
	for _, words := range lines {
		wire = respclient.Append(wire, words...)
	}
	replies := c.conn.Replies(wire, len(lines))

	var previous *request
	start := 0
	for i, r := range requests {
		c.finishRedis(r, commands[i], &replies[ends[i]-1])
		if slices.ContainsFunc(replies[start:ends[i]-1], func(r respclient.Reply) bool { return strings.HasPrefix(r.Raw, "-") }) {
			r.forbid("one of its commands was not queued")
		}
		if strings.HasPrefix(replies[0].Raw, "-CLUSTERDOWN") && len(wire) < segmentBytes && !slices.Contains(commands[i].words, "PING") {
			r.forbid("libraries resend a pipeline that begins with CLUSTERDOWN")
		}

		r.after = previous
		if r.outcome == acknowledged {
			previous = r
		}
		start = ends[i]
	}
	return requests
}

func (u *user) redisRead() {
	u.connect(func(c *connection) { c.pipeline(nil, newRedisCommand(u.drawCommand(u.mix.redisReads, true)...)) })
}

func (u *user) redisWrite() {
	u.connect(func(c *connection) { c.pipeline(nil, newRedisCommand(u.drawCommand(u.mix.redisWrites, true)...)) })
}

// redisPlainWrite sends a write without a condition. Only those can share an entry with the commands of other clients.
func (u *user) redisPlainWrite() {
	plain := []string{"SET key value", "APPEND key value", "INCRBY key delta"}
	u.connect(func(c *connection) { c.pipeline(nil, newRedisCommand(u.drawCommand(plain, true)...)) })
}

func (u *user) redisPipeline() {
	u.connect(func(c *connection) {
		for range pick(u.Random, 1, 1, 2) {
			var commands []*redisCommand
			for range 1 + u.Random.IntN(5) {
				commands = append(commands, pick(u.Random, u.drawPart, u.drawPart, u.drawPart, u.drawPart, u.drawMulti)(10))
			}
			c.pipeline(nil, commands...)
		}
	})
}

// redisScripts sends scripts, alone or within transactions.
func (u *user) redisScripts() {
	u.connect(func(c *connection) {
		var commands []*redisCommand
		for range 1 + u.Random.IntN(3) {
			command := pick(u.Random, u.drawScript(), u.drawScript(), u.drawMulti(2))
			if command.words[0] == "EVAL" && u.oneIn(4) {
				command.words[0] = "EVALSHA"
				command.words[1] = scriptSHA
			}
			commands = append(commands, command)
		}
		c.pipeline(nil, commands...)
	})
}

// watch sends WATCH once or twice, and lets other clients write after each. It returns what the transaction then depends on, and
// whether that may run at all: a client that pipelines learns too late that a WATCH was refused.
func (c *connection) watch() (premise func(*trial), guarded bool) {
	since := map[string]int{}
	var keys []string
	guarded = true
	for range pick(c.Random, 1, 1, 2) {
		watched := pick(c.Random, []string{c.key()}, []string{c.key(), c.key()})
		guarded = c.succeeds(append([]string{"WATCH"}, watched...)...) && guarded
		for _, key := range watched {
			if !slices.Contains(keys, key) {
				keys = append(keys, key)
				since[key] = c.position()
			}
		}
		c.think()
	}

	return func(t *trial) {
		for _, key := range keys {
			t.requireUnchanged(key, since[key])
		}
	}, guarded
}

// redisWatch runs transactions under WATCH. Some contain a mistake, or are discarded.
func (u *user) redisWatch() {
	u.connect(func(c *connection) {
		for range pick(u.Random, 1, 1, 2) {
			premise, guarded := c.watch()
			multi := u.drawMulti(8)
			if u.oneIn(10) {
				multi.parts = append(multi.parts, newRedisCommand(pick(u.Random, "MSET", "FLUSHALL")))
				guarded = false
			}
			if u.oneIn(10) {
				c.conn.Pipeline("MULTI", "SET "+firstKey+" "+u.word(), "DISCARD")
				continue
			}

			r := c.pipeline(premise, multi)[0]
			if !guarded {
				r.forbid("a WATCH or one of its commands has failed")
			}
		}
	})
}

// redisTransaction runs interactive transactions, which it may abandon. Each begins with BEGIN, or is open under AUTOCOMMIT OFF.
func (u *user) redisTransaction() {
	u.connect(func(c *connection) {
		manual := u.oneIn(3)
		open := !manual || c.succeeds("AUTOCOMMIT", "OFF")
		for open && (manual || c.succeeds("BEGIN")) {
			end := pick(u.Random, "COMMIT", "COMMIT", "COMMIT", "COMMIT", "ROLLBACK", "RESET", "AUTOCOMMIT ON")
			c.interact(end)
			open = (end == "COMMIT" || end == "ROLLBACK") && u.oneIn(3)
		}
		c.send("COMMIT") // nothing is left to commit
	})
}

// interact sends the commands of an open transaction, and then its end. If that commits, all replies must still hold.
func (c *connection) interact(end string) {
	var premise func(*trial)
	guarded := true
	if c.oneIn(5) {
		premise, guarded = c.watch()
	}

	whole := newRedisCommand("BEGIN")
	whole.parts = []*redisCommand{}
	for range 1 + c.Random.IntN(4) {
		part := c.drawPart(8)
		reply := c.send(part.words...)
		if c.outcomeOf(reply) == acknowledged { // a refused command leaves the transaction as it was
			part.answer(reply, c.position())
			whole.parts = append(whole.parts, part)
		}
		if c.oneIn(3) {
			c.think()
		}
	}

	r := c.beginRedis(whole, premise)
	r.connection = nil // its commit has an entry of its own
	reply := c.send(strings.Fields(end)...)
	r.finish(c.outcomeOf(reply), replyText(reply))
	switch {
	case end == "ROLLBACK" || end == "RESET":
		r.outcome = refused
	case !guarded || (r.outcome == acknowledged && replyText(reply) != okReply):
		r.forbid("a WATCH has failed, or the reply is unexpected")
	}
}

// redisSession sends writes with ONCE.
func (u *user) redisSession() {
	call := func(words ...string) (reply *respclient.Reply) {
		reply = new(respclient.Reply)
		u.connect(func(c *connection) { reply = c.send(words...) })
		return reply
	}
	r := u.begin("SESSION NEW", false, nil)
	opened := call("SESSION", "NEW")
	outcome, _ := caller.OfRedis(cmp.Or(opened.String(), respclient.Lost))
	if !u.opened(r, outcome, uint64(number(opened.Text))) {
		return
	}

	c := &connection{user: u}
	draw := func(fresh bool) (*request, attempt) {
		command := newRedisCommand(u.drawCommand(u.mix.redisWrites, false)...)
		if fresh {
			command.words = []string{"SET", u.key(), u.word()}
		}
		r := c.beginRedis(command, nil)
		r.connection = nil // it has an entry of its own
		return r, func(session, serial uint64) string {
			reply := call(append([]string{"ONCE", fmt.Sprint(session), fmt.Sprint(serial)}, command.words...)...)
			c.finishRedis(r, command, reply)
			if c.outcomeOf(reply) != acknowledged {
				return ""
			}
			return replyText(reply)
		}
	}
	u.useSession(uint64(number(opened.Text)), draw, func() bool { return replyText(call("SESSION", "CLOSE", opened.Text)) == okReply })
}

// redisInspections are commands that change no key, with a part of their replies.
var redisInspections = [][2]string{
	{"CLIENT INFO", "$id="}, {"COMMAND", "*"}, {"CONFIG GET databases", "$databases"}, {"ROLE", "*3"}, {"INFO raft keyspace", "raft_term:"},
	{"RAFT STATUS", "$term :"}, {"RAFT MEMBERS", "$"}, {"RAFT LEADER", "$id :"}, {"RAFT PROMOTE 9999", "-"}, {"SCRIPT FLUSH", okReply},
}

// redisRarity sends a command on all keys, one with very many keys, an invalid one, or one that inspects the replica.
func (u *user) redisRarity() {
	u.connect(func(c *connection) {
		switch n := u.Random.IntN(8); {
		case n < 2:
			c.scan()
		case n < 4 && u.listsAtomically():
			c.pipeline(nil, newRedisCommand("KEYS", keyPrefix+"*"))
		case n == 4 && u.mix.ownsStore:
			c.pipeline(nil, newRedisCommand(pick(u.Random, "DBSIZE", "DBSIZE", "FLUSHDB", "FLUSHALL")))
		case n == 5 && u.hasVersion(wideVersion):
			name := pick(u.Random, "MGET", "EXISTS", "DEL", "MSET")
			wide := newRedisCommand(name)
			for range kv.TxnWritesMax + u.Random.IntN(2) {
				wide.words = append(wide.words, u.key())
				if name == "MSET" {
					wide.words = append(wide.words, u.number())
				}
			}
			c.pipeline(nil, pick(u.Random, wide, &redisCommand{words: []string{"MULTI"}, parts: []*redisCommand{wide}}))
		case n == 6:
			r := u.begin("an invalid SET", false, nil)
			options := pick(u.Random, "NX XX", "EX 0", "PX soon", "EX 1 KEEPTTL", "IFEQ")
			r.finish(caller.OfRedis(c.conn.Pipeline(fmt.Sprint("SET ", firstKey, " ", u.word(), " ", options))[0]))
			r.forbid("its options are " + options)
		default:
			inspection := pick(u.Random, redisInspections...)
			reply := c.send(strings.Fields(inspection[0])...)
			if c.outcomeOf(reply) == acknowledged && !strings.Contains(reply.String(), inspection[1]) && !u.world.Plan.Secure {
				u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s answers %s with %.300q", u.Name, inspection[0], reply))
			}
		}
	})
}

// listsAtomically reports whether KEYS reads one state. A long listing does so only if the replica can copy the store.
func (l *workload) listsAtomically() bool {
	return !l.world.Plan.Lowers("kvserver/internal/redisapi.smallListingBytes") || (!l.wrapsStore() && !l.world.Plan.Durable)
}

// scan follows the cursors of SCAN. Each page is a request of its own.
func (c *connection) scan() {
	scan := kv.Command{Op: kv.OpScan, Key: []byte(keyPrefix), End: kv.PrefixEnd([]byte(keyPrefix)), Limit: uint32(1 + c.Random.IntN(3))}
	for cursor := "0"; ; {
		page := c.beginCommand("SCAN", scan)
		page.project = func(want *kv.Reply) {
			for i, item := range want.Items {
				want.Items[i] = kv.Item{Key: item.Key}
			}
		}
		reply := c.send("SCAN", cursor, "MATCH", keyPrefix+"*", "COUNT", fmt.Sprint(scan.Limit))
		if len(reply.Elements) != 2 {
			page.finish(refused, replyText(reply))
			return
		}

		cursor = reply.Elements[0].Text
		got := &kv.Reply{Status: kv.StatusOK, More: cursor != "0"}
		for _, key := range reply.Elements[1].Elements {
			got.Items = append(got.Items, kv.Item{Key: []byte(key.Text)})
			scan.Key = kv.NextKey([]byte(key.Text))
		}
		page.reply(got)
		if !got.More || len(got.Items) == 0 {
			return
		}
	}
}
