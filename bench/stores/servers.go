package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const replicas = 3

// cluster is a group of servers with their data.
type cluster struct {
	procs.Cluster
	dir   string
	leads func(*procs.Replica, context.Context) bool
}

// newCluster returns n servers that have no command lines yet.
func (l *lab) newCluster(n int) (*cluster, error) {
	dir, err := os.MkdirTemp(l.dir, "")
	if err != nil {
		return nil, err
	}
	servers, err := procs.NewCluster(dir, n, loopback.Free)
	return &cluster{Cluster: servers, dir: dir}, err
}

// start starts n servers, and waits for a leader. configure sets their command lines.
func (l *lab) start(ctx context.Context, n int, leads func(*procs.Replica, context.Context) bool,
	configure func(procs.Cluster)) (*cluster, error) {
	c, err := l.newCluster(n)
	if err != nil {
		return nil, err
	}
	c.leads = leads
	configure(c.Cluster)

	err = c.Start()
	if err == nil {
		_, err = c.byRole(ctx)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (l *lab) startKvd(ctx context.Context, n int, flags ...string) (*cluster, error) {
	return l.start(ctx, n, (*procs.Replica).Leads, func(all procs.Cluster) {
		all.Found(l.kvd, append(flags, "--log-level=warn")...)
	})
}

func (c *cluster) stop() {
	_ = c.Kill()            // a server that has exited has failed a measurement
	_ = os.RemoveAll(c.dir) // the end of the run reports a failure
}

// The indexes of the servers that byRole returns.
const (
	atLeader   = 0
	atFollower = 1
)

// byRole waits for a leader, and returns the servers with the leader first.
func (c *cluster) byRole(ctx context.Context) (procs.Cluster, error) {
	var leader int
	if err := c.Await(ctx, "a leader", func(ctx context.Context) bool {
		leader = slices.IndexFunc(c.Cluster, func(s *procs.Replica) bool { return c.leads(s, ctx) })
		return leader >= 0
	}); err != nil {
		return nil, err
	}
	return slices.Concat(c.Cluster[leader:], c.Cluster[:leader]), nil
}

func (c *cluster) pids() (pids []int) {
	for _, s := range c.Cluster {
		pids = append(pids, s.PID())
	}
	return pids
}

// resources is what some processes have used.
type resources struct {
	cpu            time.Duration // of all together
	resident, peak uint64        // the most bytes of any one, now and ever
}

// resourcesOf fails if a process has exited.
func resourcesOf(pids ...int) (resources, error) {
	var r resources
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			return r, fmt.Errorf("a server has exited, or this is not Linux: %w", err)
		}
		status, err := p.NewStatus()
		if err != nil {
			return r, err
		}
		if status.VmRSS == 0 { // a zombie
			return r, fmt.Errorf("%s has exited", status.Name)
		}

		// The times in /proc are multiples of 10 ms, which is too coarse for an idle store.
		var cpu unix.Timespec
		if err := unix.ClockGettime(cpuClockOf(pid), &cpu); err != nil {
			return r, err
		}

		r.cpu += time.Duration(cpu.Nano())
		r.resident = max(r.resident, status.VmRSS)
		r.peak = max(r.peak, status.VmHWM)
	}
	return r, nil
}

// cpuClockOf returns the clock of a process's CPU time, as clock_getcpuclockid(3) does on Linux.
func cpuClockOf(pid int) int32 { return int32(^pid<<3 | 2) }

// diskMiB returns the space that a directory takes, or zero.
func diskMiB(dir string) (mib int) {
	text, _ := exec.Command("du", "-sm", dir).Output() // it fails if a file vanishes, but still prints the sum
	_, _ = fmt.Sscan(string(text), &mib)
	return mib
}
