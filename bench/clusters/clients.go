package main

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

const (
	// warmTime is the warm-up before answers are counted.
	warmTime = 300 * time.Millisecond
	// sustainedTimeMin yields thousands of samples for the p99 of a lone client.
	sustainedTimeMin = 3 * time.Second
	// sustainedTimeMax ends a sustained load whose snapshots do not come.
	sustainedTimeMax = 30 * time.Second
	// patience is how much longer than the measurement a client waits for an answer.
	patience = 10 * time.Second
	// errorPause is how long clients wait after an error, so that they do not keep the cluster from recovering.
	errorPause = time.Millisecond
	// arrivalInterval is how often the requests of an open loop arrive.
	arrivalInterval = 500 * time.Microsecond
)

// load is what the clients do during one measurement.
type load struct {
	// Operation, if set, is timed instead, while the clients write.
	Operation operation

	// Sustained makes the measurement last until each replica has taken snapshotsMin snapshots.
	Sustained bool

	Read       bool
	AtFollower bool // the reads go to a follower
	Clients    int  // the most requests in flight
	Async      bool // one goroutine drives them all; otherwise each client is a goroutine that makes blocking calls
	Rate       int  // if not zero, requests arrive at this rate per second, whether or not earlier ones are answered
}

// figures are the results of one measurement. All but the error count cover only successful requests.
type figures struct {
	PerSecond float64
	P50, P99  time.Duration
	Took      time.Duration // by an operation
	// The fewest and the most snapshots that one replica in this process has taken.
	SnapshotsMin, SnapshotsMax float64
	// CPUMicros is the CPU time per request, summed over the three replicas and the clients.
	CPUMicros float64
	// Others is the share of all processors that other processes used meanwhile; negative if unknown.
	Others float64
	Errors int
	Err    string // one of them
}

// window is the time of a measurement, counted from the start of its warm-up.
type window struct {
	start time.Time
	from  time.Duration
	end   atomic.Int64 // see until
}

func newWindow(from, until time.Duration) *window {
	w := &window{start: time.Now(), from: from}
	w.end.Store(int64(until))
	return w
}

// until returns the end of the window, which close may bring forward.
func (w *window) until() time.Duration { return time.Duration(w.end.Load()) }

func (w *window) close() { w.end.Store(int64(min(w.now(), w.until()))) }

func (w *window) now() time.Duration { return time.Since(w.start) }

// tally holds what one goroutine has seen.
type tally struct {
	took     []time.Duration
	answered int // within the window
	errors   int // also during the warm-up
	err      error
}

// add counts a request. Its latency counts if it began in the window, however late it ends, so that a stall at the end
// is not hidden.
func (t *tally) add(w *window, begin, end time.Duration, err error) {
	if err != nil {
		t.errors, t.err = t.errors+1, err
		return
	}
	if begin >= w.from {
		t.took = append(t.took, end-begin)
	}
	if end >= w.from && end < w.until() {
		t.answered++
	}
}

// measure runs a load for at least that long.
func (c *cluster) measure(ctx context.Context, l load, length time.Duration) (f figures) {
	awaitsSnapshots := l.Sustained && c.compacts
	w := newWindow(warmTime, warmTime+length)
	if awaitsSnapshots {
		w = newWindow(warmTime, warmTime+max(length, sustainedTimeMax))
	}
	deadline := w.start.Add(w.until() + patience)
	seen, run := make([]tally, l.Clients), c.runBlocking
	if l.Async {
		seen, run = seen[:1], c.runAsync
	}
	var all sync.WaitGroup
	for i := range seen {
		all.Go(func() {
			// Each client has its own context, because they would contend for a shared one.
			ctx, cancel := context.WithDeadline(ctx, deadline)
			defer cancel()
			seen[i] = run(ctx, l, w, uint64(i)<<32)
		})
	}
	ctxtime.Sleep(ctx, w.from-w.now())
	cpu, machine, begin := c.cpuTime(), machineTime(), time.Now()
	taken := snapshotCounts()
	ctxtime.Sleep(ctx, w.from+length-w.now())
	fewest, most := snapshotsSince(taken)
	for awaitsSnapshots && fewest < snapshotsMin && w.now() < w.until() {
		ctxtime.Sleep(ctx, tick)
		fewest, most = snapshotsSince(taken)
	}
	w.close()
	f.SnapshotsMin = float64(fewest)
	f.SnapshotsMax = float64(most)
	cpu, machine = c.cpuTime()-cpu, machineTime()-machine
	f.Others = -1
	if machine > 0 {
		f.Others = max(0, float64(machine-cpu)/float64(time.Since(begin))/float64(runtime.NumCPU()))
	}
	all.Wait()
	var took []time.Duration
	answered := 0
	for _, t := range seen {
		took, answered, f.Errors = append(took, t.took...), answered+t.answered, f.Errors+t.errors
		if t.err != nil {
			f.Err = t.err.Error()
		}
	}
	if len(took) == 0 || answered == 0 {
		return f
	}
	slices.Sort(took)
	f.PerSecond = float64(answered) / (w.until() - w.from).Seconds()
	f.P50, f.P99 = took[len(took)/2], took[len(took)*99/100]
	f.CPUMicros = float64(cpu.Nanoseconds()) / 1e3 / float64(answered)
	return f
}

