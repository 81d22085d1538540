package client_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// The tests in this file cross the kinds of call with each other, with lost answers, and with what another client does meanwhile.

var keyK = []byte("k")

// disturbance is what happens to one request of a client. Watches do not count.
type disturbance struct {
	after int // so many other requests
	// meanwhile runs before the request arrives or, if its answer is lost, before the client notices that.
	meanwhile func()
	lost      bool
}

// disturbedClient reaches the leader through a gateway that carries out a disturbance.
type disturbedClient struct {
	*client.Client
	mu      sync.Mutex
	pending *disturbance
}

func (c *cluster) disturbedClient() *disturbedClient {
	cl := new(disturbedClient)
	address := c.gateway(c.leader(), func(w http.ResponseWriter, q *http.Request, next http.Handler) {
		switch d := cl.due(q); {
		case d == nil:
			next.ServeHTTP(w, q)
		case d.lost:
			next.ServeHTTP(httptest.NewRecorder(), q)
			d.meanwhile()
			w.WriteHeader(http.StatusBadGateway)
		default:
			d.meanwhile()
			next.ServeHTTP(w, q)
		}
	})
	cl.Client, _ = c.client(client.Config{Addresses: []string{address}})
	if _, err := cl.Put(c.t.Context(), "k", nil); err != nil { // it opens a session
		c.t.Fatal(err)
	}
	return cl
}

// plan replaces the disturbance, and reports whether the previous one has happened.
func (cl *disturbedClient) plan(d *disturbance) (happened bool) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	happened = cl.pending == nil
	cl.pending = d
	return happened
}

// due counts a request, and returns its disturbance or nil.
func (cl *disturbedClient) due(q *http.Request) *disturbance {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	d := cl.pending
	if d == nil || q.URL.Path == "/v1/watch" {
		return nil
	}
	if d.after > 0 {
		d.after--
		return nil
	}
	cl.pending = nil
	return d
}

// sighting is the key k at one time, with the store's revision.
type sighting struct {
	value             string
	version, revision uint64
	expires           bool
}

func (c *cluster) look() sighting {
	r, err := c.operator.Do(c.t.Context(), &kv.Command{Op: kv.OpTxn, Reads: [][]byte{keyK}, Revision: true})
	if err != nil {
		c.t.Error(err)
		return sighting{}
	}
	return sighting{string(r.Items[0].Value), r.Items[0].Version, r.Version, r.Items[0].Deadline != 0}
}

// set has another client set k, or delete it for "".
func (c *cluster) set(value string) {
	command := kv.Command{Op: kv.OpPut, Key: keyK, Value: []byte(value)}
	if value == "" {
		command.Op = kv.OpDelete
	}
	if _, err := c.operator.Do(c.t.Context(), &command); err != nil {
		c.t.Error(err)
	}
}

// conditionalCall is a write to k by a client that has seen that key.
type conditionalCall struct {
	name string
	// from is the value of k in which the call succeeds, and to its value afterwards. "" means that k is absent.
	from, to string
	expires  bool
	// defeat lists values that another client can write one after the other to make the call fail.
	defeat []string
	call   func(seen sighting) error
}

func conditionalCalls(ctx context.Context, cl *client.Client) []conditionalCall {
	two := []byte("2")
	do := func(c kv.Command, ttl time.Duration) error {
		r, err := cl.DoFor(ctx, &c, ttl)
		return errors.Join(err, r.Err())
	}
	calls := []conditionalCall{
		{"Put", "1", "2", false, nil, func(sighting) error { return errorOf(cl.Put(ctx, "k", two)) }},
		{"PutFor", "1", "2", true, nil, func(sighting) error { return errorOf(cl.PutFor(ctx, "k", two, time.Hour)) }},
		{"PutIf", "1", "2", false, []string{"1"}, func(s sighting) error { return errorOf(cl.PutIf(ctx, "k", two, s.version)) }},
		{"PutIf absent", "", "2", false, []string{"2"}, func(sighting) error { return errorOf(cl.PutIf(ctx, "k", two, 0)) }},
		{"Delete", "1", "", false, []string{""}, func(sighting) error { return cl.Delete(ctx, "k") }},
		{"Expire", "1", "1", true, []string{""}, func(sighting) error { return cl.Expire(ctx, "k", time.Hour) }},
		{"Increment", "1", "3", false, []string{"x"}, func(sighting) error { return errorOf(cl.Increment(ctx, "k", 2)) }},
		{"OpAppend", "1", "12", false, nil, func(sighting) error { return do(kv.Command{Op: kv.OpAppend, Key: keyK, Value: two}, 0) }},
		{"OpDeleteRange", "1", "", false, nil, func(sighting) error {
			return do(kv.Command{Op: kv.OpDeleteRange, Key: keyK, End: kv.NextKey(keyK)}, 0)
		}},
		{"OpPutIfAbsent", "", "2", true, []string{"2"}, func(sighting) error {
			return do(kv.Command{Op: kv.OpPutIfAbsent, Key: keyK, Value: two}, time.Hour)
		}},
		{"OpCompareAndSet", "1", "2", true, []string{""}, func(s sighting) error {
			return do(kv.Command{Op: kv.OpCompareAndSet, Key: keyK, Value: two, Version: s.version}, time.Hour)
		}},
	}

	for _, condition := range []struct {
		kind   kv.ConditionKind
		from   string
		defeat []string
	}{
		{kv.ConditionVersion, "0", []string{"0"}}, {kv.ConditionValue, "0", []string{"7"}}, {kv.ConditionExists, "0", []string{""}},
		{kv.ConditionAbsent, "", []string{"7"}}, {kv.ConditionAbsentSince, "", []string{"7", ""}},
	} {
		from := condition.from
		for op, to := range map[kv.Op]string{kv.OpPut: "2", kv.OpDelete: "", kv.OpAppend: from + "2", kv.OpIncrement: "2", kv.OpExpire: from} {
			calls = append(calls, conditionalCall{fmt.Sprint(op, " if ", condition.kind), from, to, false, condition.defeat,
				func(s sighting) error { // k is the latest key that was written, so its version is the revision
					return do(kv.Command{Op: kv.OpTxn,
						Conditions: []kv.Condition{{Kind: condition.kind, Key: keyK, Version: s.revision, Value: []byte(from)}},
						Writes:     []kv.TxnWrite{{Op: op, Key: keyK, Value: two, Delta: 2}}}, 0)
				}})
		}
	}
	return calls
}

