package short

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// web uses the Go client, and plain HTTP without any retries.
type web struct {
	store
	shared, watching *client.Client
	single           []*client.Client // each knows one node
	plain, polling   *http.Client
}

func newWeb(r *run) *web {
	connect := func(from *streams.Host, nodes ...*node) *client.Client {
		c, _ := client.New(clientConfig(from, nodes)) // the addresses are valid
		return c
	}
	w := &web{store: newStore(r), shared: connect(r.host, r.nodes...), watching: connect(r.watchHost, r.nodes...),
		plain: plainClient(r.host), polling: plainClient(r.watchHost)}
	for _, n := range r.nodes {
		w.single = append(w.single, connect(r.host, n))
	}
	return w
}

func clientConfig(from *streams.Host, nodes []*node) client.Config {
	c := client.Config{Dial: dialer(from)}
	for _, n := range nodes {
		c.Addresses = append(c.Addresses, n.ip+httpPort)
	}
	return c
}

func plainClient(from *streams.Host) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: dialer(from), MaxIdleConnsPerHost: 8}}
}

// client returns a Go client. The shared one alone would soon talk only to the leader.
func (w *web) client() *client.Client {
	if oneIn(4) {
		return w.single[w.anyNode().site]
	}
	return w.shared
}

// A response is the answer to a plain request, with the fields of its JSON that any client looks at.
type response struct {
	caller.Response `json:"-"`
	outcome         caller.Outcome
	text            string

	Code                                string
	Version, Length, Session, Txn, Next uint64
	Changes                             []kv.EntryChange
}

func (r *response) ok() bool { return r.outcome == caller.Acknowledged }

func (r *response) number(header string) uint64 {
	n, _ := strconv.ParseUint(strings.Trim(r.Header.Get(header), `"`), 10, 64) // zero if it is missing
	return n
}

// request sends one request, such as "GET /v1/status". header has names and values in turn.
func (r *run) request(c *http.Client, n *node, route, body string, header ...string) (a *response) {
	ctx, cancel := context.WithTimeout(r.Context(), patience)
	defer cancel()
	method, path, _ := strings.Cut(route, " ")
	q, _ := http.NewRequestWithContext(ctx, method, "http://"+n.ip+httpPort+path, strings.NewReader(body)) // it is valid
	q.Header.Set("Timeout-Ms", fmt.Sprint(1+between(r.plan.Pause/2, patience).Milliseconds()))
	for pair := range slices.Chunk(header, 2) {
		q.Header.Set(pair[0], pair[1])
	}

	a = new(response)
	received, err := c.Do(q)
	if err == nil {
		defer received.Body.Close()
		var content []byte
		content, err = io.ReadAll(received.Body)
		a.Response = caller.Response{Status: received.StatusCode, Header: received.Header, Body: string(content)}
		_ = json.Unmarshal(content, a) // a value is no JSON
	}
	a.outcome, a.text = caller.OfHTTP(&a.Response, err)
	return a
}

// postInSession is inSession for plain HTTP.
func (r *run) postInSession(plain *http.Client, route string, body func(*call) string) {
	opened := r.request(plain, r.anyNode(), "POST /v1/sessions", "")
	if opened.ok() {
		r.inSession(func(c *call, serial int) (caller.Outcome, string) {
			a := r.request(plain, r.anyNode(), route, body(c), "Session", fmt.Sprint(opened.Session), "Serial", fmt.Sprint(serial))
			return a.outcome, a.text
		})
	}
}

const appendRoute = "POST /v1/kv/" + key + "?append=true"

func (w *web) write() {
	ctx, cancel := w.deadline()
	defer cancel()
	switch rand.IntN(16) {
	case 0, 1:
		w.post(w.anyNode(), w.beginWrite("a plain append"), appendRoute, "%s")
	case 2:
		w.postInSession(w.plain, appendRoute, func(c *call) string { return c.word })
	case 3:
		w.writeIfUnchanged(ctx)
	case 4:
		w.interact(w.anyNode())
	case 5, 6:
		c := w.beginWrite("Call")
		_, err := w.client().Call(ctx, http.MethodPost, strings.TrimPrefix(appendRoute, "POST "), []byte(c.word))
		w.endWith(c, err)
	case 7:
		if opened, err := w.client().Do(ctx, &kv.Command{Op: kv.OpRegister}); err == nil {
			c := w.beginWrite("Do in the caller's session")
			command := c.command()
			command.Session, command.Serial = opened.Session, 1
			w.do(ctx, c, command)
		}
	case 8, 9, 10:
		c := w.beginTransaction("Do", nil)
		w.do(ctx, c, c.command())
	default:
		c := w.beginWrite("Do")
		w.do(ctx, c, c.command())
	}
}

func (w *web) do(ctx context.Context, c *call, command *kv.Command) {
	reply, err := w.client().Do(ctx, command)
	w.endWith(c, cmp.Or(err, c.note(reply)))
	if err == nil && reply.Err() != nil && command.Session == 0 {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("the store has rejected a write that has no condition\n%v", c))
	}
}

