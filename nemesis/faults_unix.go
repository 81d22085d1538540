//go:build unix

package nemesis

import (
	"fmt"
	"os"
	"syscall"
	"time"
)

// systemFaults are those that this system has besides.
var systemFaults = append([]fault{
	{name: "pause", means: "a process stops for a while, as a busy machine has it do", longest: 10 * time.Second, begin: func(r *run, i int) (begun, error) {
		b := begun{what: "stopped: " + r.names([]int{i}), majority: r.sparesOne(), end: func() error { return r.cluster.signal(i, syscall.SIGCONT) }}
		return b, r.cluster.signal(i, syscall.SIGSTOP)
	}},
	{name: "restart", alone: true, means: "all replicas are shut down and started again, one after the other", begin: func(r *run, _ int) (begun, error) {
		return begun{what: "all, one after the other", majority: true}, r.restart()
	}},
	{name: "upgrade", alone: true, means: "replicas move, one after the other, between an older build of kvd and this one", begin: upgrade, impossible: func(r *run) string {
		if r.Other == "" {
			return "there is no other build"
		}
		return ""
	}},
}, linuxFaults...)

// restart shuts the replicas down, and starts each again before the next.
func (r *run) restart() error { return each(r.draw.Perm(r.n), r.restartOne) }

func (c *Cluster) shutDown(i int) error { return c.Stop(i) }

// Stop ends the replica at place i as it should be ended.
func (c *Cluster) Stop(i int) error {
	return c.end(i, func(p *os.Process) error { return p.Signal(syscall.SIGTERM) })
}

// signal sends a signal to the replica at place i, if it runs.
func (c *Cluster) signal(i int, s syscall.Signal) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.replicas[i]
	if p.running == nil {
		return nil
	}
	if err := p.running.Process.Signal(s); err != nil {
		return fmt.Errorf("replica %d has ended by itself: %w", p.id, err)
	}
	return nil
}
