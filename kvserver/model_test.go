package kvserver

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

var (
	modelSeeds = flag.Int("model-seeds", testsize.Pick(1, 5), "how many seeds TestEveryAnswerIsTrue runs")
	modelBase  = flag.Uint64("model-base", 1, "its first seed")
)

// claim is what an answer says about the effect of a request.
type claim string

const (
	applied claim = "applied exactly once"
	refused claim = "no effect"
	unknown claim = "unknown"
)

// operation increments counters that no other operation touches, so they show how often it was applied. The seed
// decides the operations and the faults; their interleaving is up to the scheduler.
type operation struct {
	name string
	a, b string // the counters; an operation that has one leaves b empty
	// doomed is set if the model says that the operation must not take effect.
	doomed bool
	claim  claim
}

// Clients of all protocols write through all replicas, while answers are lost and leaders change. Every answer must
// tell the truth about its effect, when it is given and at the end.
func TestEveryAnswerIsTrue(t *testing.T) {
	testsize.Slow(t)
	for seed := *modelBase; seed < *modelBase+uint64(*modelSeeds); seed++ {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			c := startFaulty(t)
			faults, stop := context.WithCancel(t.Context())
			var nemesis, workers sync.WaitGroup
			nemesis.Go(func() { c.changeLeaders(faults, rand.New(rand.NewPCG(seed, 0))) })
			all := make([][]operation, 8)
			for i := range all {
				w := newWorker(t, c, seed, i)
				workers.Go(func() { all[i] = w.run(4 * len(scripts)) })
			}
			workers.Wait()
			stop()
			nemesis.Wait()
			tally := map[claim]int{}
			for _, ops := range all {
				for i := range ops {
					tally[ops[i].claim]++
					c.verify(t, &ops[i])
				}
			}
			t.Log(tally)
			if len(tally) != 3 {
				t.Errorf("some kind of answer was never given; repeat with -model-base %d", seed)
			}
		})
	}
}

// verify compares an operation's counters with its claim.
func (c *faultyCluster) verify(t *testing.T, op *operation) {
	read := &kv.Command{Op: kv.OpTxn, Reads: [][]byte{[]byte(op.a), []byte(op.a)}}
	if op.b != "" {
		read.Reads[1] = []byte(op.b)
	}
	r, err := c.reliable.Do(t.Context(), read)
	if err != nil {
		t.Error(err)
		return
	}
	a, b := string(r.Items[0].Value), string(r.Items[1].Value)
	once, never := a == "1" && b == "1", a == "" && b == ""
	if !((once && op.claim != refused && !op.doomed) || (never && op.claim != applied)) {
		t.Errorf("%s (%s): the answer says %q, the model says doomed=%t, and the counters are %q and %q",
			op.name, op.a, op.claim, op.doomed, a, b)
	}
}

// worker is a client that speaks every protocol, over connections that lose answers.
type worker struct {
	t       *testing.T
	cluster *faultyCluster
	draw    *rand.Rand
	name    string
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
	web     *http.Client
	client  *client.Client
	at      int // the replica for the current operation
	redis   net.Conn
	replies *bufio.Reader
}

