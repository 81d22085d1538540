package kvserver_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The tests in this file cross the kinds of HTTP request with each other, and with what another client does meanwhile.

// api is the HTTP API of one replica in virtual time.
type api struct {
	t       *testing.T
	handler http.Handler
}

func startAPIs(t *testing.T, n int) (b *testkit.Bubble, apis []api) {
	var machines []replica.StateMachine
	var changes []*kvserver.Changes
	for range n {
		m := kv.New(kv.DefaultLimits())
		machines = append(machines, m)
		changes = append(changes, kvserver.NewChanges(m))
	}
	b = testkit.StartBubble(t, machines...)
	for i, s := range b.Servers {
		apis = append(apis, api{t, kvserver.New(s, kvserver.Options{Changes: changes[i]})})
	}
	return b, apis
}

// do serves "METHOD PATH" or "METHOD PATH BODY", with headers "NAME: VALUE".
func (a api) do(request string, headers ...string) *httptest.ResponseRecorder {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	q, err := http.NewRequest(method, "http://localhost"+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		q.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	a.handler.ServeHTTP(w, q)
	return w
}

// decoded returns the response to a request that must succeed.
func decoded[T any](a api, request string) (response T) {
	a.t.Helper()
	w := a.do(request)
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil || w.Code != http.StatusOK {
		a.t.Fatalf("%.100s: %d %.200s (%v)", request, w.Code, w.Body, err)
	}
	return response
}

func (a api) begin() (path string) {
	return fmt.Sprint("/v1/txns/", decoded[struct{ Txn uint64 }](a, "POST /v1/txns").Txn)
}

// content is what the key k holds. The zero value means that it is absent.
type content struct {
	value   string
	expires bool
}

// sighting is the content and the version of k at one time.
type sighting struct {
	content
	version string
}

func (a api) look() sighting {
	w := a.do("GET /v1/kv/k")
	if w.Code == http.StatusNotFound {
		return sighting{version: "0"}
	}
	return sighting{content{w.Body.String(), w.Header().Get("Ttl-Ms") != ""}, strings.Trim(w.Header().Get("Etag"), `"`)}
}

// httpWrite is a write to k, as a request of its own and, unless it is "", as a part of a transaction.
type httpWrite struct {
	request, part string
	effect        func(content) content
}

func setTo(c content) func(content) content { return func(content) content { return c } }

var httpWrites = []httpWrite{
	{"PUT /v1/kv/k 2", `"put":"2"`, setTo(content{"2", false})},
	{"PUT /v1/kv/k?ttl=1h 2", `"put":"2","ttl":"1h"`, setTo(content{"2", true})},
	{"DELETE /v1/kv/k", `"delete":true`, setTo(content{})},
	{"POST /v1/kv/k?append 2", `"append":"2"`, func(c content) content { return content{c.value + "2", c.expires} }},
	{"POST /v1/kv/k?increment=2", `"increment":2`, func(c content) content {
		n, _ := strconv.Atoi(c.value) // an absent key counts as zero
		return content{strconv.Itoa(n + 2), c.expires}
	}},
	{"POST /v1/kv/k?ttl=1h", `"ttl":"1h"`, func(c content) content { return content{c.value, c.value != ""} }},
	{"POST /v1/kv/k?ttl=never", `"ttl":"never"`, func(c content) content { return content{c.value, false} }},
	{"DELETE /v1/scan?prefix=k", "", setTo(content{})},
	{"POST /riot?key=k 2", "", setTo(content{"2", false})},
	{"DELETE /riot?key=k", "", setTo(content{})},
	{"POST /v1/command " + encoded(kv.Command{Op: kv.OpPut, Key: []byte("k"), Value: []byte("2")}), "", setTo(content{"2", false})},
}

func encoded(c kv.Command) string { return string(kv.AppendCommand(nil, &c)) }

// httpCondition is a header, or else a condition of a transaction. @ stands for the version that the client has seen.
type httpCondition struct {
	header, part string
	holds        func(seen, now sighting) bool
}

func sameVersion(seen, now sighting) bool { return seen.version == now.version }
func exists(_, now sighting) bool         { return now.value != "" }
func isAbsent(_, now sighting) bool       { return now.value == "" }

var httpConditions = []httpCondition{
	{header: "Accept: */*", holds: func(_, _ sighting) bool { return true }},
	{header: `If-Match: "@"`, holds: sameVersion},
	{header: `If-Match: "999999", "@"`, holds: sameVersion},
	{header: `If-Match: "@", "999999"`, holds: sameVersion},
	{header: `If-Match: W/"@"`, holds: func(_, _ sighting) bool { return false }},
	{header: "If-Match: *", holds: exists},
	{header: "If-None-Match: *", holds: isAbsent},
	{part: `"version":@`, holds: sameVersion},
	{part: `"value":"1"`, holds: func(_, now sighting) bool { return now.value == "1" }},
	{part: `"exists":true`, holds: exists},
	{part: `"exists":false`, holds: isAbsent},
}

// isSupported reports whether a write takes the condition. Any other must be refused rather than ignore it.
func (c httpCondition) isSupported(w httpWrite, inSession bool) bool {
	switch name, tags, _ := strings.Cut(c.header, ": "); name {
	case "If-Match":
		return isPutOrDelete(w) && !(inSession && strings.Contains(tags, ","))
	case "If-None-Match":
		return strings.HasPrefix(w.request, "PUT")
	}
	return true
}

func isPutOrDelete(w httpWrite) bool {
	return strings.HasPrefix(w.request, "PUT /v1/kv/") || strings.HasPrefix(w.request, "DELETE /v1/kv/")
}

// interlude is what another client does to k before and after the client has seen it.
type interlude struct {
	before string
	after  []string
}

var interludes = []interlude{
	{"PUT /v1/kv/k?ttl=1h 1", nil},
	{"PUT /v1/kv/k 1", []string{"PUT /v1/kv/k 1"}},
	{"PUT /v1/kv/k 1", []string{"PUT /v1/kv/k 7"}},
	{"PUT /v1/kv/k 1", []string{"DELETE /v1/kv/k"}},
	{"DELETE /v1/kv/k", nil},
	{"DELETE /v1/kv/k", []string{"PUT /v1/kv/k 1"}},
	{"DELETE /v1/kv/k", []string{"PUT /v1/kv/k 1", "DELETE /v1/scan?prefix=k"}},
}

func (i interlude) run(a api) {
	for _, request := range i.after {
		a.do(request)
	}
}

// openSession returns a function that returns the headers for the session's next write.
func (a api) openSession() func() []string {
	session, serial := decoded[struct{ Session uint64 }](a, "POST /v1/sessions").Session, 0
	return func() []string {
		serial++
		return []string{fmt.Sprint("Session: ", session), fmt.Sprint("Serial: ", serial)}
	}
}

// checkRetries expects the first response and no effect from a retry, before and after another client's write.
func (a api) checkRetries(what string, first *httptest.ResponseRecorder, retry func() *httptest.ResponseRecorder) {
	a.t.Helper()
	for _, between := range []string{"GET /v1/kv/k", "PUT /v1/kv/k 1"} {
		a.do(between)
		before := a.look()
		again := retry()
		if after := a.look(); again.Code != first.Code || again.Body.String() != first.Body.String() || after != before {
			a.t.Errorf("%s: after %s, a retry gets %q instead of %q, and %v becomes %v", what, between, again.Body, first.Body, before, after)
		}
	}
}

func TestRequestsWriteOnlyIfTheConditionHolds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, apis := startAPIs(t, 1)
		next := apis[0].openSession()
		for _, c := range httpConditions {
			for _, w := range httpWrites {
				if c.part != "" && w.part == "" {
					continue
				}
				for _, i := range interludes {
					apis[0].checkCondition(c, w, i, nil)
					apis[0].checkCondition(c, w, i, next())
				}
			}
		}
	})
}