// request returns the command or key with that number.
func (c *cluster) request(l load, n uint64) []byte {
	if l.Read {
		return c.shape.command(n)[:keyBytes]
	}
	return c.shape.command(n)
}

// runBlocking is one client, which sends its next request as soon as it has an answer. n numbers its requests.
func (c *cluster) runBlocking(ctx context.Context, l load, w *window, n uint64) (t tally) {
	ask := c.leader.(replica).write
	if l.Read {
		ask = c.target(l).(replica).read
	}
	for begin := w.now(); begin < w.until() && ctx.Err() == nil; n++ {
		err := ask(ctx, c.request(l, n))
		end := w.now()
		t.add(w, begin, end, err)
		if err != nil {
			ctxtime.Sleep(ctx, errorPause)
			end = w.now()
		}
		begin = end
	}
	return t
}

// asyncClient is a client of runAsync.
type asyncClient struct {
	call
	begin, end time.Duration
	err        error
}

// runAsync drives all clients. In an open loop, a request's latency counts from when it was due, even if it had to wait
// for a free client.
func (c *cluster) runAsync(ctx context.Context, l load, w *window, n uint64) (t tally) {
	target := c.target(l)
	finished := newMailbox[*asyncClient]()
	free := make([]*asyncClient, l.Clients)
	for i := range free {
		a := &asyncClient{call: call{read: l.Read}}
		a.finish = func(err error) {
			a.err = err
			if l.Rate > 0 { // the driver may be asleep
				a.end = w.now()
			}
			finished.put(a)
		}
		free[i] = a
	}
	var calls []*call
	var answered []*asyncClient
	for first := n; ; calls = calls[:0] {
		now := w.now()
		due := now
		for ; len(free) > 0; n++ {
			if l.Rate > 0 {
				due = (time.Duration(n-first) * time.Second / time.Duration(l.Rate)).Truncate(arrivalInterval)
			}
			if due > now || due >= w.until() {
				break
			}
			a := free[len(free)-1]
			a.begin, a.data = due, c.request(l, n)
			free, calls = free[:len(free)-1], append(calls, &a.call)
		}
		if len(calls) > 0 {
			target.submit(calls)
		}
		switch {
		case due >= w.until() && len(free) == l.Clients:
			return t
		case due > now && due < w.until() && ctx.Err() == nil:
			nap(due - w.now())
		case !finished.wait(ctx):
			t.add(w, 0, 0, errors.New("requests were never answered"))
			return t
		}
		answered = finished.take(answered)
		now, errorsBefore := w.now(), t.errors
		for _, a := range answered {
			if l.Rate == 0 {
				a.end = now
			}
			t.add(w, a.begin, a.end, a.err)
		}
		free = append(free, answered...)
		if t.errors > errorsBefore {
			ctxtime.Sleep(ctx, errorPause)
		}
	}
}

// mailbox passes items from any goroutine to one that takes them in batches.
type mailbox[T any] struct {
	mu    sync.Mutex
	items []T
	news  chan struct{} // capacity 1
}

func newMailbox[T any]() *mailbox[T] { return &mailbox[T]{news: make(chan struct{}, 1)} }

func (m *mailbox[T]) put(items ...T) {
	m.mu.Lock()
	first := len(m.items) == 0
	m.items = append(m.items, items...)
	m.mu.Unlock()
	if first {
		select {
		case m.news <- struct{}{}:
		default:
		}
	}
}

// wait returns true when there may be items, and false if ctx is done first.
func (m *mailbox[T]) wait(ctx context.Context) bool {
	select {
	case <-m.news:
		return true
	case <-ctx.Done():
		return false
	}
}

// take returns all items, and reuses spare for the next ones.
func (m *mailbox[T]) take(spare []T) (items []T) {
	m.mu.Lock()
	defer m.mu.Unlock()
	items, m.items = m.items, spare[:0]
	return items
}

// machineTime is the CPU time that all processes have used so far, including steal time. It is zero except on Linux.
func machineTime() time.Duration {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stat, err := proc.Stat()
	if err != nil {
		return 0
	}
	cpu := stat.CPUTotal // the time of guests is part of User and Nice
	seconds := cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal
	return time.Duration(seconds * float64(time.Second))
}
