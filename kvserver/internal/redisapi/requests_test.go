package redisapi

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The tests in this file cross the kinds of request with each other, and with what another client does meanwhile.

const (
	writeScript = "return(redis.call('set',KEYS[1],(redis.call('get',KEYS[1])or'')..'2'))"
	readScript  = "return(redis.call('get','k'))"
)

// Every command that uses keys is in one of these lists. They use the keys k and kb.
var (
	everyWrite = onKey(slices.Concat(batchedWrites, []string{
		"INCRBYFLOAT @ 2", "SETRANGE @ 1 2", "RENAME @ @b", "RENAMENX @ @b", "RENAMENX @b @", "COPY @b @", "COPY @ @b REPLACE",
		"SET @ 2 IFNE 7", "SET @ 2 IFDEQ " + digestOfOne, "SET @ 2 IFDNE " + digestOfOne, "DELEX @ IFNE 7",
		"DELEX @ IFDEQ " + digestOfOne, "DELEX @ IFDNE " + digestOfOne, "EXPIRE @ 1000 XX LT", "EXPIRE @ 0 XX",
		"EXPIREAT @ 4000000000 GT", `EVAL "` + writeScript + `" 1 @`, "EVALSHA " + shaOf(writeScript) + " 1 @",
	}))
	everyRead = []string{
		"GET k", "MGET kb k", "STRLEN k", "GETRANGE k 0 -1", "SUBSTR k 0 -1", "DIGEST k", "EXISTS k", "TOUCH k", "TYPE k", "TTL k",
		"PTTL k", "EXPIRETIME k", "PEXPIRETIME k", `EVAL_RO "` + readScript + `" 1 k`, "EVALSHA_RO " + shaOf(readScript) + " 0",
		"EXISTS" + strings.Repeat(" k", kv.TxnReadsMax+1), "MGET" + strings.Repeat(" k", kv.TxnReadsMax+1),
	}
	everyKeyspaceCommand = []string{"KEYS *", "SCAN 0", "SCAN 0 MATCH k* COUNT 5 TYPE string", "DBSIZE", "FLUSHDB", "FLUSHALL"}

	digestOfOne = string(digestOf([]byte("1")))
)

func onKey(commands []string) []string {
	return strings.Split(strings.ReplaceAll(strings.Join(commands, ";"), "@", "k"), ";")
}