func errorOf[T any](_ T, err error) error { return err }

// A write takes effect exactly if its condition holds. After a lost answer, the retry reports that outcome and writes nothing.
func TestRequestsWriteOnceIfTheConditionHolds(t *testing.T) {
	t.Parallel()
	inCluster(t, kvserver.Options{}, func(t *testing.T, c *cluster) {
		cl := c.disturbedClient()
		for _, w := range conditionalCalls(t.Context(), cl.Client) {
			for _, defeat := range [][]string{nil, w.defeat} {
				for _, answer := range []string{"delivered", "lost", "lost while k is set back"} {
					c.set(w.from)
					seen := c.look()
					for _, value := range defeat {
						c.set(value)
					}

					var first, final sighting // after the first attempt, and before the retry
					meanwhile := func() {
						first = c.look()
						final = first
						if answer == "lost while k is set back" {
							c.set(w.from)
							final = c.look()
						}
					}
					if answer != "delivered" {
						cl.plan(&disturbance{lost: true, meanwhile: meanwhile})
					}
					before := c.look()
					err := w.call(seen)
					if answer == "delivered" {
						meanwhile()
					}

					right := err == nil && first.value == w.to && first.expires == w.expires
					if defeat != nil {
						right = errors.As(err, new(*client.StatusError)) && !errors.Is(err, client.ErrUnknown) && first == before
					}
					if after := c.look(); !right || after != final {
						t.Fatalf("%s after %q, with the answer %s: %v; k goes through %v", w.name, defeat, answer, err,
							[]sighting{before, first, final, after})
					}
				}
			}
		}
	})
}

// A lock works although any one answer is lost. If a rival takes its key between any two requests, as one does when the key is
// free or has expired, the client neither overwrites nor deletes it.
func TestRequestsOfALockSpareARival(t *testing.T) {
	t.Parallel()
	inCluster(t, kvserver.Options{}, func(t *testing.T, c *cluster) {
		cl := c.disturbedClient()
		for _, queued := range []bool{false, true} {
			for _, row := range []struct{ lost, rival bool }{{true, false}, {false, true}, {true, true}} {
				for after := 0; ; after++ {
					cl.plan(&disturbance{after: after, lost: row.lost, meanwhile: func() {
						if row.rival {
							c.set("rival")
						}
					}})
					err := c.holdBriefly(cl.Client, queued)
					if !cl.plan(nil) { // the lock needs fewer requests
						break
					}

					got := c.look().value
					right := got == "" && err == nil
					if row.rival { // Unlock succeeds only if the rival has come after its first attempt
						noticed := errors.Is(err, client.ErrLocked) || errors.Is(err, client.ErrLockLost)
						right = got == "rival" && (noticed || (row.lost && err == nil))
					}
					if !right {
						t.Fatalf("queued %t, %+v after %d requests: the error is %v, and the key has %q", queued, row, after, err, got)
					}
				}
			}
		}
	})
}

// holdBriefly acquires the lock k, renews it once and releases it. If queued is set, it must first wait for another holder.
func (c *cluster) holdBriefly(cl *client.Client, queued bool) error {
	const ttl = 600 * time.Millisecond
	defer time.Sleep(ttl / 10) // for what the client cleans up in the background
	c.set("")
	if queued {
		earlier, err := c.operator.Lock(c.t.Context(), "k", client.LockOptions{})
		if err != nil {
			return err
		}
		time.AfterFunc(ttl/6, func() { _ = earlier.Unlock(c.t.Context()) }) // the rival may have taken it
	}

	ctx, cancel := context.WithTimeout(c.t.Context(), ttl/2)
	defer cancel()
	lock, err := cl.Lock(ctx, "k", client.LockOptions{TTL: ttl})
	if err != nil {
		return err
	}
	time.Sleep(ttl / 2)
	return lock.Unlock(c.t.Context())
}

