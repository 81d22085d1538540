package kvload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// goClient is a client.Client that several users share.
type goClient struct{ *client.Client }

// newGoClient returns a client that has reached its cluster, or nil if ctx is done first.
func (l *workload) newGoClient(ctx context.Context, h *history) *goClient {
	config := simclient.Config(l.world)
	c, err := client.New(config)
	if err != nil {
		panic(err) // the addresses are constants
	}
	context.AfterFunc(l.world.Context(), c.Close)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if _, err := c.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte("hello")}); err != nil {
		return nil
	}
	return &goClient{c}
}

func (c *goClient) request(u *user) {
	u.Name = "the Go client"
	put := func(key string, w *write) kv.TxnWrite {
		return kv.TxnWrite{Op: kv.OpPut, Key: []byte(key), Value: []byte(w.value)}
	}
	rare := [...]func(*user){c.burst, c.burst, c.crowd, c.crowd, c.tryLock, c.tryLock, c.ownSession, c.refuseLocally,
		c.refuseRemotely, c.leader, c.snapshot}
	if n := u.Random.IntN(50); n < len(rare) {
		rare[n](u)
		return
	}
	switch u.Random.IntN(12) {
	case 10:
		c.view(u)
	case 11:
		c.swap(u)
	case 7, 8:
		c.call(u, u.newWrite(u.counter()))
	case 0, 1:
		w := u.newWrite(u.guarded())
		c.write(u, w, &kv.Command{Op: kv.OpPut, Key: []byte(w.keys[0]), Value: []byte(w.value)})
	case 2:
		w := u.newWrite(u.counter())
		c.write(u, w, &kv.Command{Op: kv.OpIncrement, Key: []byte(w.keys[0]), Delta: int64(w.number)})
	case 3:
		if r := c.read(u, u.register()); r != nil {
			w := u.newWrite(r.key)
			w.guards = []*read{r}
			c.write(u, w, &kv.Command{Op: kv.OpCompareAndSet, Key: []byte(r.key), Value: []byte(w.value), Version: r.version})
		}
	case 4, 5:
		w := u.newWrite(u.twoRegisters()...)
		c.write(u, w, &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{put(w.keys[0], w), put(w.keys[1], w),
			{Op: kv.OpDelete, Key: []byte(u.key(flickers, 0))}}})
	case 6:
		w, key := u.newExpiring()
		c.write(u, w, &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: []byte(w.value)})
	default:
		c.read(u, u.readable())
	}
}

func (c *goClient) write(u *user, w *write, command *kv.Command) {
	u.world.Bounded("a write of the Go client", u.Timeout(), func(ctx context.Context) {
		r, err := c.DoFor(ctx, command, w.ttl)
		if err == nil {
			err = r.Err()
		}
		if err == nil {
			w.version, w.sum = r.Version, r.Number
			if !r.Repeatedly {
				w.index = r.Index
			}
		}
		u.finishWith(w, fmt.Sprint("version ", r.Version), err)
	})
}

// burst writes concurrently, so that batches form and queues fill.
func (c *goClient) burst(u *user) {
	padding := 1 << (6 + u.Random.IntN(6))
	if u.world.Plan.Large && u.Random.IntN(3) == 0 {
		padding = 128 << 10 // together they exceed the log's memory
	}
	var all sync.WaitGroup
	for range 12 {
		writer := u.newUser(u.history, u.Name)
		w := writer.newPaddedWrite(padding, u.register())
		all.Go(func() { c.write(writer, w, &kv.Command{Op: kv.OpPut, Key: []byte(w.keys[0]), Value: []byte(w.value)}) })
		serversim.Sleep(u.world.Context(), time.Duration(u.Random.Int64N(int64(u.world.Plan.SyncTime)/2+1)))
	}
	all.Wait()
}

// crowd makes calls at the same moment, so that they share exchanges. Each has a timeout of its own.
func (c *goClient) crowd(u *user) {
	reads := u.Random.IntN(3) == 0
	var all sync.WaitGroup
	for range 14 {
		member := u.newUser(u.history, u.Name)
		all.Go(func() {
			switch {
			case reads:
				c.read(member, member.readable())
			case member.Random.IntN(4) == 0:
				w, key := member.newExpiring()
				c.write(member, w, &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: []byte(w.value)})
			default:
				w := member.newWrite(member.counter())
				c.write(member, w, &kv.Command{Op: kv.OpIncrement, Key: []byte(w.keys[0]), Delta: int64(w.number)})
			}
		})
	}
	all.Wait()
}

// call increments a counter without a session.
func (c *goClient) call(u *user, w *write) {
	u.world.Bounded("a call of the Go client", u.Timeout(), func(ctx context.Context) {
		body, err := c.Call(ctx, http.MethodPost, fmt.Sprintf("/v1/kv/%s?increment=%d", w.keys[0], w.number), nil)
		u.finishWith(w, string(body), err)
	})
}

func (u *user) finishWith(w *write, answer string, err error) {
	if err != nil {
		u.checkValid(w.String(), err)
		answer = err.Error()
		w.overQuota = blamesQuota(err)
	}
	u.finish(w, caller.OfError(err), answer)
}

// checkValid reports a violation if the Go client's error blames a request that is valid.
func (u *user) checkValid(request string, err error) {
	refusal, _ := errors.AsType[*client.Error](err)
	failure, _ := errors.AsType[*client.StatusError](err)
	expected := []kv.Status{kv.StatusConflict, kv.StatusFull, kv.StatusReplyTooLarge}
	if (refusal != nil && (refusal.Status == http.StatusBadRequest || refusal.Code == "serial_reused")) ||
		(failure != nil && !slices.Contains(expected, failure.Status) && !failure.Status.Unknown()) {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s\nthe request is valid, but has failed with: %v", request, err))
	}
}

// read returns nil if the read has failed.
func (c *goClient) read(u *user, key string) (done *read) {
	options := client.ReadOptions{Consistency: [...]string{"", "lease"}[u.Random.IntN(2)],
		Hedge: time.Duration(u.Random.IntN(2)) * 3 * time.Millisecond}
	r := &read{request: u.begin(), key: key}
	u.world.Bounded("a read of the Go client", u.Timeout(), func(ctx context.Context) {
		reply, err := c.Read(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(key)}, options)
		if err == nil && (reply.Status == kv.StatusOK || reply.Status == kv.StatusNotFound) {
			r.version, r.index, r.lives = reply.Version, reply.Index, reply.Lives
			done = u.record(r, string(reply.Value))
		}
	})
	return done
}