func (a api) checkCondition(c httpCondition, w httpWrite, i interlude, session []string) {
	a.do(i.before)
	seen := a.look()
	i.run(a)
	now := a.look()

	request, headers := w.request, session
	if c.header != "" {
		headers = append(headers, strings.ReplaceAll(c.header, "@", seen.version))
	} else {
		request = fmt.Sprintf(`POST /v1/txn {"if":[{"key":"unused","exists":false},{"key":"k",%s}],"write":[{"key":"k",%s}]}`,
			strings.ReplaceAll(c.part, "@", seen.version), w.part)
	}
	response := a.do(request, headers...)
	after := a.look()

	supported := c.isSupported(w, session != nil)
	var right bool
	switch code := response.Code; {
	case !supported: // riot's status for a bad request is 403
		right = (code == http.StatusBadRequest || code == http.StatusForbidden) && after == now
	case !c.holds(seen, now):
		right = code == http.StatusPreconditionFailed && after == now
	default:
		right = (code == http.StatusOK || (code == http.StatusNotFound && after.value == "")) && after.content == w.effect(now.content)
	}
	what := fmt.Sprintf("%q with %q, after %q", request, headers, i)
	if !right {
		a.t.Fatalf("%s: the response is %d %q, and %v becomes %v", what, response.Code, response.Body, now, after)
	}
	if supported && session != nil {
		a.checkRetries(what, response, func() *httptest.ResponseRecorder { return a.do(request, headers...) })
	}
}