// A replica that has missed a write answers only stale reads, also where calls of several kinds share an exchange.
func TestRequestsAtAReplicaThatIsCutOff(t *testing.T) {
	t.Parallel()
	for role, offset := range map[string]int{"leader": 0, "follower": 1} {
		inCluster(t, kvserver.Options{OfferBatches: true}, func(t *testing.T, c *cluster) {
			position := (c.leader() + offset) % 3
			stale, _ := c.client(client.Config{Addresses: []string{c.addresses[position], c.proxy(position).address}})
			c.set("old")
			if _, _, err := stale.Get(t.Context(), "k"); err != nil {
				t.Fatal(err)
			}
			for _, other := range []int{(position + 1) % 3, (position + 2) % 3} {
				t.Cleanup(c.network.Cut(streams.Site(position), streams.Site(other)))
				t.Cleanup(c.network.Cut(streams.Site(other), streams.Site(position)))
			}
			c.set("new")

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var calls sync.WaitGroup
			check := func(what string, answered bool, call func() error) {
				calls.Go(func() {
					if err := call(); (err == nil) != answered || errors.Is(err, client.ErrLocked) {
						t.Errorf("at the %s, %s returns %v", role, what, err)
					}
				})
			}
			for _, read := range []kv.Command{
				{Op: kv.OpGet, Key: keyK}, {Op: kv.OpScan, Reverse: true}, {Op: kv.OpScanPrefix, Key: keyK},
				{Op: kv.OpTxn, Reads: [][]byte{keyK}}, {Op: kv.OpTxn, Conditions: []kv.Condition{{Kind: kv.ConditionAbsent, Key: keyK}}},
			} {
				check(fmt.Sprint("Do of ", read.Op), false, func() error { return errorOf(stale.Do(ctx, &read)) })
				for _, level := range []string{"stale", "", "linearizable", "lease"} {
					for _, hedge := range []time.Duration{0, time.Millisecond} {
						opts := client.ReadOptions{Consistency: level, Hedge: hedge}
						check(fmt.Sprint("Read of ", read.Op, opts), level == "stale", func() error { return errorOf(stale.Read(ctx, &read, opts)) })
					}
				}
			}
			check("Get", false, func() error {
				_, _, err := stale.Get(ctx, "k")
				return err
			})
			check("Holder", false, func() error { return errorOf(stale.Holder(ctx, "k")) })
			check("TryLock", false, func() error { return errorOf(stale.TryLock(ctx, "k", client.LockOptions{})) })
			check("Backup", false, func() error { return errorOf(stale.Call(ctx, http.MethodGet, "/v1/backup", nil)) })
			check("Observe", false, func() error {
				for _, err := range stale.Observe(ctx, "k") {
					return err
				}
				return nil
			})
			calls.Wait()
		})
	}
}

// A watch delivers each change once, wherever its stream breaks.
func TestRequestsCrossParts(t *testing.T) {
	t.Parallel()
	inCluster(t, kvserver.Options{}, func(t *testing.T, c *cluster) {
		from, want := uint64(c.entries()+1), []string{"p/a", "p/b", "p/c", "p/d", "p/e"}
		for keys := range slices.Chunk(want, 2) {
			command := kv.Command{Op: kv.OpTxn}
			for _, key := range append(keys, "unwatched") {
				command.Writes = append(command.Writes, kv.TxnWrite{Op: kv.OpPut, Key: []byte(key)})
			}
			if _, err := c.operator.Do(t.Context(), &command); err != nil {
				t.Fatal(err)
			}
		}

		var breakAt, length atomic.Int64 // in bytes; only the first stream of a watch breaks
		address := c.gateway(c.leader(), func(w http.ResponseWriter, q *http.Request, next http.Handler) {
			q.Header.Set(kvapi.BriefHeader, "1")
			whole := httptest.NewRecorder()
			next.ServeHTTP(whole, q)
			if n := breakAt.Swap(0); n > 0 {
				length.Store(int64(whole.Body.Len()))
				whole.Body.Truncate(int(n))
			}
			maps.Copy(w.Header(), whole.Header())
			_, _ = whole.Body.WriteTo(w) // the watch reports a failure
		})
		cl, _ := c.client(client.Config{Addresses: []string{address}})

		for n := int64(1); n == 1 || n < length.Load(); n++ {
			breakAt.Store(n)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			var got []string
			for change, err := range cl.Watch(ctx, client.WatchOptions{Prefix: "p/", From: from}) {
				got = append(got, string(change.Key))
				if err != nil || len(got) == len(want) {
					break
				}
			}
			cancel()
			if !slices.Equal(got, want) {
				t.Fatalf("with a break after %d bytes: got %q", n, got)
			}
		}
	})
}
