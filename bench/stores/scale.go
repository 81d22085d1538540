package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
)

// A store is filled through the leader's Redis port with distinct keys of 18 bytes, in scattered order. The values have
// 100 random bytes, so snapshots cannot be compressed much.
const (
	keysFirst      = 100_000
	valueBytes     = 100
	fillClients    = 64
	fillPipeline   = 16
	repeatedKeys   = 1_000_000              // larger stores are filled only once
	idleTime       = 4 * time.Second        // before memory is measured
	snapshotLinger = 500 * time.Millisecond // the old snapshot is removed after the request for a new one is answered
)

// stage holds the measurements of one size of store, one for each round.
type stage struct {
	keys                          int
	perSecond, cpuMicros          []float64 // since the store was empty
	slowestMillis, snapshotMillis []float64
	peakPerKey, residentPerKey    []float64
}

func (l *lab) scale(ctx context.Context) (string, error) {
	if l.keys < keysFirst {
		return "", fmt.Errorf("want -keys of at least %d", keysFirst)
	}
	var stages []stage
	for keys := keysFirst; keys < l.keys; keys *= 10 {
		stages = append(stages, stage{keys: keys})
	}
	stages = append(stages, stage{keys: l.keys})
	for round := range l.rounds {
		n := len(stages)
		for round < l.rounds-1 && stages[n-1].keys > repeatedKeys {
			n--
		}
		if err := l.fillStages(ctx, stages[:n]); err != nil {
			return "", err
		}
	}

	table := report.Table{{"keys", "rounds", "writes/s", "CPU per write, µs", "ratio", "slowest write, ms",
		"memory per key, bytes", "at its peak", "slowest write during a snapshot, ms"}}
	for _, s := range stages {
		cpu := report.Median(s.cpuMicros)
		table.Add(report.Thousands(s.keys), report.Thousands(len(s.cpuMicros)), figure(s.perSecond),
			fmt.Sprintf("%.1f", cpu), fmt.Sprintf("%.2f", cpu/report.Median(stages[0].cpuMicros)),
			figure(s.slowestMillis), figure(s.residentPerKey), figure(s.peakPerKey), figure(s.snapshotMillis))
	}
	return table.Markdown(0), nil
}

// figure formats the median, or nothing if there are no measurements.
func figure(all []float64) string {
	if len(all) == 0 {
		return ""
	}
	return report.Thousands(report.Median(all))
}

// fillStages fills a new store, and measures it at each stage. Memory is not measured at the first, where it would
// mostly be that of an empty process. A snapshot is forced only at the last, because it makes the next one due later.
func (l *lab) fillStages(ctx context.Context, stages []stage) error {
	c, err := l.startKvd(ctx, replicas)
	if err != nil {
		return err
	}
	defer c.stop()
	var keys int
	var cpu, elapsed time.Duration
	var slowest longest
	for i := range stages {
		s := &stages[i]
		servers, err := c.byRole(ctx)
		if err == nil {
			err = c.catchUp(ctx)
		}
		before, unreadable := resourcesOf(c.pids()...)
		if err := errors.Join(err, unreadable); err != nil {
			return err
		}
		begin := time.Now()
		if err := fill(ctx, servers[atLeader].Redis, keys, s.keys, &slowest); err != nil {
			return err
		}
		keys, elapsed = s.keys, elapsed+time.Since(begin)
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		if keys > keysFirst {
			c.awaitIdle(ctx)
		}
		after, err := resourcesOf(c.pids()...)
		if err != nil {
			return err
		}
		cpu += after.cpu - before.cpu
		s.perSecond = append(s.perSecond, float64(keys)/elapsed.Seconds())
		s.cpuMicros = append(s.cpuMicros, float64(cpu.Microseconds())/float64(keys))
		s.slowestMillis = append(s.slowestMillis, slowest.millis())
		if keys > keysFirst {
			s.residentPerKey = append(s.residentPerKey, float64(after.resident)/float64(keys))
			s.peakPerKey = append(s.peakPerKey, float64(after.peak)/float64(keys))
		}
		progress("%s keys: %.0f s, %.0f s of CPU, %.0f MB, slowest write %.0f ms", report.Thousands(keys),
			elapsed.Seconds(), cpu.Seconds(), float64(after.resident)/1e6, slowest.millis())
	}
	last := &stages[len(stages)-1]
	millis, err := c.writeDuringSnapshots(ctx, keys)
	last.snapshotMillis = append(last.snapshotMillis, millis)
	return err
}

