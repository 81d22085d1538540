package serviceload

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// claim returns what a response says about the effect of its request.
func claim(r *caller.Response, err error) (a answer) {
	var e struct {
		Code, Message, Reason string
		Fields                *pickyError
	}
	a.outcome, a.text = caller.OfHTTP(r, err)
	switch {
	case err != nil, a.outcome == acknowledged:
	case json.Unmarshal([]byte(r.Body), &e) != nil: // from the middleware
		a.code = finalCode(r.Status, "http")
	case e.Code == codeRejected:
		return typedRejection(e.Message, e.Reason, e.Fields)
	default:
		a.code = finalCode(r.Status, e.Code)
	}
	return a
}

// result is like claim, for a response with a receipt.
func (u *user) result(r *caller.Response, err error) answer {
	a := claim(r, err)
	if a.outcome != acknowledged {
		return a
	}
	a.receipt = new(Receipt)
	index, err := strconv.ParseUint(cmp.Or(r.Header.Get("Index"), "0"), 10, 64)
	if cmp.Or(err, u.decode([]byte(r.Body), a.receipt)) != nil || r.Status != http.StatusOK || (index != 0 && index < a.receipt.Entry.Index) ||
		!slices.Equal(r.Header[middlewareHeader], []string{"outer", "inner"}) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has received a wrong body, index or order of middleware: %s %v", u.Name, a.text, r.Header))
	}
	return a
}

func (u *user) httpWrite(ctx context.Context, slot int, w *request, path string, header ...string) *request {
	return u.finish(w, u.result(u.Send(ctx, slot, http.MethodPost, path, string(u.encode(w.order)), header...)))
}

const maxAge = 300 * time.Millisecond

var readQueries = []string{"", "?consistency=lease", "?consistency=stale", "?consistency=stale&max_age=" + maxAge.String()}

func (u *user) httpRead(ctx context.Context, slot int, query string) *request {
	read := u.newRead()
	r, err := u.Send(ctx, slot, pick(u.Random, http.MethodGet, http.MethodPost), "/v1/call/read"+query, "")
	if err == nil && strings.Contains(query, "stale") {
		read.age = r.Milliseconds("Age-Ms", anyAge) // a linearizable read has none
	}
	if strings.Contains(query, "max_age") {
		read.age = min(read.age, maxAge)
	}
	return u.finish(read, u.result(r, err))
}

// ownTimeout is how long the service's own route waits for the local client.
const ownTimeout = 700 * time.Millisecond

// httpRequest makes a request as curl would, at any member and without a library's retries.
func (u *user) httpRequest() {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	slot := u.Slot()
	u.Name = "an HTTP client of " + serversim.ClientAddress(slot)
	own := func(r *request, name string) {
		r.order.Note = r.order.Note[:min(len(r.order.Note), 1<<10)]
		u.finish(r, u.result(u.Send(ctx, slot, http.MethodPost, "/own/"+name, "", "Argument", string(u.encode(r.order)))))
	}
	switch u.Random.IntN(14) {
	case 0, 1:
		u.httpWrite(ctx, slot, u.newVariedWrite(), "/v1/call/append")
	case 2:
		u.httpWrite(ctx, slot, u.markNew(u.newWrite()), "/v1/call/stamp")
	case 3, 4:
		u.useSession(ctx, slot)
	case 5:
		own(u.newVariedWrite(), "append")
	case 6:
		switch r := u.newRead(); u.Random.IntN(4) {
		case 0:
			r.order.Quirk, r.want = panics, "bad_result"
			own(r, "linearizable")
		case 1:
			own(u.markNew(u.newWrite()), "stamp")
		default:
			own(r, pick(u.Random, "linearizable", "lease"))
		}
	case 8, 9:
		u.useApplication(ctx, slot)
	case 7:
		if u.Random.IntN(6) == 0 {
			u.submitMalformed(ctx)
		} else {
			u.askWrongly(ctx, slot)
		}
	default:
		u.httpRead(ctx, slot, pick(u.Random, readQueries...))
	}
}

// useSession sends a write to two members, and then misuses its session.
func (u *user) useSession(ctx context.Context, slot int) {
	if u.session == 0 {
		var opened struct{ Session uint64 }
		r, err := u.Send(ctx, slot, http.MethodPost, "/v1/sessions", "")
		if claim(r, err).outcome != acknowledged || json.Unmarshal([]byte(r.Body), &opened) != nil {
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
		return u.result(u.Send(ctx, slot, http.MethodPost, "/v1/call/append", string(u.encode(w.order)), header(u.session, u.serial)...))
	}
	first, second := attempt(slot), attempt(u.Slot())
	switch {
	case first.receipt != nil && second.receipt != nil && *first.receipt != *second.receipt:
		u.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%v\nits retry has another answer: %s, and then %s", w, first.text, second.text))
	case second.receipt != nil || second.code != "" || (first.receipt == nil && first.outcome == refused):
		first = second
	}
	if u.finish(w, first).receipt == nil {
		return
	}
	switch u.Random.IntN(6) {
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
	switch u.Random.IntN(12) {
	case 0:
		method, body, code = http.MethodGet, "", "wrong_method"
	case 1:
		path += pick(u.Random, "?consistency=stale", "?consistency=eventual", "?max_age=1s")
	case 2:
		path, code = "/v1/call/absent", "not_found"
	case 3:
		body += body
	case 4:
		body = body[1:]
	case 5:
		header = []string{"Session", "1"}
	case 6:
		path, code = pick(u.Random, "/v1/call/secret", "/own/secret"), "http"
		header = []string{"Argument", body}
	case 7:
		path, code = "/redis/append", "not_found" // that route exists only for the middleware
	case 8:
		body = strings.Replace(body, "{", `{"Unknown":1,`, 1)
		if u.codec != nil {
			body = strings.TrimPrefix(body, codecTag)
		}
	case 9:
		path, header = "/own/append", []string{"Argument", body[1:]} // the route's own error
	case 10:
		body = `{"Details":` + pick(u.Random, ambiguousDetails...) + "," + strings.TrimLeft(body, codecTag+"{")
	default:
		body = ""
		if u.world.Plan.Large {
			body, code = string(u.encode(Order{Number: w.order.Number, Note: strings.Repeat("n", bytesMax)})), "too_large"
		} else {
			path = "/v1/call/read?consistency=stale&max_age=soon"
		}
	}
	u.finish(w.expect(code), claim(u.Send(ctx, slot, method, path, body, header...)))
}
