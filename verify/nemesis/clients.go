package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Workload runs HTTP clients that write and read, and records their history.
type Workload struct {
	History linearizability.History
	// Rate is the total number of operations per second. Zero means as many as possible.
	Rate  int
	start time.Time

	mu      sync.Mutex
	answers []answered
	err     error
}

// answered is a completed operation.
type answered struct {
	id     linearizability.OpID
	begin  time.Duration
	end    time.Duration
	write  bool
	key    string
	reply  client.Reply
	called int // the number of operations that had completed when this one began
}

// The numbers of keys that are incremented, and that are set.
const (
	counters  = 4
	registers = 8
)

// Run runs n clients against the given addresses until stop is closed. It then waits for the operations in flight, so
// that no write has an unknown outcome, and reads every key once more.
func (w *Workload) Run(ctx context.Context, addresses []string, n int, stop <-chan struct{}) error {
	if w.start.IsZero() {
		w.start = time.Now()
	}
	var all sync.WaitGroup
	for i := range n {
		// Each reader sticks to one replica, and waits however long that takes. A paused replica thus finds reads
		// waiting when it resumes, which exposes stale leases.
		at := i % len(addresses)
		reads, err1 := client.New(client.Config{Addresses: addresses[at : at+1], Dial: lossyDial})
		writes, err2 := client.New(client.Config{Addresses: addresses, Dial: lossyDial})
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		all.Go(func() { w.note(w.work(ctx, reads, writes, i, n, stop)) })
	}
	all.Wait()
	if w.err != nil {
		return w.err
	}
	c, err := client.New(client.Config{Addresses: addresses})
	for i := 0; i < counters+registers && err == nil; i++ {
		err = w.one(ctx, c, 0, &kv.Command{Op: kv.OpGet, Key: key(i)}, false)
	}
	return err
}

// work runs client i of n.
func (w *Workload) work(ctx context.Context, reads, writes *client.Client, i, n int, stop <-chan struct{}) error {
	r := rand.New(rand.NewPCG(uint64(i), 1))
	for k := 0; ctx.Err() == nil; k++ {
		pause := time.Duration(0)
		if w.Rate > 0 {
			pause = rand.N(2 * time.Second * time.Duration(n) / time.Duration(w.Rate))
		}
		select {
		case <-stop:
			return nil
		case <-time.After(pause):
		}
		c, at := draw(r, i, k), writes
		if c.ReadOnly() {
			at = reads
		}
		if err := w.one(ctx, at, i, c, r.IntN(2) == 0); err != nil {
			return err
		}
	}
	return nil
}

func (w *Workload) note(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = errors.Join(w.err, err)
}

// key returns key i. The counters come first, then the registers.
func key(i int) []byte {
	if i < counters {
		return fmt.Appendf(nil, "counter-%d", i)
	}
	return fmt.Appendf(nil, "register-%d", i-counters)
}

// draw returns operation k of a client: an increment, a write of a unique value, or a read.
func draw(r *rand.Rand, client, k int) *kv.Command {
	counter, register := key(r.IntN(counters)), key(counters+r.IntN(registers))
	switch r.IntN(4) {
	case 0:
		return &kv.Command{Op: kv.OpIncrement, Key: counter, Delta: 1}
	case 1:
		return &kv.Command{Op: kv.OpPut, Key: register, Value: fmt.Appendf(nil, "%d of client %d", k, client)}
	case 2:
		return &kv.Command{Op: kv.OpGet, Key: counter}
	}
	return &kv.Command{Op: kv.OpGet, Key: register}
}

// one executes and records one command of client i. If lease is set, a read is a lease read.
func (w *Workload) one(ctx context.Context, at *client.Client, i int, c *kv.Command, lease bool) error {
	a := answered{write: !c.ReadOnly(), key: string(c.Key)}
	w.mu.Lock()
	a.begin, a.called = time.Since(w.start), len(w.answers)
	a.id = w.History.Call(i, uint64(a.begin), kv.AppendCommand(nil, c))
	w.mu.Unlock()
	var r client.Reply
	var err error
	if lease && c.ReadOnly() {
		r, err = at.Read(ctx, c, client.ReadOptions{Consistency: "lease"})
	} else {
		r, err = at.Do(ctx, c)
	}
	if err != nil {
		return fmt.Errorf("%v %s: %w", c.Op, c.Key, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	a.end, a.reply = time.Since(w.start), r
	w.History.Return(a.id, uint64(a.end), kv.AppendReply(nil, &r.Reply))
	w.answers = append(w.answers, a)
	return nil
}

// NextWrite waits for the first acknowledged write that began after t, and returns how long after t it was
// acknowledged. t is a time as returned by Now.
func (w *Workload) NextWrite(ctx context.Context, t time.Duration) (time.Duration, error) {
	for {
		if end, err := w.firstWrite(t); end > 0 || err != nil {
			return end - t, err
		}
		if !ctxtime.Sleep(ctx, 5*time.Millisecond) {
			return 0, fmt.Errorf("no write since %v: %w", t, ctx.Err())
		}
	}
}

// firstWrite returns when the first write that began after t was acknowledged, or zero if none has been.
func (w *Workload) firstWrite(t time.Duration) (time.Duration, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// w.answers is sorted by end time.
	after := sort.Search(len(w.answers), func(i int) bool { return w.answers[i].end >= t })
	for _, a := range w.answers[after:] {
		if a.write && a.begin >= t {
			return a.end, nil
		}
	}
	return 0, w.err
}

// Now returns the time since the workload started.
func (w *Workload) Now() time.Duration { return time.Since(w.start) }

// increments returns the number of acknowledged increments.
func (w *Workload) increments() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.answers {
		if a := &w.answers[i]; a.write && strings.HasPrefix(a.key, "counter") {
			n++
		}
	}
	return n
}
