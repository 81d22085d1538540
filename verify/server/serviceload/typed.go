package serviceload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// typedClient is a service.Client that several users share.
type typedClient struct{ *service.Client }

// newTypedClient returns a client that has reached its cluster, or nil if ctx is done first. From then on it must tell
// clusters apart by itself.
func (l *workload) newTypedClient(ctx context.Context) *typedClient {
	c, err := service.NewClient(simclient.Config(l.world))
	if err != nil {
		panic(err) // the addresses are constants
	}
	context.AfterFunc(l.world.Context(), c.Close)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := l.ops.fill.Call(ctx, c, ""); err != nil {
		return nil
	}
	return &typedClient{c}
}

// codeLocal stands for the errors of Op.Call that no replica has sent.
const codeLocal = "local"

func (c *typedClient) request(u *user) {
	u.Name = "the typed client"
	switch n := u.Random.IntN(20); {
	case n == 0:
		c.burst(u)
	case n == 1:
		c.misbehave(u)
	case n < 4:
		c.write(u, u.ops.stamp, u.markNew(u.newVariedWrite()))
	case n == 4:
		w := u.newWrite()
		w.order.Quirk = cutResult
		c.write(u, u.ops.append, w)
	case n < 13:
		c.write(u, u.ops.append, u.newVariedWrite())
	default:
		c.read(u, u.newRead(), pick(u.Random, server.Linearizable, server.Linearizable, server.Lease, server.Stale))
	}
}

func (c *typedClient) write(u *user, op service.Op[Order, Receipt], w *request) {
	u.world.Bounded("a command of the typed client", u.Timeout(), func(ctx context.Context) {
		u.finish(w, u.answerOf(op.Call(ctx, c.Client, w.order)))
	})
}

func (c *typedClient) read(u *user, r *request, level server.Level) {
	if level == server.Stale {
		r.age = anyAge
	}
	u.world.Bounded("a query of the typed client", u.Timeout(), func(ctx context.Context) {
		receipt, err := u.ops.read.Call(ctx, c.WithLevel(level), r.order.Quirk)
		u.finish(r, u.answerOf(receipt, err))
		if errors.Is(err, service.ErrUnknown) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\na query has no outcome that could be unknown", r))
		}
	})
}

// localRequest calls a command from within a replica's process.
func (u *user) localRequest() {
	all := u.history.cluster.Processes()
	if len(all) == 0 {
		return
	}
	p := pick(u.Random, all...)
	u.Name = fmt.Sprint("a caller within ", p)
	w, began, dated := u.newWrite(), time.Now(), p.Server.Version().Revision > 0
	p.Bounded("a command of the local client", u.Timeout(), func(ctx context.Context) {
		a := u.answerOf(u.ops.append.Call(ctx, u.tapOf(p).local, w.order))
		if a.outcome == acknowledged && !p.Alive() {
			a = answer{text: "the process was killed"}
		}
		if u.finish(w, a).outcome == acknowledged && dated && a.receipt.Entry.Date.Before(began) {
			u.world.Fail(plan.TimeBounds, fmt.Sprintf("%v\nits date is before the call, at %v", w, began))
		}
	})
}

// burst writes concurrently, so that the client needs several sessions.
func (c *typedClient) burst(u *user) {
	var all sync.WaitGroup
	for range 8 {
		writer := u.newUser(u.history, u.Name)
		all.Go(func() { c.write(writer, u.ops.append, writer.newVariedWrite()) })
	}
	all.Wait()
}

// misbehave makes a call that cannot succeed. Its error must still be true.
func (c *typedClient) misbehave(u *user) {
	quirky := func(r *request, q quirk, code string) *request {
		r.order.Quirk, r.want = q, code
		return r
	}
	switch u.Random.IntN(10) {
	case 0:
		c.write(u, u.ops.append, quirky(u.newWrite(), pick(u.Random, hugeResult, invalidResult), "bad_result"))
	case 1, 2:
		c.read(u, quirky(u.newRead(), pick(u.Random, hugeResult, invalidResult, panics, panics), "bad_result"), server.Linearizable)
	case 3, 4:
		r := quirky(u.newRead(), rejects, codeRejected)
		if u.world.Plan.Large {
			r.order.Quirk = hugeRejection
		}
		c.read(u, r, server.Linearizable)
	case 5:
		c.write(u, u.missing, u.newWrite().expect("not_found"))
	case 6:
		w := u.newWrite().expect("too_large")
		w.order.Note = strings.Repeat("n", bytesMax)
		c.write(u, u.ops.append, w)
	case 7:
		w := u.newWrite().expect(codeLocal)
		w.order.Weight = math.NaN()
		c.write(u, u.ops.append, w)
	case 8:
		c.write(u, u.ops.secret, u.newWrite().expect("http"))
	default:
		w := quirky(u.newWrite(), "", codeLocal)
		u.world.Bounded("a command of the typed client", u.Timeout(), func(ctx context.Context) {
			_, err := u.garbled.Call(ctx, c.Client, w.order)
			u.finish(w, u.answerOf(Receipt{}, err))
		})
	}
}

// answerOf interprets the results of Op.Call as its documentation says.
func (u *user) answerOf(receipt Receipt, err error) answer {
	if err == nil {
		if receipt.Filler != "" {
			u.checkCutResult(&receipt)
		}
		return answer{outcome: acknowledged, text: fmt.Sprintf("%+v", receipt), receipt: &receipt}
	}
	if r, ok := errors.AsType[*service.Rejection](err); ok {
		if !errors.Is(err, errPicky) || errors.Is(err, service.ErrUnknown) || len(r.Message) > bytesMax {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("the rejection %.200q is too long, or matches the wrong errors", r.Message))
		}
		fields, _ := errors.AsType[*pickyError](err)
		return typedRejection(r.Error(), r.Reason, fields)
	}
	a := answer{outcome: caller.OfError(err), text: err.Error()}
	if e, ok := errors.AsType[*client.Error](err); ok {
		a.code = finalCode(e.Status, e.Code)
	} else if isCodecError(err) {
		a.code = codeLocal
	}
	return a
}

// isCodecError reports whether the client has failed to encode an argument or to decode a result.
func isCodecError(err error) bool {
	_, encoding := errors.AsType[*json.UnsupportedValueError](err)
	_, decoding := errors.AsType[*json.UnmarshalTypeError](err)
	return encoding || decoding
}

// finalCode returns an error's code, or "" if a fault or a procedure can cause it.
func finalCode(status int, code string) string {
	if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || code == "other_cluster" || code == "unauthorized" {
		return ""
	}
	return code
}