func shaOf(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

func TestRequestsIncludeEveryCommand(t *testing.T) {
	listed := map[string]bool{"cluster": true} // it reads no key
	for _, command := range slices.Concat(everyWrite, everyRead, everyKeyspaceCommand) {
		listed[strings.ToLower(strings.Fields(command)[0])] = true
	}
	for name, c := range commandTable() {
		if c.flags&(flagRead|flagWrite) != 0 && !listed[name] {
			t.Errorf("%s is in no list", name)
		}
	}
}

// inForm returns the commands of a form, which are separated by semicolons. @ stands for command.
func inForm(form, command string) []string {
	return strings.Split(strings.ReplaceAll(form, "@", command), ";")
}

// twoClients is a replica in virtual time, with the client under test and another one.
type twoClients struct {
	own, other *testkit.RedisClient
}

func startTwoClients(t *testing.T, m replica.StateMachine) twoClients {
	r := serveInBubble(t, testkit.StartBubble(t, m).Servers[0], store.Options{})
	c := twoClients{connectTo(t, r), connectTo(t, r)}
	loadScripts(c.own)
	return c
}

func loadScripts(c *testkit.RedisClient) {
	pipe(c, array("SCRIPT", "LOAD", writeScript), array("SCRIPT", "LOAD", readScript))
}

// The states in which a key begins.
const present, absent = "SET @ 1 EX 5000", "DEL @"

// reset gives a key one of those states, and all other keys their first values.
func (c twoClients) reset(key, state string) {
	pipe(c.other, append([]string{"SET k 1 EX 5000", "SET kb 3", "DEL n"}, inForm(state, key)...)...)
}

// state returns the values of the keys, and the time to live of k to the nearest 100 s.
func (c twoClients) state() string {
	replies := pipe(c.other, "MGET k kb n", "TTL k")
	var seconds int64
	_, _ = fmt.Sscanf(replies[1], ":%d", &seconds) // TTL always replies with a number
	return fmt.Sprint(replies[0], ", TTL ", (seconds+50)/100*100)
}

// interlude is what the other client does to a key, for which @ stands, after the first has seen it.
type interlude struct {
	state, commands string
	changes         bool
}

var interludes = []interlude{
	{present, "SET unrelated 1", false},
	{present, "SET @ 1 KEEPTTL", true},
	{present, "DEL @", true},
	{absent, "DEL @ unrelated", false},
	{absent, "SET @ 7", true},
	{absent, "SET @ 7;DEL @", true},
}

// guard is a way to make a write depend on a key. In before, @ stands for that key, and in after for the write.
type guard struct{ key, before, after string }

// check runs a write under a guard, and expects the state that the write leaves without one, or else no effect.
func (g guard) check(t *testing.T, c twoClients, i interlude, write, written string) {
	t.Helper()
	c.reset(g.key, i.state)
	pipe(c.own, inForm(g.before, g.key)...)
	for _, command := range inForm(i.commands, g.key) {
		c.other.Do(command)
	}
	want := written
	if i.changes {
		want = c.state()
	}

	replies := pipe(c.own, inForm(g.after, write)...)
	last := replies[len(replies)-1]
	aborted := last == "*-1" || strings.HasPrefix(last, "-CONFLICT")
	if got := c.state(); aborted != i.changes || got != want {
		t.Fatalf("%s under %+v, with %+v: the replies are %q, and the state is %q instead of %q", write, g, i, replies, got, want)
	}
}

// checkGuards crosses guards with writes and interludes.
func checkGuards(t *testing.T, guards []guard, writes []string) {
	synctest.Test(t, func(t *testing.T) {
		c := startTwoClients(t, kv.New(kv.DefaultLimits()))
		for _, write := range writes {
			written := map[string]string{} // by the first state of k
			for _, state := range []string{present, absent} {
				c.reset("k", state)
				c.own.Do(write)
				written[state] = c.state()
			}

			for _, i := range interludes {
				for _, g := range guards {
					if g.key == "k" {
						g.check(t, c, i, write, written[i.state])
					} else {
						g.check(t, c, i, write, written[present])
					}
				}
			}
		}
	})
}

func TestRequestsWriteOnlyIfTheGuardHolds(t *testing.T) {
	t.Parallel()
	checkGuards(t, []guard{
		{"k", "WATCH @", "MULTI;@;EXEC"},
		{"g", "WATCH unused @", "MULTI;@;EXEC"},
		{"g", "WATCH @;WATCH unused", "MULTI;@;GET k;EXEC"},
		{"k", "WATCH @", "WATCH k;MULTI;PING;@;EXEC"},
		{"k", "WATCH @", "BEGIN;@;COMMIT"},
		{"k", "BEGIN;GET @", "@;COMMIT"},
		{"g", "AUTOCOMMIT OFF;GET @", "@;AUTOCOMMIT ON"},
	}, everyWrite)
}

// Whatever reads a key in an open transaction guards it, even if the transaction writes nothing.
func TestRequestsGuardWhatTheyRead(t *testing.T) {
	t.Parallel()
	guards := []guard{{"k", "WATCH @", "MULTI;@;EXEC"}, {"k", "BEGIN;WATCH @", "@;COMMIT"}}
	for _, read := range everyRead {
		guards = append(guards, guard{"k", "BEGIN;" + read, "@;COMMIT"})
	}
	checkGuards(t, guards, []string{"SET n 1", "GET kb", "PING"})
}

// A command's own condition decides the same in every form of request.
func TestRequestsObeyTheirConditions(t *testing.T) {
	t.Parallel()
	states := [3]string{absent, present, "SET @ 7"}
	conditional := map[string][3]bool{ // whether it writes in each state
		"SET k 2 NX": {0: true}, "SETNX k 2": {0: true}, "MSETNX n 2 k 2": {0: true}, "COPY kb k": {0: true}, "RENAMENX kb k": {0: true},
		"SET k 2 XX": {1: true, 2: true}, "SET k 2 IFEQ 1": {1: true}, "SET k 2 IFNE 1": {0: true, 2: true}, `SET k 2 IFEQ ""`: {},
		"SET k 2 IFDEQ " + digestOfOne: {1: true}, "SET k 2 IFDNE " + digestOfOne: {0: true, 2: true},
		"DELIFEQ k 1": {1: true}, "DELEX k IFEQ 1": {1: true}, "DELEX k IFNE 1": {2: true},
		"DELEX k IFDEQ " + digestOfOne: {1: true}, "DELEX k IFDNE " + digestOfOne: {2: true},
		"EXPIRE k 1000 NX": {2: true}, "EXPIRE k 1000 XX": {1: true}, "EXPIRE k 1000 GT": {}, "EXPIRE k 9000 GT": {1: true},
		"EXPIRE k 1000 LT": {1: true, 2: true}, "EXPIRE k 9000 LT": {2: true}, "EXPIRE k 1000 XX LT": {1: true},
	}
	synctest.Test(t, func(t *testing.T) {
		c := startTwoClients(t, kv.New(kv.DefaultLimits()))
		for command, writes := range conditional {
			for _, form := range []string{"@", "INCR m;@", "MULTI;@;EXEC", "MULTI;INCR m;@;EXEC", "BEGIN;@;COMMIT"} {
				for i, state := range states {
					c.reset("k", state)
					before := c.state()
					replies := pipe(c.own, inForm(form, command)...)
					if after := c.state(); (after != before) != writes[i] {
						t.Errorf("%q: the replies are %q, and %q has become %q", inForm(form, command), replies, before, after)
					}
				}
			}
		}
	})
}

// If another write enters the log after the replica has read the keys of a request, the request acts as if it had come second.
func TestRequestsAreOvertaken(t *testing.T) {
	t.Parallel()
	put, remove := kv.Command{Op: kv.OpPut, Key: []byte("k"), Value: []byte("7")}, kv.Command{Op: kv.OpDelete, Key: []byte("k")}
	races := []struct {
		state, command string
		rival          *kv.Command // does the same as command
	}{{present, "SET k 7", &put}, {absent, "SET k 7", &put}, {present, "DEL k", &remove}}

	synctest.Test(t, func(t *testing.T) {
		m := &rivalMachine{Machine: kv.New(kv.DefaultLimits()), once: true}
		c := startTwoClients(t, m)
		for _, write := range everyWrite {
			for _, form := range []string{"@", "INCR n;@", "MULTI;@;INCR n;EXEC"} {
				for _, race := range races {
					commands := inForm(form, write)
					c.reset("k", race.state)
					m.rival.Store(race.rival)
					got := fmt.Sprint(pipe(c.own, commands...), c.state())
					overtaken := m.rival.Swap(nil) == nil // otherwise the request has found nothing to write

					c.reset("k", race.state)
					if overtaken {
						c.other.Do(race.command)
					}
					if want := fmt.Sprint(pipe(c.own, commands...), c.state()); got != want {
						t.Errorf("%q, after %s and overtaken by %s:\n got %s\nwant %s", commands, race.state, race.command, got, want)
					}
				}
			}
		}
	})
}

// A client that has lost the reply to ONCE gets it on another connection, whatever has happened since. Nothing is written again.
func TestRequestsAreRetriedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startTwoClients(t, kv.New(kv.DefaultLimits()))
		session, serial := c.own.Do("SESSION NEW")[1:], 0
		for _, write := range everyWrite {
			for _, i := range interludes {
				c.reset("k", i.state)
				untouched := c.state()
				want := c.own.Do(write) + c.state()

				c.reset("k", i.state)
				serial++
				once := fmt.Sprint("ONCE ", session, " ", serial, " ", write)
				first := c.own.Do(once)
				if strings.HasSuffix(first, "cannot be used with ONCE") {
					want = first + untouched
				}
				if got := first + c.state(); got != want {
					t.Errorf("%s, after %s: got %q, want %q", once, i.state, got, want)
				}

				pipe(c.other, inForm(i.commands, "k")...)
				want = first + c.state()
				if got := c.other.Do(once) + c.state(); got != want {
					t.Errorf("the retry of %s, with %+v: got %q, want %q", once, i, got, want)
				}
			}
		}
	})
}