// An interactive transaction commits only if what it has read is unchanged. A client that loses the answer builds it again.
func TestRequestsCommitOnlyIfNothingHasChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, apis := startAPIs(t, 1)
		a := apis[0]
		next := a.openSession()
		keep := func(c content) content { return c }
		writes := slices.DeleteFunc(slices.Clone(httpWrites), func(w httpWrite) bool { return !isPutOrDelete(w) })
		for _, w := range append(writes, httpWrite{"PUT /v1/kv/other 1", "", keep}, httpWrite{"GET /v1/kv/other", "", keep}) {
			for _, i := range interludes {
				for _, session := range [][]string{nil, next()} {
					finish := func(txn string) *httptest.ResponseRecorder {
						a.do("GET " + txn + "/kv/k")
						a.do(strings.Replace(w.request, "/v1", txn, 1))
						return a.do("POST "+txn, session...)
					}
					a.do(i.before)
					txn := a.begin()
					a.do("GET " + txn + "/kv/k")
					i.run(a)

					code, want := http.StatusPreconditionFailed, a.look().content
					if i.after == nil {
						code = http.StatusOK
						want = w.effect(want)
					}
					what, response := fmt.Sprintf("%s, after %q", w.request, i), finish(txn)
					if got := a.look().content; response.Code != code || got != want {
						t.Errorf("%s: the response is %d %q, and k has %v", what, response.Code, response.Body, got)
					}
					if session != nil && !strings.HasPrefix(w.request, "GET") {
						a.checkRetries(what, response, func() *httptest.ResponseRecorder { return finish(a.begin()) })
					}
				}
			}
		}
	})
}

// A replica that has missed a write answers only the reads that accept so old a state.
func TestRequestsAtAReplicaThatIsCutOff(t *testing.T) {
	t.Parallel()
	const age = 20 * time.Millisecond
	accepts := map[string]bool{
		"": false, "consistency=linearizable": false, "consistency=lease": false, "consistency=stale": true,
		"consistency=stale&max_age=1h": true, "consistency=stale&max_age=10ms": false, "consistency=stale&max_age=0s": false,
	}
	get := encoded(kv.Command{Op: kv.OpGet, Key: []byte("b/k")})
	reads := []string{ // @ stands for the options
		"GET /v1/kv/b/k?@", "HEAD /v1/kv/b/k?@", "GET /v1/kv/b/new?@", "GET /v1/scan?prefix=b&@", "GET /v1/scan?start=a&reverse&keys&limit=1&@",
		`POST /v1/txn?@ {"read":["b/k"]}`, `POST /v1/txn?@ {"if":[{"key":"b/k","value":"new"}]}`, "POST /v1/command?@ " + get,
	}

	for role, offset := range map[string]int{"leader": 0, "follower": 1} {
		synctest.Test(t, func(t *testing.T) {
			b, apis := startAPIs(t, 3)
			position := (b.Leader() + offset) % 3
			stale, current := apis[position], apis[(position+1)%3]
			stale.do("POST /riot/bucket b")
			stale.do("PUT /v1/kv/b/k outdated")
			time.Sleep(time.Second) // a follower learns the age of its state
			txn := stale.begin()
			stale.do("GET " + txn + "/kv/b/k")
			seen := stale.do("GET /v1/kv/b/k").Header()
			b.CutOff(position)
			for current.do(`POST /v1/txn {"write":[{"key":"b/k","put":"new"},{"key":"b/new","put":"new"}]}`).Code != http.StatusOK {
				time.Sleep(time.Millisecond)
			}
			time.Sleep(age)

			var clients sync.WaitGroup
			check := func(accepted bool, request string, headers ...string) {
				clients.Go(func() {
					w := stale.do(request, append(headers, "Timeout-Ms: 1000")...)
					refused := w.Code >= http.StatusInternalServerError || w.Code == http.StatusConflict // the latter is riot's
					if strings.HasPrefix(request, "POST /v1/batch") {
						refused = !strings.Contains(w.Body.String(), "outdated")
					}
					claimed, err := time.ParseDuration(w.Header().Get("Age-Ms") + "ms")
					if refused == accepted || w.Code == http.StatusBadRequest || (err == nil && claimed < age) {
						t.Errorf("at the %s, %q with %q gets %d %q, of age %v", role, request, headers, w.Code, w.Body, claimed)
					}
				})
			}
			for options, accepted := range accepts {
				for _, read := range reads {
					check(accepted, strings.Replace(read, "@", options, 1))
				}
				check(accepted, "GET /v1/kv/b/k?"+options, "If-None-Match: "+seen.Get("Etag"))
				check(accepted, "GET /v1/kv/b/k?"+options, "If-Match: "+seen.Get("Etag"), "Forward: no")
				check(false, "GET "+stale.begin()+"/kv/b/k?"+options)
				call := kvapi.Call{TimeoutMillis: 1000, Query: options, Command: []byte(get)}
				check(accepted, "POST /v1/batch "+string(kvapi.AppendCall([]byte(kvapi.BatchPrefix), &call)))
			}
			for _, read := range []string{"GET /riot?key=b/k&", "GET /riot/bucket/b?", "GET /riot/bucket/b/key/k?"} {
				for _, options := range []string{"", "qs=0", "qs=1"} {
					check(options == "qs=0", read+options)
				}
			}
			check(false, "POST "+txn)
			check(false, "GET /readyz")
			check(false, "GET /v1/watch?prefix=b", "Accept: text/event-stream")
			check(false, "GET /v1/watch?prefix=b&wait=0s")
			check(false, "GET /v1/watch?prefix=b&wait=100ms", "Last-Event-ID: "+seen.Get("Index"))
			clients.Wait()
		})
	}
}

