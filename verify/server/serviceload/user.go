package serviceload

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

const (
	unknown      = caller.Unknown
	acknowledged = caller.Acknowledged
	refused      = caller.Refused
)

// answer is a response of any protocol.
type answer struct {
	outcome caller.Outcome
	text    string
	// code is that of an error which no retry would change, or "".
	code string
	// receipt is the result. Of a rejection it has only the position.
	receipt *Receipt
	// typed is the typed error of a rejection, and untyped is set if its protocol could have had one.
	typed   *pickyError
	untyped bool
}

const codeRejected = "rejected"

// rejection returns the answer for an error that an operation has returned.
func rejection(message string) answer {
	r := new(Receipt)
	if _, err := fmt.Sscanf(message, rejectionFormat, &r.Count, &r.Chain); err != nil {
		r.Count = 1<<64 - 1 // no state has it
	}
	return answer{outcome: refused, text: message, code: codeRejected, receipt: r}
}

// typedRejection is like rejection, for a protocol with typed errors.
func typedRejection(message, reason string, fields *pickyError) answer {
	a := rejection(message)
	a.untyped = reason != pickyReason || fields == nil
	if !a.untyped {
		a.typed = fields
	}
	return a
}

// request is a write, or a read if its order has no number.
type request struct {
	answer
	history      *history
	client       string
	order        Order
	called, done time.Duration
	// age is how old the state may be that a read finds.
	age time.Duration
	// saw is the state that the answer names.
	saw *link
	// late is set if the cluster had ended by the time of the answer, which may then come from its successor.
	late bool
	// want is the error code that a deliberately wrong request must get, unless a fault interferes.
	want string
	// forbidden is set if the write must never take effect, whatever the answer.
	forbidden bool
	// mayBeTooNew is set if the operation may not exist yet.
	mayBeTooNew bool
}

func (r *request) String() string {
	what := "a read"
	if r.order.Number > 0 {
		what = fmt.Sprint("write w", r.order.Number)
	}
	return fmt.Sprintf("%s by %s, from %.3f to %.3f s, answer: %.300s", what, r.client, r.called.Seconds(), r.done.Seconds(), r.text)
}

// expect marks a request that must be refused with a code.
func (r *request) expect(code string) *request {
	r.want, r.forbidden = code, true
	return r
}

// anyAge is the age of a stale read that does not report one.
const anyAge = 24 * time.Hour

// user is one client, which makes one request at a time.
type user struct {
	*workload
	*simclient.Client
	history         *history
	session, serial uint64
}

func (l *workload) newUser(h *history, name string) *user {
	return &user{workload: l, Client: simclient.New(l.world, h.cluster, name), history: h}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (u *user) newRead() *request {
	r := &request{history: u.history, client: u.Name, called: u.world.Now()}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reads = append(u.reads, r)
	return r
}

// newWrite records that a plain write is about to be sent.
func (u *user) newWrite() *request {
	w := &request{history: u.history, client: u.Name, called: u.world.Now()}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.writes = append(u.writes, w)
	w.order.Number = len(u.writes)
	return w
}

// newVariedWrite is like newWrite, but the write may set a timer, be large, or be rejected.
func (u *user) newVariedWrite() *request {
	w := u.newWrite()
	switch o := &w.order; u.Random.IntN(6) {
	case 0:
		o.Alarm = time.Duration(1+u.Random.IntN(4)) * pick(u.Random, time.Microsecond, 100*time.Millisecond, time.Second)
	case 1:
		o.Picky = true
	case 2:
		size := 1 << u.Random.IntN(12)
		if u.world.Plan.Large {
			size <<= 6
		}
		o.Note, o.Weight = strings.Repeat("n", size), float64(o.Number)/7
	case 3:
		o.Details = detailsOf(o.Number)
	}
	return w
}

// finish records the answer to a request, and checks all that does not depend on other requests.
func (u *user) finish(r *request, a answer) *request {
	done, late := u.world.Now(), u.history.cluster.Ended()
	u.mu.Lock()
	defer u.mu.Unlock()
	r.answer, r.done, r.late = a, done, late
	fail := func(what string) { u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\n%s", r, what)) }
	if (a.code != "" || a.outcome == acknowledged) && a.code != r.want && !r.mayGet(a.code) {
		fail(fmt.Sprintf("the answer has the error code %q instead of %q", a.code, r.want))
	}
	if a.receipt == nil {
		return r
	}
	switch k := u.links[a.receipt.Position]; {
	case k == nil || (a.outcome == acknowledged && k.Receipt != *a.receipt):
		fail("no replica has had that state")
	case a.outcome == acknowledged && r.order.Number > 0 && (k.Number != r.order.Number || !k.isWrite()):
		fail(fmt.Sprint("the answer is that of ", k))
	case a.typed != nil && a.typed.At != k.Position:
		fail(fmt.Sprintf("its error has the fields %+v", *a.typed))
	case a.untyped && (r.order.Number == 0 || !k.Entry.Date.IsZero()): // commands have typed errors once they have dates
		fail("its error has lost its type")
	case late:
	case r.age > 0 && u.history.parent != nil && (k.history != u.history || !k.native): // a survivor may still have its old log
	default:
		r.saw = k
		u.extend(u.history, k, r)
	}
	return r
}

// mayGet reports whether an error code is a correct answer, besides the one that the request wants.
func (r *request) mayGet(code string) bool {
	return (code == codeRejected && r.order.Picky) || (code == "session_unknown" && r.late) ||
		(slices.Contains([]string{"refused", "not_found"}, code) && r.mayBeTooNew)
}

// markNew notes that a request calls an operation of version 2. It may be refused unless that version is in effect.
func (u *user) markNew(r *request) *request {
	u.mu.Lock()
	defer u.mu.Unlock()
	r.mayBeTooNew = !slices.ContainsFunc(u.writes, func(w *request) bool {
		return w.history == u.history && w.saw != nil && w.saw.Entry.Version >= 2
	})
	return r
}

// readOnly makes a request while clients must not write.
func (u *user) readOnly() {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	u.Name = "an HTTP client"
	u.httpRead(ctx, u.Slot(), pick(u.Random, readQueries...))
}