func newWorker(t *testing.T, c *faultyCluster, seed uint64, i int) *worker {
	w := &worker{t: t, cluster: c, draw: rand.New(rand.NewPCG(seed, uint64(i+1))), name: fmt.Sprint(i)}
	w.dial = lossyDialer(rand.New(rand.NewPCG(seed, uint64(100+i))))
	w.web = &http.Client{Transport: &http.Transport{DialContext: w.dial}}
	var err error
	w.client, err = client.New(client.Config{Addresses: c.web, Dial: w.dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.web.CloseIdleConnections)
	t.Cleanup(w.client.Close)
	return w
}

func (w *worker) run(n int) []operation {
	ops := make([]operation, n)
	for i, k := range w.draw.Perm(n) {
		op, script := &ops[i], scripts[k%len(scripts)]
		op.name, op.a, op.b = script.name, fmt.Sprint(w.name, "/", i, "/a"), fmt.Sprint(w.name, "/", i, "/b")
		w.at = w.draw.IntN(len(w.cluster.web))
		op.claim = script.run(w, op)
		w.hangUp()
		w.cluster.verify(w.t, op)
	}
	return ops
}

func (w *worker) coin() bool { return w.draw.IntN(2) == 0 }

// request makes an HTTP request, and returns the body and what it claims.
func (w *worker) request(method, path, body string, headers ...string) (string, claim) {
	q, err := http.NewRequest(method, "http://"+w.cluster.web[w.at]+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	q.Header.Set("Timeout-Ms", fmt.Sprint([]int{2, 30, 500, 500}[w.draw.IntN(4)]))
	for i := 0; i < len(headers); i += 2 {
		q.Header.Set(headers[i], headers[i+1])
	}
	r, err := w.web.Do(q)
	if err != nil {
		return "", unknown
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	var e struct{ Applied string }
	switch riot := strings.HasPrefix(path, "/riot"); {
	case err == nil && r.StatusCode == http.StatusOK:
		return string(text), applied
	case err == nil && json.Unmarshal(text, &e) == nil && (e.Applied == "no" || (riot && e.Applied == "")):
		return string(text), refused
	}
	return string(text), unknown
}

// command sends a Redis command, and returns the reply and what it claims.
func (w *worker) command(words ...string) (string, claim) {
	if w.redis == nil {
		conn, err := w.dial(w.t.Context(), "tcp", w.cluster.redis[w.at])
		if err != nil {
			return "", refused
		}
		w.redis, w.replies = conn, bufio.NewReader(conn)
	}
	text := fmt.Appendf(nil, "*%d\r\n", len(words))
	for _, word := range words {
		text = fmt.Appendf(text, "$%d\r\n%s\r\n", len(word), word)
	}
	_, _ = w.redis.Write(text) // reading fails too
	reply, err := testkit.ReadReply(w.replies)
	switch {
	case err != nil || strings.HasPrefix(reply, "-UNKNOWN"):
		return reply, unknown
	case reply[0] == '-' || reply == "*-1\r\n":
		return reply, refused
	}
	return strings.TrimSpace(reply), applied
}

// prepare sends commands that take effect only with a later one, and reports whether all have succeeded.
func (w *worker) prepare(commands ...[]string) bool {
	for _, words := range commands {
		if _, c := w.command(words...); c != applied {
			return false
		}
	}
	return true
}

func (w *worker) hangUp() {
	if w.redis != nil {
		_ = w.redis.Close()
		w.redis = nil
	}
}

// surely applies commands through a client that loses nothing.
func (w *worker) surely(commands ...kv.Command) (r client.Reply) {
	for i := range commands {
		var err error
		if r, err = w.cluster.reliable.Do(w.t.Context(), &commands[i]); err != nil {
			w.t.Error(err)
		}
	}
	return r
}

// guard returns a key for a transaction to read, which exists or not.
func (w *worker) guard(op *operation) string {
	key := op.a + "/guard"
	if w.coin() {
		w.surely(kv.Command{Op: kv.OpPut, Key: []byte(key)})
	}
	return key
}

// interfere may write a key that a transaction has read, and may leave it absent again. That dooms the transaction.
func (w *worker) interfere(op *operation, guard string) {
	key := []byte(guard)
	put := kv.Command{Op: kv.OpPut, Key: key}
	writes := [][]kv.Command{nil, nil, nil, {put}, {put, {Op: kv.OpDelete, Key: key}},
		{put, {Op: kv.OpDeleteRange, Key: key, End: kv.PrefixEnd(key)}}}[w.draw.IntN(6)]
	w.surely(writes...)
	op.doomed = op.doomed || len(writes) > 0
}

// inSession sends a request up to three times, at any replicas, and returns what the answers claim together.
func (w *worker) inSession(send func() claim) claim {
	outcome := refused
	for range 3 {
		if c := send(); c == applied || (c == unknown && outcome == refused) {
			outcome = c
		}
		w.hangUp()
		w.at = w.draw.IntN(len(w.cluster.web))
	}
	return outcome
}

func claimOf(err error) claim {
	switch {
	case err == nil:
		return applied
	case errors.Is(err, client.ErrUnknown):
		return unknown
	}
	return refused
}

func (w *worker) context() context.Context {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Duration([]int{3, 50, 2000}[w.draw.IntN(3)])*time.Millisecond)
	w.t.Cleanup(cancel)
	return ctx
}

func words(all ...string) []string { return all }

func second(_ string, c claim) claim { return c }

var (
	large    = strings.Repeat("x", 400_000)
	tooLarge = strings.Repeat("x", kv.ValueBytesMax+1)
)

var scripts = []struct {
	name string
	run  func(*worker, *operation) claim
}{
	{"HTTP increment", func(w *worker, op *operation) claim {
		op.b = ""
		return second(w.request("POST", "/v1/kv/"+op.a+"?increment=1", ""))
	}},
	{"HTTP put with a condition", func(w *worker, op *operation) claim {
		conditions := [][]string{{"If-None-Match", "*"}, {"If-Match", `"0"`}, {"If-Match", "*"}, {"If-Match", ""},
			{"If-Match", `"1", "2"`}, {"Content-Range", "bytes 0-0/2"}}
		k := w.draw.IntN(len(conditions))
		op.b, op.doomed = "", k >= 2
		return second(w.request("PUT", "/v1/kv/"+op.a, "1", conditions[k]...))
	}},
	{"HTTP transaction", func(w *worker, op *operation) claim {
		more := []string{"", "", fmt.Sprintf(`,{"key":"%s/c","put":"x"},{"key":"%[1]s/c","increment":1}`, op.a),
			`,{"key":"c","put":"` + tooLarge + `"}`, strings.Repeat(`,{"key":"c","delete":true}`, kv.TxnWritesMax)}[w.draw.IntN(5)]
		op.doomed = more != ""
		return second(w.request("POST", "/v1/txn", fmt.Sprintf(`{"write":[{"key":%q,"increment":1},{"key":%q,"increment":1}%s]}`, op.a, op.b, more)))
	}},
	{"HTTP open transaction", func(w *worker, op *operation) claim {
		guard := w.guard(op)
		var opened struct{ Txn uint64 }
		if text, _ := w.request("POST", "/v1/txns", ""); json.Unmarshal([]byte(text), &opened) != nil {
			return refused
		}
		txn := fmt.Sprint("/v1/txns/", opened.Txn)
		text, read := w.request("GET", txn+"/kv/"+guard, "")
		if (read != applied && !strings.Contains(text, "no such key")) ||
			second(w.request("PUT", txn+"/kv/"+op.a, "1")) != applied || second(w.request("PUT", txn+"/kv/"+op.b, "1")) != applied {
			return refused
		}
		w.request("PUT", txn+"/kv/"+op.b, tooLarge)
		w.interfere(op, guard)
		return second(w.request("POST", txn, ""))
	}},
	{"HTTP session", func(w *worker, op *operation) claim {
		session := fmt.Sprint(w.surely(kv.Command{Op: kv.OpRegister}).Session)
		send := func(key string) claim {
			return second(w.request("POST", "/v1/kv/"+key+"?increment=1", "", "Session", session, "Serial", "1"))
		}
		op.doomed = w.coin() && send(op.b) == applied // the serial is used up
		op.b = ""
		return w.inSession(func() claim { return send(op.a) })
	}},
	{"riot", func(w *worker, op *operation) claim {
		op.b = ""
		return second(w.request("POST", "/riot?key="+op.a, "1"))
	}},
	{"INCR", func(w *worker, op *operation) claim {
		op.b = ""
		return second(w.command("INCR", op.a))
	}},
	{"MSET", func(w *worker, op *operation) claim {
		op.doomed = w.coin()
		if op.doomed {
			return second(w.command("MSET", op.a, "1", op.b, "1", "c", tooLarge))
		}
		return second(w.command("MSET", op.a, "1", op.b, "1"))
	}},
	{"WATCH and EXEC", func(w *worker, op *operation) claim {
		guard := w.guard(op)
		_, watched := w.command("WATCH", guard)
		if watched == unknown {
			return refused
		}
		op.doomed = watched == refused
		w.interfere(op, guard)
		// INCRBYFLOAT has to read first, which is another path.
		last := [][]string{{"INCR", op.b}, {"INCRBYFLOAT", op.b, "1"}}[w.draw.IntN(2)]
		if !w.prepare(words("MULTI"), words("INCR", op.a), last) {
			return refused
		}
		return second(w.command("EXEC"))
	}},
	{"BEGIN and COMMIT", func(w *worker, op *operation) claim {
		guard := w.guard(op)
		if !w.prepare(words("BEGIN"), words([]string{"GET", "WATCH"}[w.draw.IntN(2)], guard), words("INCR", op.a), words("INCR", op.b)) {
			return refused
		}
		if w.coin() { // a command that sets one key before it runs out of memory for the next
			if !w.prepare(words("SET", "large/1", large), words("SET", "large/2", large)) ||
				second(w.command("MSET", op.a, "half", "large/3", large)) != refused {
				return refused
			}
		}
		w.interfere(op, guard)
		return second(w.command("COMMIT"))
	}},
	{"ONCE", func(w *worker, op *operation) claim {
		session := fmt.Sprint(w.surely(kv.Command{Op: kv.OpRegister}).Session)
		op.doomed = w.coin() && second(w.command("ONCE", session, "1", "SET", op.b, "1")) == applied
		op.b = ""
		command := [][]string{{"INCR", op.a}, {"SET", op.a, "1", "EXAT", "4000000000"}}[w.draw.IntN(2)]
		return w.inSession(func() claim { return second(w.command(append(words("ONCE", session, "1"), command...)...)) })
	}},
	{"client transaction", func(w *worker, op *operation) claim {
		c := &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{
			{Op: kv.OpIncrement, Key: []byte(op.a), Delta: 1}, {Op: kv.OpIncrement, Key: []byte(op.b), Delta: 1}}}
		op.doomed = w.draw.IntN(4) == 0
		if op.doomed {
			c.Conditions = []kv.Condition{{Kind: kv.ConditionExists, Key: []byte(op.a)}}
		}
		r, err := w.client.Do(w.context(), c)
		if err == nil {
			err = r.Err()
		}
		return claimOf(err)
	}},
	{"client call", func(w *worker, op *operation) claim {
		op.b = ""
		_, err := w.client.Call(w.context(), "POST", "/v1/kv/"+op.a+"?increment=1", nil)
		return claimOf(err)
	}},
}
