package serviceload

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

// response is a complete HTTP response, or the reason why there is none.
type response struct {
	status int
	header http.Header
	body   []byte
	err    error
}

// send makes one attempt at a request. header holds names and values in turn.
func (u *user) send(ctx context.Context, slot int, method, path, body string, header ...string) response {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+serversim.ClientAddress(slot)+path, strings.NewReader(body))
	if err != nil {
		return response{err: err}
	}
	u.transport.Authorize(q)
	for i := 0; i < len(header); i += 2 {
		q.Header.Set(header[i], header[i+1])
	}
	if deadline, ok := ctx.Deadline(); ok && !u.patient && u.random.IntN(2) == 0 { // the replica gives up first
		q.Header.Set("Timeout-Ms", fmt.Sprint(1+time.Until(deadline).Milliseconds()/2))
	}
	r, err := u.transport.RoundTrip(q)
	if err != nil {
		return response{err: err}
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	return response{r.StatusCode, r.Header, text, err}
}

// claim returns what a response says about the effect of its request.
func (r response) claim() answer {
	if r.err != nil {
		return answer{text: r.err.Error()}
	}
	a := answer{text: fmt.Sprintf("%d %.300s", r.status, r.body)}
	var e client.Error
	switch {
	case r.status == http.StatusOK:
		a.outcome = acknowledged
	case json.Unmarshal(r.body, &e) != nil: // from the middleware
		a.code = finalCode(r.status, "http")
	case e.Code == codeRejected:
		return rejection(e.Message)
	default:
		if a.code = finalCode(r.status, e.Code); e.Applied == "no" {
			a.outcome = refused
		}
	}
	return a
}

// result is like claim, for a response with a receipt.
func (u *user) result(r response) answer {
	a := r.claim()
	if a.outcome != acknowledged {
		return a
	}
	a.receipt = new(Receipt)
	index, err := strconv.ParseUint(cmp.Or(r.header.Get("Index"), "0"), 10, 64)
	if cmp.Or(err, u.decode(r.body, a.receipt)) != nil || index != 0 && index < a.receipt.Entry.Index ||
		!slices.Equal(r.header[middlewareHeader], []string{"outer", "inner"}) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has received a wrong body, index or order of middleware: %s %v", u.name, a.text, r.header))
	}
	return a
}

func (u *user) httpWrite(ctx context.Context, slot int, w *request, path string, header ...string) *request {
	return u.finish(w, u.result(u.send(ctx, slot, http.MethodPost, path, string(u.encode(w.order)), header...)))
}

const maxAge = 300 * time.Millisecond

var readQueries = []string{"", "?consistency=lease", "?consistency=stale", "?consistency=stale&max_age=" + maxAge.String()}

func (u *user) httpRead(ctx context.Context, slot int, query string) *request {
	read := u.newRead()
	r := u.send(ctx, slot, pick(u.random, http.MethodGet, http.MethodPost), "/v1/call/read"+query, "")
	if strings.Contains(query, "stale") {
		ms, _ := strconv.ParseInt(r.header.Get("Age-Ms"), 10, 64) // a linearizable read has none
		read.age = time.Duration(min(ms, anyAge.Milliseconds())) * time.Millisecond
	}
	if strings.Contains(query, "max_age") {
		read.age = min(read.age, maxAge)
	}
	return u.finish(read, u.result(r))
}

// ownTimeout is how long the service's own route waits for the local client.
const ownTimeout = 700 * time.Millisecond

// httpRequest makes a request as curl would, at any member and without a library's retries.
func (u *user) httpRequest() {
	ctx, cancel := u.withTimeout()
	defer cancel()
	slot := u.slot()
	u.name = "an HTTP client of " + serversim.ClientAddress(slot)
	own := func(r *request, name string) {
		r.order.Note = r.order.Note[:min(len(r.order.Note), 1<<10)]
		u.finish(r, u.result(u.send(ctx, slot, http.MethodPost, "/own/"+name, "", "Argument", string(u.encode(r.order)))))
	}
	switch u.random.IntN(12) {
	case 0, 1:
		u.httpWrite(ctx, slot, u.newVariedWrite(), "/v1/call/append")
	case 2:
		u.httpWrite(ctx, slot, u.markNew(u.newWrite()), "/v1/call/stamp")
	case 3, 4:
		u.useSession(ctx, slot)
	case 5:
		own(u.newVariedWrite(), "append")
	case 6:
		switch r := u.newRead(); u.random.IntN(4) {
		case 0:
			r.order.Quirk, r.want = panics, "bad_result"
			own(r, "linearizable")
		case 1:
			own(u.markNew(u.newWrite()), "stamp")
		default:
			own(r, pick(u.random, "linearizable", "lease"))
		}
	case 7:
		if u.random.IntN(6) == 0 {
			u.submitMalformed(ctx)
		} else {
			u.askWrongly(ctx, slot)
		}
	default:
		u.httpRead(ctx, slot, pick(u.random, readQueries...))
	}
}