// awaitIdle returns when the servers have been nearly idle for idleTime, or after a minute.
func (c *cluster) awaitIdle(ctx context.Context) {
	const step = 500 * time.Millisecond
	var before time.Duration
	for begin, busy := time.Now(), time.Now(); ctx.Err() == nil && time.Since(busy) < idleTime && time.Since(begin) < time.Minute; {
		ctxtime.Sleep(ctx, step)
		now, _ := resourcesOf(c.pids()...) // the caller's next reading reports a failure
		if now.cpu-before > step/2 {
			busy = time.Now()
		}
		before = now.cpu
	}
}

// catchUp returns when every replica has applied all writes.
func (c *cluster) catchUp(ctx context.Context) error {
	for _, s := range c.Cluster {
		if _, err := s.Call(ctx, http.MethodGet, "/v1/scan?limit=1", ""); err != nil {
			return err
		}
	}
	return nil
}

// fill writes the keys with the numbers from first to before end.
func fill(ctx context.Context, address string, first, end int, slowest *longest) error {
	var next atomic.Int64
	next.Store(int64(first))
	return runWriters(ctx, address, fillClients, slowest, func(w *writer) error {
		for {
			from := int(next.Add(fillPipeline)) - fillPipeline
			if from >= end {
				return nil
			}
			if err := w.set(from, min(from+fillPipeline, end), appendSet); err != nil {
				return err
			}
		}
	})
}

// writeDuringSnapshots makes all replicas take a snapshot at once, and returns the milliseconds of the slowest write of
// one client meanwhile.
func (c *cluster) writeDuringSnapshots(ctx context.Context, keys int) (float64, error) {
	servers, err := c.byRole(ctx)
	if err != nil {
		return 0, err
	}
	// A replica that has applied nothing since its latest snapshot would not take another.
	if err := errors.Join(fill(ctx, servers[atLeader].Redis, 0, 1, new(longest)), c.catchUp(ctx)); err != nil {
		return 0, err
	}
	var slowest longest
	var stop atomic.Bool
	written := make(chan error, 1)
	go func() {
		written <- runWriters(ctx, servers[atLeader].Redis, 1, &slowest, func(w *writer) (err error) {
			for err == nil && !stop.Load() {
				key := rand.IntN(keys)
				err = w.set(key, key+1, appendSet)
			}
			return err
		})
	}()
	var all sync.WaitGroup
	failures := make([]error, len(servers))
	begin := time.Now()
	for i, s := range servers {
		all.Go(func() { _, failures[i] = s.Call(ctx, http.MethodPost, "/v1/snapshot", "") })
	}
	all.Wait()
	took := time.Since(begin)
	ctxtime.Sleep(ctx, snapshotLinger)
	stop.Store(true)
	err = errors.Join(errors.Join(failures...), <-written)
	progress("snapshots: %.1f s, slowest write %.0f ms", took.Seconds(), slowest.millis())
	return slowest.millis(), err
}

// appendSet appends the command that sets the i-th key. Multiplying by a number without the factors 2 and 5 permutes the
// numbers of 10 digits.
func appendSet(dst []byte, i int) []byte {
	const keyspace, scatter = 10_000_000_000, 1_618_033_989
	dst = append(dst, "*3\r\n$3\r\nSET\r\n$18\r\nkey:000"...)
	dst = strconv.AppendUint(dst, keyspace+uint64(i)*scatter%keyspace, 10)
	dst = append(dst, "\r\n$100\r\n"...)
	end := len(dst) + valueBytes
	for len(dst) < end {
		dst = binary.LittleEndian.AppendUint64(dst, rand.Uint64())
	}
	return append(dst[:end], "\r\n"...)
}
