package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/nginx"
	"github.com/seaworthy-raft/seaworthy/service"
)

// A service does not start in the host's time zone, unless that is UTC.
func init() { time.Local = time.FixedZone("UTC", 0) }

// proxied is three replicas of a program behind one nginx.
type proxied struct {
	t        *testing.T
	ctx      context.Context
	address  string   // of nginx
	replicas []string // their own client addresses
	stops    []func()
}

func startProxied(t *testing.T, run func(context.Context, []string, io.Writer, io.Writer) int) *proxied {
	nginx.Require(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	p := &proxied{t: t, ctx: ctx}

	var members []string
	for id := 1; id <= 3; id++ {
		both := addresses(t)
		_, clients, _ := strings.Cut(both, ",")
		members = append(members, fmt.Sprintf("--member=%d=%s", id, both))
		p.replicas = append(p.replicas, clients)
	}
	for id := 1; id <= 3; id++ {
		args := append([]string{"start", fmt.Sprint("--id=", id), "--dir=" + t.TempDir()}, members...)
		running, stop := context.WithCancel(t.Context())
		var exited sync.WaitGroup
		exited.Go(func() { run(running, args, io.Discard, t.Output()) })
		p.stops = append(p.stops, func() {
			stop()
			exited.Wait()
		})
		t.Cleanup(exited.Wait)
	}
	for _, at := range p.replicas {
		eventually(t, "readiness", func() bool { return strings.HasPrefix(p.get(at, "/readyz"), "ok") })
	}
	p.address = nginx.Start(t, p.replicas)
	return p
}

// get returns the body of a response, or "" after an error.
func (p *proxied) get(address, path string) string {
	r, err := http.Get("http://" + address + path)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

func (p *proxied) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *proxied) client() *client.Client {
	c, err := client.New(client.Config{Addresses: []string{p.address}})
	p.must(err)
	p.t.Cleanup(c.Close)
	return c
}

func (p *proxied) stopLeader() {
	id, err := p.client().Leader(p.ctx)
	p.must(err)
	p.stops[id-1]()
}

// wantUnbuffered requires the first line of a stream that does not end. Unlike the Go client, a browser has no other way to
// get it.
func (p *proxied) wantUnbuffered(path string) {
	p.t.Helper()
	q, err := http.NewRequestWithContext(p.ctx, http.MethodGet, "http://"+p.address+path, nil)
	p.must(err)
	q.Header.Set("Accept", "text/event-stream")
	r, err := http.DefaultClient.Do(q)
	p.must(err)
	defer r.Body.Close()
	if line, err := bufio.NewReader(r.Body).ReadString('\n'); line != "retry: 200\n" {
		p.t.Errorf("%s begins with %q, error %v", path, line, err)
	}
}

// follow runs several watches, which nginx spreads over the replicas. It calls write with 1, 2 and so on,
// and requires each watch to deliver every number after its first, before and after the leader stops.
func (p *proxied) follow(watch func(ctx context.Context, deliver func(int)), write func(int)) {
	ctx, cancel := context.WithCancel(p.ctx)
	var watches sync.WaitGroup
	defer watches.Wait()
	defer cancel()
	var mu sync.Mutex
	got := make([][]int, 4*len(p.replicas))
	for i := range got {
		watches.Go(func() {
			watch(ctx, func(n int) {
				mu.Lock()
				defer mu.Unlock()
				got[i] = append(got[i], n)
			})
		})
	}
	all := func(ok func([]int) bool) bool {
		mu.Lock()
		defer mu.Unlock()
		return !slices.ContainsFunc(got, func(numbers []int) bool { return !ok(numbers) })
	}

	last := 0
	next := func() {
		last++
		write(last)
	}
	eventually(p.t, "the start of all watches", func() bool {
		next()
		return all(func(numbers []int) bool { return len(numbers) > 0 })
	})
	p.stopLeader()
	for range 25 {
		next()
	}
	eventually(p.t, "the last change", func() bool {
		return all(func(numbers []int) bool { return slices.Contains(numbers, last) })
	})
	if !all(func(numbers []int) bool { return slices.IsSorted(numbers) && len(numbers) == last-numbers[0]+1 }) {
		p.t.Errorf("the watches have delivered %v", got)
	}
}

func TestStoreBehindNginx(t *testing.T) {
	p := startProxied(t, run)
	c := p.client()
	p.wantUnbuffered("/v1/watch")

	held, err := c.Lock(p.ctx, "helm", client.LockOptions{TTL: time.Minute})
	p.must(err)
	waiter := p.client()
	acquired := make(chan error, 1)
	go func() {
		l, err := waiter.Lock(p.ctx, "helm", client.LockOptions{TTL: time.Minute})
		if err == nil {
			err = l.Unlock(p.ctx)
		}
		acquired <- err
	}()

	const callers = 32
	increments := int64(0)
	p.follow(func(ctx context.Context, deliver func(int)) {
		for change, err := range c.Watch(ctx, client.WatchOptions{Key: "k"}) {
			var n int
			if _, wrong := fmt.Sscan(string(change.Value), &n); err == nil && wrong == nil {
				deliver(n)
			}
		}
	}, func(n int) {
		_, err := c.Put(p.ctx, "k", fmt.Append(nil, n))
		p.must(err)
		var calls sync.WaitGroup
		for range callers {
			calls.Go(func() {
				if _, err := c.Increment(p.ctx, "sum", 1); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		increments += callers
	})

	if sum, err := c.Increment(p.ctx, "sum", 0); sum != increments {
		t.Errorf("%d increments add up to %d, error %v", increments, sum, err)
	}
	batched := func(at string) bool { return strings.Contains(p.get(at, "/metrics"), `route="POST /v1/batch"`) }
	if !slices.ContainsFunc(p.replicas, batched) {
		t.Error("no replica has served a batch")
	}

	if len(acquired) > 0 {
		t.Fatalf("the waiter has not waited for the lock: error %v", <-acquired)
	}
	p.must(held.Unlock(p.ctx))
	p.must(<-acquired)
}

func TestServiceBehindNginx(t *testing.T) {
	s := &service.Service[int]{Name: "echo"}
	numbers := service.Events[int](s, "numbers")
	emit := service.Command(s, "emit", func(last *int, e service.Entry, n int) (int, error) {
		*last = n
		numbers.Emit(e, n)
		return n, nil
	})
	p := startProxied(t, s.Run)
	c, err := service.NewClient(client.Config{Addresses: []string{p.address}})
	p.must(err)
	defer c.Close()
	p.wantUnbuffered("/v1/streams/numbers")

	p.follow(func(ctx context.Context, deliver func(int)) {
		for update, err := range numbers.Watch(ctx, c, 0) {
			if err == nil {
				deliver(update.Value[0])
			}
		}
	}, func(n int) {
		_, err := emit.Call(p.ctx, c, n)
		p.must(err)
	})
}
