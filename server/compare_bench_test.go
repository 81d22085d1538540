//go:build unix

package server

import (
	"fmt"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// BenchmarkCompare measures the CPU time per write of three in-process replicas, without and with the comparison of
// states. One iteration runs one cluster of each kind, in alternating order. The store is large enough to keep Scrub
// busy all the time.
func BenchmarkCompare(b *testing.B) {
	const keys, writes = 200_000, 1_000_000
	var cpu [2]time.Duration
	for i := 0; b.Loop(); i++ {
		for _, on := range [...]int{i % 2, 1 - i%2} {
			c := comparingCluster(b, []time.Duration{-1, DefaultCompareInterval}[on])
			leader := c.leader()
			putAll(b, leader, keys, keys)
			runtime.GC()
			before := cpuTime(b)
			putAll(b, leader, keys, writes)
			cpu[on] += cpuTime(b) - before
			if d := leader.Divergence(); d.Alarm || (d.Verified != 0) != (on == 1) {
				b.Errorf("the comparison has the result %+v", d)
			}
			for _, s := range c.servers {
				_ = s.Close()
			}
		}
	}
	b.ReportMetric(float64(cpu[0])/float64(b.N*writes), "off-cpu-ns/write")
	b.ReportMetric(float64(cpu[1])/float64(b.N*writes), "on-cpu-ns/write")
}

func comparingCluster(b *testing.B, interval time.Duration) *cluster {
	c := &cluster{t: b, dir: b.TempDir(), servers: map[core.ReplicaID]*Server{}}
	var listeners []net.Listener
	for id := range core.ReplicaID(3) {
		listeners = append(listeners, listen(b, anyPort))
		c.founding = append(c.founding, core.Member{ID: id + 1, Address: listeners[id].Addr().String()})
	}
	for i, m := range c.founding {
		config := c.config(m.ID, listeners[i])
		config.CompareInterval, config.Logger = interval, nil
		config.ElectionTicks = 200 // a busy machine must not cause an election
		s, err := Start(config)
		if err != nil {
			b.Fatal(err)
		}
		c.servers[m.ID] = s
	}
	return c
}

// putAll writes to the keys in turn, from 1,000 clients.
func putAll(b *testing.B, s *Server, keys, writes int) {
	const clients = 1000
	var all sync.WaitGroup
	for client := range clients {
		all.Go(func() {
			for i := client; i < writes; i += clients {
				put := kv.Command{Op: kv.OpPut, Key: fmt.Appendf(nil, "%08d", i%keys), Value: []byte("12345678")}
				if _, err := s.Submit(b.Context(), kv.AppendCommand(nil, &put)); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
