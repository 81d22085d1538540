package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/clusters/internal/child"
)

// settleTime is the shortest warm-up of a new cluster.
const settleTime = time.Second

// job is the measurement of one new cluster. It has a process of its own, so that no library inherits another's heap.
type job struct {
	setup
	Contestant string
	Dir        string
	Endpoints  []endpoint // of the founders, and of those who may join
	Length     time.Duration
	Profile    string // a file for a CPU profile, or empty
	Trace      string // a file for an execution trace, or empty
}

// runInChild returns the figures of each load. program is a build of this benchmark.
func (j job) runInChild(program string, procs int) (all []figures, err error) {
	j.Dir, err = os.MkdirTemp("", "clusters")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(j.Dir)
	// The proxies stay in this process, out of the contestant's heap and CPU time.
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	j.Endpoints, err = j.Network.endpoints(ctx, founders+len(j.Loads))
	if err != nil {
		return nil, err
	}
	command, err := child.Command(ctx, program, jobRole, j)
	if err != nil {
		return nil, err
	}
	command.Env = append(os.Environ(), fmt.Sprint("GOMAXPROCS=", procs))
	output, err := command.Output()
	if err != nil {
		return nil, err
	}
	return all, json.Unmarshal(output, &all)
}

// run is the child's side. It writes the figures to stdout.
func (j job) run() error {
	// A library's blocking call may ignore its deadline.
	time.AfterFunc(startTime+time.Duration(len(j.Loads)+1)*(j.Length+operationTime), func() { exit(errors.New("the cluster hangs")) })
	ctx := context.Background()
	c, err := find(j.Contestant)
	if err != nil {
		return err
	}
	cluster, err := startCluster(ctx, &j, func(p place) (member, error) {
		if j.Apart {
			return startProcess(c.name, p)
		}
		return c.start(p)
	})
	if err != nil {
		return err
	}
	j.warmUp(ctx, cluster)
	if j.Profile != "" {
		f, err := os.Create(j.Profile)
		if err != nil {
			return err
		}
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if j.Trace != "" {
		f, err := os.Create(j.Trace)
		if err != nil {
			return err
		}
		if err := trace.Start(f); err != nil {
			return err
		}
		defer trace.Stop()
	}
	all := make([]figures, len(j.Loads))
	for i, l := range j.Loads {
		if !c.runs(j.setup, l) {
			continue
		}
		if err := cluster.findLeader(ctx); err != nil {
			return err
		}
		if l.Operation != "" {
			all[i] = cluster.operate(ctx, l)
		} else {
			all[i] = cluster.measure(ctx, l, j.lengthOf(l))
		}
	}
	return errors.Join(json.NewEncoder(os.Stdout).Encode(all), cluster.close())
}

// lengthOf returns the shortest length of a load's measurement.
func (j job) lengthOf(l load) time.Duration {
	if l.Sustained {
		return max(j.Length, sustainedTimeMin)
	}
	return j.Length
}

// warmUp writes to a new cluster until its heap has stopped growing and it reuses its log files. That takes a number of
// bytes, not of seconds, so a nearby cluster with a sustained load first goes through several snapshots.
func (j job) warmUp(ctx context.Context, c *cluster) {
	l := load{Clients: 1024, Async: true}
	switch {
	case j.Loads[0].Operation != "":
		return
	case j.distant():
		l = j.Loads[0]
	case j.Shape.isSmall():
		l.Clients = inFlightMax
	}
	l.Sustained = !j.distant() && slices.ContainsFunc(j.Loads, func(l load) bool { return l.Sustained })
	c.measure(ctx, l, settleTime-warmTime)
}
