package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

const replicas = 3

// cluster is a group of servers with their data.
type cluster struct {
	procs.Cluster
	dir   string
	leads func(*procs.Replica, context.Context) bool
}

// address returns an unused address. Ports are not reused, and clients are given higher ones, so it stays unused.
func (l *lab) address() (string, error) {
	for end := l.port + 100; l.port < end; {
		address := net.JoinHostPort("127.0.0.1", strconv.Itoa(l.port))
		l.port++
		if listener, err := net.Listen("tcp", address); err == nil {
			return address, listener.Close()
		}
	}
	return "", fmt.Errorf("the 100 ports before %d cannot be used; choose others with -port", l.port)
}

// start starts n servers, and waits for a leader. configure sets their command lines.
func (l *lab) start(ctx context.Context, n int, leads func(*procs.Replica, context.Context) bool,
	configure func(procs.Cluster)) (_ *cluster, err error) {
	c := &cluster{leads: leads}
	c.dir, err = os.MkdirTemp(l.dir, "")
	if err != nil {
		return nil, err
	}
	c.Cluster, err = procs.NewCluster(c.dir, n, l.address)
	if err != nil {
		return nil, err
	}
	configure(c.Cluster)
	if err = c.Start(); err == nil {
		_, err = c.byRole(ctx)
	}
	if err != nil {
		c.stop()
	}
	return c, err
}

func (c *cluster) stop() {
	_, _ = c.Kill(), os.RemoveAll(c.dir) // the end of the run reports a failure
}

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

func (l *lab) startKvd(ctx context.Context) (*cluster, error) {
	return l.start(ctx, replicas, (*procs.Replica).Leads, func(all procs.Cluster) { all.Found(l.kvd, "--log-level=warn") })
}

func (l *lab) startRedis(ctx context.Context) (*cluster, error) {
	return l.start(ctx, 1, (*procs.Replica).AcceptsRedis, func(all procs.Cluster) {
		all[0].AsRedisServer("--appendonly", "yes", "--appendfsync", "always")
	})
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

func versionOf(program string) string {
	text, _ := exec.Command(program, "--version").Output() // it has been started before
	return string(versionNumber.Find(text))
}

// clockTick is the unit of the times in /proc.
const clockTick = 10 * time.Millisecond

// usage returns the CPU time of all servers together, and the largest current and peak resident memory of any of them.
func (c *cluster) usage() (cpu time.Duration, resident, peak float64, err error) {
	for _, s := range c.Cluster {
		dir := fmt.Sprintf("/proc/%d/", s.PID())
		stat, err1 := os.ReadFile(dir + "stat")
		status, err2 := os.ReadFile(dir + "status")
		times := numbersAfter(string(stat), ") ", 11, 2)
		now, most := numbersAfter(string(status), "VmRSS:", 0, 1), numbersAfter(string(status), "VmHWM:", 0, 1)
		if now == 0 {
			return 0, 0, 0, errors.Join(errors.New("a server has exited, or this is not Linux"), err1, err2)
		}
		cpu, resident, peak = cpu+time.Duration(times)*clockTick, max(resident, 1024*now), max(peak, 1024*most)
	}
	return cpu, resident, peak, nil
}

// numbersAfter returns the sum of n fields that begin skip fields after the last label in text, or zero.
func numbersAfter(text, label string, skip, n int) (sum float64) {
	at := strings.LastIndex(text, label)
	if at < 0 {
		return 0
	}
	if fields := strings.Fields(text[at+len(label):]); len(fields) >= skip+n {
		for _, field := range fields[skip : skip+n] {
			number, _ := strconv.ParseFloat(field, 64)
			sum += number
		}
	}
	return sum
}