// A replica that has missed a write answers nothing from its own state. That includes the writes that would find nothing to do.
func TestRequestsAtAReplicaThatIsCutOff(t *testing.T) {
	t.Parallel()
	requests := append([]string{"WATCH k"}, everyKeyspaceCommand...)
	for _, read := range everyRead {
		requests = append(requests, read, read+";"+read, "MULTI;"+read+";EXEC", "MULTI;PING;"+read+";EXEC", "BEGIN;"+read)
	}
	for _, write := range everyWrite {
		requests = append(requests, write, "MULTI;"+write+";GET k;EXEC")
	}

	for role, offset := range map[string]int{"leader": 0, "follower": 1} {
		synctest.Test(t, func(t *testing.T) {
			b := testkit.StartBubble(t, kv.New(kv.DefaultLimits()), kv.New(kv.DefaultLimits()), kv.New(kv.DefaultLimits()))
			position := (b.Leader() + offset) % 3
			stale := serveInBubble(t, b.Servers[position], store.Options{})
			current := connectTo(t, serveInBubble(t, b.Servers[(position+1)%3], store.Options{}))
			first := connectTo(t, stale)
			loadScripts(first)
			converse(t, first, [][2]string{{"SET k 1", "+OK"}, {"GET k", "$1 1"}})
			pipe(first, everyRead...) // in case the replica remembers them
			b.CutOff(position)
			for current.Do("MSET k 7 kb 7") != "+OK" {
				time.Sleep(time.Millisecond)
			}

			var clients []*testkit.RedisClient
			for _, request := range requests {
				c := connectTo(t, stale)
				c.Send(strings.ReplaceAll(request, ";", "\r\n"))
				clients = append(clients, c)
			}
			for i, c := range clients {
				var last string
				for range strings.SplitSeq(requests[i], ";") {
					last = c.Reply()
				}
				if code, _, _ := strings.Cut(last, " "); !slices.Contains([]string{"-CLUSTERDOWN", "-BUSY", "-UNKNOWN"}, code) {
					t.Errorf("at the %s, %.80s gets %.80q", role, requests[i], last)
				}
			}
		})
	}
}

