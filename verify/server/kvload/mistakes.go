package kvload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// The requests in this file are invalid. Each must be refused, and the judge checks that it has had no effect.

// refuseLocally makes the calls that the Go client refuses by itself.
func (c *goClient) refuseLocally(u *user) {
	ctx, cancel := u.WithTimeout()
	defer cancel()
	w := u.newPaddedWrite(0, u.register())
	key, value := w.keys[0], []byte(w.value)
	put := &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: value}
	long := &kv.Command{Op: kv.OpGet, Key: make([]byte, kv.KeyBytesMax+1)}
	var errs [11]error
	_, errs[0] = c.Do(ctx, &kv.Command{Op: kv.OpPut, Key: put.Key, Value: value, Serial: 1})
	_, errs[1] = c.DoFor(ctx, put, -time.Second)
	_, errs[2] = c.DoFor(ctx, &kv.Command{Op: kv.OpAppend, Key: put.Key, Value: value}, time.Second)
	_, errs[3] = c.Read(ctx, put, client.ReadOptions{})
	_, errs[4] = c.PutFor(ctx, key, value, 0)
	_, errs[5] = c.TryLock(ctx, key, client.LockOptions{TTL: time.Millisecond})
	_, errs[6] = c.Lock(ctx, "", client.LockOptions{})
	_, errs[7] = c.Holder(ctx, "")
	errs[8] = c.Campaign(ctx, "", client.LockOptions{}, func(context.Context, *client.Lock) error { return nil })
	for _, errs[9] = range c.Observe(ctx, "") {
	}
	_, errs[10] = c.Read(ctx, long, client.ReadOptions{})
	for i, err := range errs {
		if (!errors.Is(err, kv.ErrBadCommand) && !errors.Is(err, kv.ErrTooLarge)) || errors.Is(err, client.ErrUnknown) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("invalid call %d of the Go client has returned the error %v", i, err))
		}
	}
	if _, err := client.New(client.Config{}); err == nil {
		u.world.Fail(plan.Refusals, "a client without addresses was created")
	}
	u.finish(w, refused, "invalid")
}

// refuseRemotely makes a call that a replica refuses permanently. The client must not retry it until its deadline.
func (c *goClient) refuseRemotely(u *user) {
	u.world.Bounded("an invalid call of the Go client", u.Timeout(), func(ctx context.Context) {
		var err error
		switch key := u.register(); u.Random.IntN(3) {
		case 0:
			_, err = c.Read(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(key)}, client.ReadOptions{Consistency: "eventual"})
		case 1:
			for _, err = range c.Watch(ctx, client.WatchOptions{Key: key, Prefix: key}) {
				break
			}
		default:
			_, err = c.Call(ctx, http.MethodGet, "/v1/kv/"+key+"?max_age=1s", nil)
		}
		if refusal, _ := errors.AsType[*client.Error](err); err == nil || (refusal != nil && refusal.Code == "bad_request" && ctx.Err() != nil) {
			u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("an invalid call of the Go client has returned %v; its context: %v", err, ctx.Err()))
		}
	})
}

// ownSession writes in a session that the caller manages, and again after it has closed the session.
func (c *goClient) ownSession(u *user) {
	ctx, cancel := context.WithTimeout(u.world.Context(), 3*time.Second)
	defer cancel()
	opened, err := c.Do(ctx, &kv.Command{Op: kv.OpRegister})
	if err != nil {
		return
	}
	increment := func(w *write, serial uint64) *kv.Command {
		return &kv.Command{Op: kv.OpIncrement, Key: []byte(w.keys[0]), Delta: int64(w.number), Session: opened.Session, Serial: serial}
	}
	w := u.newWrite(u.counter())
	c.write(u, w, increment(w, 1))
	if closed, err := c.Do(ctx, &kv.Command{Op: kv.OpCloseSession, Session: opened.Session}); err != nil || closed.Err() != nil {
		return
	}
	w = u.newWrite(u.counter())
	r, err := c.Do(ctx, increment(w, 2))
	u.finish(w, refused, "the session is closed")
	if err == nil && !w.late && (r.Status != kv.StatusSessionUnknown || !errors.Is(r.Err(), client.ErrUnknown)) {
		u.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%v\nthe reply is %v", w, r.Err()))
	}
}

// httpMistake sends a write with one thing wrong.
func (u *user) httpMistake(ctx context.Context, slot int) {
	w := u.newPaddedWrite(0, u.register())
	method, path, body := http.MethodPut, "/v1/kv/"+w.keys[0], w.value
	put := fmt.Sprintf(`{"key":%q,"put":%q}`, w.keys[0], w.value)
	var header []string
	switch u.Random.IntN(9) {
	case 0:
		path += "?ttl=" + [...]string{"soon", "-1s", "0s"}[u.Random.IntN(3)]
	case 1:
		path += "?tll=1s"
	case 2:
		header = []string{"If-Match", [...]string{"latest", `W/"1"`}[u.Random.IntN(2)]}
	case 3:
		header = []string{"If-Match", "*", "If-None-Match", "*"}
	case 4:
		header = []string{"Session", "1"}
	case 5:
		header = []string{"Seaworthy-Cluster", "00000000000fffff"}
	case 6:
		method, path, body = http.MethodPost, "/v1/txn", `{"iff":[{"key":"a","exists":true}],"write":[`+put+`]}`
	case 7:
		method, path = http.MethodPost, "/v1/txn"
		body = fmt.Sprintf(`{"write":[%s,{"key":%q,"delete":true}]}`, put, strings.Repeat("k", kv.KeyBytesMax+1))
	default:
		method = http.MethodPost
		if u.world.Plan.Large {
			method, body = http.MethodPut, body+strings.Repeat(".", kv.ValueBytesMax)
		}
	}
	r, err := u.Send(ctx, slot, method, path, body, header...)
	o, answer := caller.OfHTTP(r, err)
	u.finish(w, refused, answer)
	if o == acknowledged {
		u.world.Fail(plan.Refusals, fmt.Sprintf("%v\nthe request was invalid: %s %s %v", w, method, path, header))
	}
}