// useSession sends a write to two members, and then misuses its session.
func (u *user) useSession(ctx context.Context, slot int) {
	if u.session == 0 {
		var opened struct{ Session uint64 }
		if r := u.send(ctx, slot, http.MethodPost, "/v1/sessions", ""); r.claim().outcome != acknowledged || json.Unmarshal(r.body, &opened) != nil {
			return
		}
		u.session = opened.Session
	}
	u.serial += 2
	header := func(session, serial uint64) []string {
		return []string{"Session", fmt.Sprint(session), "Serial", fmt.Sprint(serial)}
	}
	w := u.newVariedWrite()
	attempt := func(slot int) answer {
		return u.result(u.send(ctx, slot, http.MethodPost, "/v1/call/append", string(u.encode(w.order)), header(u.session, u.serial)...))
	}
	first, second := attempt(slot), attempt(u.slot())
	switch {
	case first.receipt != nil && second.receipt != nil && *first.receipt != *second.receipt:
		u.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%v\nits retry has another answer: %s, and then %s", w, first.text, second.text))
	case second.receipt != nil || second.code != "" || first.receipt == nil && first.outcome == refused:
		first = second
	}
	if u.finish(w, first).receipt == nil {
		return
	}
	switch u.random.IntN(6) {
	case 0:
		u.httpWrite(ctx, slot, u.newWrite().expect("serial_reused"), "/v1/call/append", header(u.session, u.serial)...)
	case 1:
		u.httpWrite(ctx, slot, u.newWrite().expect("serial_old"), "/v1/call/append", header(u.session, u.serial-1)...)
	case 2:
		u.httpWrite(ctx, slot, u.newWrite().expect("session_unknown"), "/v1/call/append", header(1<<60, 1)...)
	}
}

// askWrongly sends an invalid request, which must be refused.
func (u *user) askWrongly(ctx context.Context, slot int) {
	const call = "/v1/call/append"
	w := u.newWrite()
	method, path, body, code, header := http.MethodPost, call, string(u.encode(w.order)), "bad_request", []string(nil)
	switch u.random.IntN(12) {
	case 0:
		method, body, code = http.MethodGet, "", "wrong_method"
	case 1:
		path += pick(u.random, "?consistency=stale", "?consistency=eventual", "?max_age=1s")
	case 2:
		path, code = "/v1/call/absent", "not_found"
	case 3:
		body += body
	case 4:
		body = body[1:]
	case 5:
		header = []string{"Session", "1"}
	case 6:
		path, code = pick(u.random, "/v1/call/secret", "/own/secret"), "http"
		header = []string{"Argument", body}
	case 7:
		path, code = "/redis/append", "not_found" // that route exists only for the middleware
	case 8:
		if body = strings.Replace(body, "{", `{"Unknown":1,`, 1); u.codec != nil {
			body = strings.TrimPrefix(body, codecTag)
		}
	case 9:
		path, header = "/own/append", []string{"Argument", body[1:]} // the route's own error
	case 10:
		body = `{"Details":` + pick(u.random, ambiguousDetails...) + "," + strings.TrimLeft(body, codecTag+"{")
	default:
		if body = ""; u.world.Plan.Large {
			body, code = string(u.encode(Order{Number: w.order.Number, Note: strings.Repeat("n", bytesMax)})), "too_large"
		} else {
			path = "/v1/call/read?consistency=stale&max_age=soon"
		}
	}
	u.finish(w.expect(code), u.send(ctx, slot, method, path, body, header...).claim())
}