func ask(t *testing.T, c *testkit.RedisClient, words ...string) respclient.Reply {
	t.Helper()
	c.Send(array(words...))
	r, err := respclient.Read(c.In)
	if err != nil || r.Raw[0] == '-' {
		t.Fatalf("%s: %q, %v", words[0], r.Raw, err)
	}
	return r
}

func textsOf(r respclient.Reply) (texts []string) {
	for _, element := range r.Elements {
		texts = append(texts, element.Text)
	}
	return texts
}

// The commands that read the store in parts return each key once.
func TestRequestsCrossParts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startTwoClients(t, kv.New(kv.DefaultLimits())).own
		for _, data := range testkit.Datasets() {
			keys := data.Keys
			ask(t, c, "MSET", "a", "before", "z", "after")
			var values []string
			for chunk := range slices.Chunk(keys, data.KeysPerWrite) {
				words := []string{"MSET"}
				for _, key := range chunk {
					words = append(words, key, data.Value(key))
					values = append(values, data.Value(key))
				}
				ask(t, c, words...)
			}
			check := func(what string, got, want []string) {
				if !slices.Equal(got, want) {
					t.Errorf("%s of %s: the %d elements differ from the %d expected", what, data.Name, len(got), len(want))
				}
			}

			for _, pattern := range []string{"p/*", "?/*"} {
				check("KEYS "+pattern, textsOf(ask(t, c, "KEYS", pattern)), keys)
				for _, count := range data.PageSizes {
					var found []string
					for cursor, more := "0", true; more && len(found) <= len(keys); more = cursor != "0" {
						page := ask(t, c, "SCAN", cursor, "MATCH", pattern, "COUNT", fmt.Sprint(count))
						cursor = page.Elements[0].Text
						found = append(found, textsOf(page.Elements[1])...)
					}
					check(fmt.Sprint("SCAN ", pattern, " by ", count), found, keys)
				}
			}

			check("MGET", textsOf(ask(t, c, append([]string{"MGET"}, keys...)...)), values)
			for _, name := range []string{"EXISTS", "DEL"} {
				if got := ask(t, c, append([]string{name}, keys...)...).Text; got != fmt.Sprint(len(keys)) {
					t.Errorf("%s of %s: got %s, want %d", name, data.Name, got, len(keys))
				}
			}
		}
	})
}

