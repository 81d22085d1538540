package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"

	"github.com/seaworthy-raft/seaworthy/bench/clusters/internal/child"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
)

// hostRole is the role of a child process. The hosts of earlier releases get the same role, place and orders, and send
// the same replies, so the names of those types' fields must not change.
const hostRole = "host"

// place tells a child process what to run.
type place struct {
	Library   string
	Groups    int
	Host      int
	Addresses [hosts]string
	Dir       string
	Profile   string
}

// host runs one replica of each group.
type host interface {
	leads(group int) bool
	// write works at a follower too.
	write(ctx context.Context, group int, command []byte) error
}

var libraries = map[string]func(place) (host, error){
	"seaworthy":          startSeaworthy,
	"server":             startServer,
	"dragonboat":         startPebble,
	"dragonboat-one-log": startOnePebble,
	"dragonboat-tan":     startTan,
}

// fsyncs counts those of this process.
var fsyncs atomic.Int64

const (
	orderStart = "start"
	orderServe = "serve" // write once to each group of this Part
	orderIdle  = "idle"
	orderLoad  = "load"
)

type order struct {
	Kind        string
	Length      time.Duration
	Part, Parts int
}

type reply struct {
	Writes, Failed, Fsyncs         int64
	CPU                            time.Duration
	Resident, Descriptors, Leading int
}

func (r *reply) add(other reply) {
	r.Writes += other.Writes
	r.Failed += other.Failed
	r.Fsyncs += other.Fsyncs
	r.CPU += other.CPU
	r.Resident += other.Resident
	r.Descriptors += other.Descriptors
}

// serve is the child's side. It returns when stdin closes, without stopping the host.
func serve(p place) error {
	var h host
	return child.Serve(func(o order) (r reply, err error) {
		switch o.Kind {
		case orderStart:
			var failed error
			r, err = measure(p, o, func() { h, failed = libraries[p.Library](p) })
			err = errors.Join(err, failed)
		case orderServe:
			r, err = measure(p, o, func() { writeToEach(h, p.Groups, o) })
		case orderIdle:
			for range 3 { // each collection halves the stacks that the start has grown
				debug.FreeOSMemory()
			}
			r, err = measure(p, o, func() { time.Sleep(o.Length) })
			r.Resident, r.Descriptors = footprint()
		case orderLoad:
			var writes, failed int64
			r, err = measure(p, o, func() { writes, failed = load(h, p.Groups, o) })
			r.Writes, r.Failed, r.Leading = writes, failed, len(led(h, p.Groups))
		}
		return r, err
	})
}

func measure(p place, o order, work func()) (reply, error) {
	if p.Profile != "" && p.Host == 0 {
		f, err := os.Create(p.Profile + "." + o.Kind)
		if err == nil {
			defer f.Close()
			err = pprof.StartCPUProfile(f)
		}
		if err != nil {
			return reply{}, err
		}
		defer pprof.StopCPUProfile()
	}
	cpu, synced := cli.CPUTime(), fsyncs.Load()
	work()
	return reply{CPU: cli.CPUTime() - cpu, Fsyncs: fsyncs.Load() - synced}, nil
}

// footprint returns the resident bytes and the open descriptors. They are zero except on Linux.
func footprint() (resident, descriptors int) {
	self, err := procfs.Self()
	if err != nil {
		return 0, 0
	}
	status, _ := self.NewStatus()
	open, _ := self.FileDescriptors()
	return int(status.VmRSS), len(open)
}

func writeToEach(h host, groups int, o order) {
	var writers sync.WaitGroup
	for group := o.Part; group < groups; group += o.Parts {
		writers.Go(func() {
			for ; ; time.Sleep(tick) {
				ctx, cancel := context.WithTimeout(context.Background(), 10*tick)
				err := h.write(ctx, group, make([]byte, 16))
				cancel()
				if err == nil {
					return
				}
			}
		})
	}
	writers.Wait()
}

func led(h host, groups int) (all []int) {
	for group := range groups {
		if h.leads(group) {
			all = append(all, group)
		}
	}
	return all
}

// load runs this host's share of the clients. Each writes to one random group after another.
func load(h host, groups int, o order) (writes, failed int64) {
	own := led(h, groups)
	var done, refused atomic.Int64
	var writers sync.WaitGroup
	end := time.Now().Add(o.Length)
	for range (clients*len(own) + groups/2) / groups {
		writers.Go(func() {
			ctx, cancel := context.WithDeadline(context.Background(), end.Add(10*tick))
			defer cancel()
			for command := make([]byte, 16); ; {
				switch err := h.write(ctx, own[rand.N(len(own))], command); {
				case !time.Now().Before(end):
					return
				case err == nil:
					done.Add(1)
				default:
					refused.Add(1)
					time.Sleep(tick / 10)
				}
			}
		})
	}
	writers.Wait()
	return done.Load(), refused.Load()
}