type pair struct{ Key, Value string }

// load writes a dataset between two other keys. It returns its pairs, and the index before the first of them.
func (a api) load(data testkit.Dataset) (pairs []pair, index string) {
	a.do("DELETE /v1/scan?all")
	a.do("PUT /v1/kv/a before")
	index = a.do("PUT /v1/kv/z after").Header().Get("Index")
	for keys := range slices.Chunk(data.Keys, data.KeysPerWrite) {
		c := kv.Command{Op: kv.OpTxn}
		for _, key := range keys {
			pairs = append(pairs, pair{key, data.Value(key)})
			c.Writes = append(c.Writes, kv.TxnWrite{Op: kv.OpPut, Key: []byte(key), Value: []byte(data.Value(key))})
		}
		a.do("POST /v1/command " + encoded(c))
	}
	return pairs, index
}

// The pages of a scan, and the responses to long polls, have each key once.
func TestRequestsCrossParts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, apis := startAPIs(t, 1)
		a := apis[0]
		for _, data := range testkit.Datasets() {
			want, index := a.load(data)
			for _, query := range []string{"prefix=p/", "prefix=p/&reverse&keys", "start=p&end=q&keys", "start=p&end=q&reverse"} {
				for _, limit := range data.PageSizes {
					var got []pair
					for next := fmt.Sprint("/v1/scan?", query, "&limit=", limit); next != "" && len(got) <= len(want); {
						page := decoded[struct {
							Items []pair
							Next  string
						}](a, "GET "+next)
						got = append(got, page.Items...)
						next = page.Next
					}
					if strings.Contains(query, "reverse") {
						slices.Reverse(got)
					}
					same := func(got, want pair) bool {
						if strings.Contains(query, "keys") {
							want.Value = ""
						}
						return got == want
					}
					if !slices.EqualFunc(got, want, same) {
						t.Errorf("%s, %s by %d: the %d items differ from the %d expected", data.Name, query, limit, len(got), len(want))
					}
				}
			}

			var got []pair
			for more := true; more && len(got) <= len(want); {
				poll := decoded[struct {
					Changes []pair
					Next    json.Number
				}](a, "GET /v1/watch?prefix=p/&wait=0s&from="+index)
				got = append(got, poll.Changes...)
				index = poll.Next.String()
				more = len(poll.Changes) > 0
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: the %d changes differ from the %d expected", data.Name, len(got), len(want))
			}

			a.do("POST /riot/bucket p")
			if n := decoded[struct{ Data struct{ KeyN int } }](a, "GET /riot/bucket/p").Data.KeyN; n != len(want) {
				t.Errorf("%s: the bucket has %d keys instead of %d", data.Name, n, len(want))
			}
		}
	})
}