// slowReader takes a millisecond for each query, so that a write can come between two.
type slowReader struct{ *kv.Machine }

func (m slowReader) Query(query, reply []byte) []byte {
	time.Sleep(time.Millisecond)
	return m.Machine.Query(query, reply)
}

// A request that reads in parts sees all of another client's write, or none of it.
func TestRequestsInPartsAreAtomic(t *testing.T) {
	t.Parallel()
	const undeclared = `EVAL_RO "return {redis.call('get', 'first'), redis.call('get', 'last')}" 0`
	synctest.Test(t, func(t *testing.T) {
		c := startTwoClients(t, slowReader{kv.New(kv.DefaultLimits())})
		pipe(c.own, fmt.Sprint("SETRANGE a ", kv.ValueBytesMax-1, " x"), "COPY a b")
		for _, request := range []string{
			"MGET first a b last", "MULTI;GET first;STRLEN a;STRLEN b;GET last;EXEC", undeclared, "MULTI;PING;" + undeclared + ";EXEC",
		} {
			for delay := time.Millisecond / 2; delay < 5*time.Millisecond; delay += time.Millisecond {
				c.other.Do("MSET first old last old")
				time.AfterFunc(delay, func() { c.other.Send("MSET first new last new") })
				replies := pipe(c.own, strings.Split(request, ";")...)
				c.other.Reply()
				if last := replies[len(replies)-1]; strings.Count(last, "old") != 2 && strings.Count(last, "new") != 2 {
					t.Errorf("%s, with a write after %v: got %q", request, delay, strings.ReplaceAll(last, "\x00", ""))
				}
			}
		}
	})
}

// A request may fail or start again after its first write. Its effect is the same when it shares a transaction of the store
// with another client's request.
func TestRequestsShareACommit(t *testing.T) {
	t.Parallel()
	incrementAnd := func(rest string) string { return `EVAL "redis.call('incr', 'n') ` + rest + `" 1 n` }
	brief := incrementAnd("")
	increments := map[string]int{"INCR n": 1, "INCRBYFLOAT n 1": 1, "MULTI;INCR n;INCR text;" + brief + ";EXEC": 2}
	for script, kept := range map[string]int{
		brief: 1,
		incrementAnd("redis.call('incr', 'text')"):                            1, // an error keeps the earlier writes
		incrementAnd(fmt.Sprint("for i = 1, ", briefLimits.Steps, " do end")): 1,
		incrementAnd(fmt.Sprint("string.rep('x', ", 2*fullLimits.Bytes, ")")): 0,
	} {
		increments[script] = kept
		increments[brief+";"+script] = 1 + kept
		increments["MULTI;INCR n;"+script+";EXEC"] = 2 * kept
	}

	synctest.Test(t, func(t *testing.T) {
		r := serveInBubble(t, testkit.StartBubble(t, slowReader{kv.New(kv.DefaultLimits())}).Servers[0], store.Options{})
		clients := []*testkit.RedisClient{connectTo(t, r), connectTo(t, r), connectTo(t, r)}
		for request, own := range increments {
			// The later two wait together while the first one reads its key.
			for _, requests := range [][]string{{brief, request, brief}, {brief, brief, request}} {
				clients[0].Do("MSET n 0 text x")
				for i, c := range clients {
					c.Send(strings.ReplaceAll(requests[i], ";", "\r\n"))
					synctest.Wait()
				}
				var replies []string
				for i, c := range clients {
					for range strings.SplitSeq(requests[i], ";") {
						replies = append(replies, c.Reply())
					}
				}
				if got := ask(t, clients[0], "GET", "n").Text; got != fmt.Sprint(own+2) {
					t.Errorf("%q: the replies are %q, and n is %s instead of %d", requests, replies, got, own+2)
				}
			}
		}
	})
}
