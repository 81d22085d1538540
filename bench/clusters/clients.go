package main

import (
	"context"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// warmTime is the warm-up before answers are counted.
	warmTime = 500 * time.Millisecond
	// patience is how much longer than the measurement a client waits for an answer.
	patience = 10 * time.Second
	// errorPause is how long a client waits after an error, so that it does not keep the others from recovering.
	errorPause = time.Millisecond
)

// figures are the results of one measurement. All but the error count cover only successful requests.
type figures struct {
	perSecond float64
	p50, p99  time.Duration
	// cpuMicros is the CPU time per request, summed over the three replicas and the clients.
	cpuMicros float64
	// others is the share of all processors that other processes used meanwhile; negative if unknown.
	others float64
	errors int
	err    error // one of them
}

// asker is one client and its measurements.
type asker struct {
	took   []time.Duration
	errors int
	err    error
}

// question sends one request. Each number gives a different request.
type question func(context.Context, service, uint64) error

// measure runs closed-loop clients against the leader: each sends its next request as soon as it has an answer.
func (c *cluster) measure(ctx context.Context, clients int, length time.Duration, ask question) (f figures) {
	from := time.Now().Add(warmTime)
	until := from.Add(length)
	seen := make([]asker, clients)
	var all sync.WaitGroup
	for i := range seen {
		all.Go(func() {
			// Each client has its own context, because they would contend for a shared one.
			ctx, cancel := context.WithDeadline(ctx, until.Add(patience))
			defer cancel()
			leader, err := c.leader.connect(ctx)
			if err != nil {
				seen[i] = asker{errors: 1, err: err}
				return
			}
			seen[i].run(ctx, leader, from, until, uint64(i)<<32, ask)
		})
	}
	pause(ctx, time.Until(from))
	cpu, machine, begin := c.cpuTime(), machineTime(), time.Now()
	pause(ctx, time.Until(until))
	cpu, machine = c.cpuTime()-cpu, machineTime()-machine
	f.others = -1
	if machine > 0 {
		f.others = max(0, float64(machine-cpu)/float64(time.Since(begin))/float64(runtime.NumCPU()))
	}
	all.Wait()
	var took []time.Duration
	for _, a := range seen {
		took = append(took, a.took...)
		f.errors += a.errors
		if f.err == nil {
			f.err = a.err
		}
	}
	if len(took) == 0 {
		return f
	}
	slices.Sort(took)
	f.perSecond = float64(len(took)) / length.Seconds()
	f.p50, f.p99 = took[len(took)/2], took[len(took)*99/100]
	f.cpuMicros = float64(cpu.Nanoseconds()) / 1e3 / float64(len(took))
	return f
}

// run sends requests until the measurement ends, and counts the answers within it. Errors also count during the
// warm-up.
func (c *asker) run(ctx context.Context, leader service, from, until time.Time, n uint64, ask question) {
	for begin := time.Now(); begin.Before(until) && ctx.Err() == nil; n++ {
		err := ask(ctx, leader, n)
		end := time.Now()
		switch {
		case err != nil:
			c.errors++
			c.err = err
			pause(ctx, errorPause)
			end = time.Now()
		case end.After(from) && end.Before(until):
			c.took = append(c.took, end.Sub(begin))
		}
		begin = end
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// cpuTime is what this process has used so far, on all processors.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		panic(err) // only for wrong arguments
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// machineTime is the CPU time that all processes have used so far, including steal time. It is zero except on Linux.
func machineTime() (sum time.Duration) {
	text, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(text), "\n")
	for i, field := range strings.Fields(line) {
		// cpu user nice system idle iowait irq softirq steal, and two that are in user and nice already
		if i >= 1 && i <= 8 && i != 4 && i != 5 {
			n, _ := strconv.Atoi(field)
			sum += time.Duration(n) * 10 * time.Millisecond
		}
	}
	return sum
}