// post makes a write with a plain request, in whose body each %s stands for the word.
func (w *web) post(n *node, c *call, route, body string, header ...string) {
	a := w.request(w.plain, n, route, strings.ReplaceAll(body, "%s", c.word), header...)
	c.version = a.Version
	c.index = a.number("Index")
	w.end(c, a.outcome, a.text)
}

func (w *web) writeIfUnchanged(ctx context.Context) {
	guard := w.read()
	if !guard.acknowledged() {
		return
	}

	c := w.beginWrite("a conditional put")
	c.guard = guard
	switch rand.IntN(3) {
	case 0:
		var err error
		c.version, err = w.client().PutIf(ctx, key, []byte(guard.value+c.word), guard.version)
		w.endWith(c, err)
	case 1:
		w.post(w.anyNode(), c, "PUT /v1/kv/"+key, guard.value+c.word, "If-Match", fmt.Sprintf(`"%d"`, guard.version))
	case 2:
		body := fmt.Sprintf(`{"if":[{"key":%q,"version":%d}],"write":[{"key":%[1]q,"append":"%%s"},{"key":%[3]q,"put":"%%s"}]}`,
			key, guard.version, lastKey)
		w.post(w.anyNode(), w.beginTransaction("/v1/txn", guard), "POST /v1/txn", body)
	}
}

// interact writes in an interactive transaction.
func (w *web) interact(n *node) {
	opened := w.request(w.plain, n, "POST /v1/txns", "")
	if !opened.ok() {
		return
	}
	path := fmt.Sprint("/v1/txns/", opened.Txn)
	guard := w.get(n, path, "", 0)
	c := w.beginTransaction("/v1/txns", guard)
	put := func(key, value string) bool { return w.request(w.plain, n, "PUT "+path+"/kv/"+key, value).ok() }
	if guard.acknowledged() && put(key, guard.value+c.word) && put(lastKey, c.word) {
		w.post(n, c, "POST "+path, "")
	}
}

func (w *web) read() *call {
	level := pick("linearizable", "lease")
	switch rand.IntN(4) {
	case 0:
		return w.get(w.anyNode(), "/v1", "?consistency="+level, 0)
	case 1:
		age := pick(time.Hour, between(tick, 2*election).Truncate(time.Millisecond))
		return w.get(w.anyNode(), "/v1", fmt.Sprint("?consistency=stale&max_age=", age), age)
	}

	ctx, cancel := w.deadline()
	defer cancel()
	c := w.begin("Read " + level)
	reply, err := w.client().Read(ctx, c.command(), client.ReadOptions{Consistency: level, Hedge: pick(0, w.plan.Pause)})
	return w.endWith(c, cmp.Or(err, c.note(reply)))
}

func (w *web) get(n *node, path, query string, ageMax time.Duration) *call {
	c := w.begin(fmt.Sprint("GET ", path, query, " at ", n))
	a := w.request(w.plain, n, "GET "+path+"/kv/"+key+query, "")
	if a.ok() {
		c.value = a.Body
	} else if a.Code != "not_found" {
		return w.end(c, a.outcome, a.text)
	}
	c.version = a.number("ETag")
	c.index = a.number("Index")
	c.allowAge(a.Milliseconds("Age-Ms", ageMax))
	return w.endWith(c, nil)
}

func (w *web) watch(after *call, deliver func(change) bool) error {
	if oneIn(3) {
		return w.poll(after.index+1, deliver)
	}
	for c, err := range w.watching.Watch(w.Context(), client.WatchOptions{Prefix: key, From: after.index + 1}) {
		if err != nil || !deliver(change{string(c.Key), string(c.Value)}) {
			return err
		}
	}
	return nil
}

// poll follows the changes with long polls, each at any node.
func (w *web) poll(from uint64, deliver func(change) bool) error {
	for w.sleep(rand.N(election)) {
		a := w.request(w.polling, w.anyNode(), fmt.Sprintf("GET /v1/watch?prefix=%s&from=%d&wait=%v", key, from, election), "")
		if a.Code == "compacted" {
			return client.ErrCompacted
		}
		if !a.ok() {
			continue
		}
		for _, c := range a.Changes {
			if !deliver(change{string(c.Key), string(c.Value)}) {
				return nil
			}
		}
		from = a.Next
	}
	return nil
}

func (w *web) putFor(key string, ttl time.Duration) caller.Outcome {
	if oneIn(2) {
		return w.request(w.plain, w.anyNode(), fmt.Sprintf("PUT /v1/kv/%s?ttl=%v", key, ttl), "v").outcome
	}
	ctx, cancel := w.deadline()
	defer cancel()
	_, err := w.client().PutFor(ctx, key, []byte("v"), ttl)
	return outcomeOf(err)
}

func (w *web) exists(key string) (bool, error) {
	a := w.request(w.plain, w.anyNode(), "GET /v1/kv/"+key+pick("", "?consistency=lease"), "")
	return a.ok(), unless(a.ok() || a.Code == "not_found", a.text)
}
