// Command bare is the fastest possible simulation of three replicas of go.etcd.io/raft/v3 v3.6: events in a heap,
// messages that take a millisecond, 100 commands a second, and no disk, faults, clients or checks. It prints simulated
// seconds per CPU second. make -C bench speed compares that with this project's simulator, which has all of these.
//
//	cd bench/etcd && go run ./bare [-rounds 5]
package main

import (
	"container/heap"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"slices"
	"syscall"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	replicas   = 3
	tickNanos  = 10e6
	delayNanos = 1e6
	askNanos   = 10e6 // between two commands
	seconds    = 200  // of a round, simulated
	keep       = 1000 // entries, at least
)

type event struct {
	at      uint64
	seq     uint64 // breaks ties
	kind    uint8
	to      uint8
	message *raftpb.Message
}

const (
	eventTick = iota
	eventAsk
	eventMessage
)

type queue []event

func (q queue) Len() int { return len(q) }
func (q queue) Less(i, j int) bool {
	return q[i].at < q[j].at || (q[i].at == q[j].at && q[i].seq < q[j].seq)
}
func (q queue) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q *queue) Push(x any)   { *q = append(*q, x.(event)) }
func (q *queue) Pop() any {
	old := *q
	e := old[len(old)-1]
	*q = old[:len(old)-1]
	return e
}

type world struct {
	now, seq uint64
	queue    queue
	rafts    [replicas]*raft.RawNode
	storage  [replicas]*raft.MemoryStorage
	applied  [replicas]uint64
	covered  [replicas]uint64
}

func main() {
	rounds := flag.Int("rounds", 5, "number of rounds; the median is shown")
	flag.Parse()
	speeds := make([]float64, *rounds)
	for i := range speeds {
		begin := cpuNanos()
		commands := simulate()
		if commands < 90*seconds {
			panic(fmt.Sprintf("only %d commands were applied", commands))
		}
		speeds[i] = seconds * 1e9 / float64(cpuNanos()-begin)
	}
	slices.Sort(speeds)
	fmt.Printf("bare loop of etcd raft v3.6, without disks, faults or checks: %.0f sim-s/cpu-s (%.0f to %.0f)\n",
		speeds[len(speeds)/2], speeds[0], speeds[len(speeds)-1])
}

// simulate returns how many entries were applied.
func simulate() uint64 {
	w := &world{}
	for i := range w.rafts {
		s := raft.NewMemoryStorage()
		check(s.ApplySnapshot(raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: raftpb.ConfState{Voters: []uint64{1, 2, 3}}}}))
		n, err := raft.NewRawNode(&raft.Config{ID: uint64(i + 1), ElectionTick: 10, HeartbeatTick: 1, Storage: s, MaxSizePerMsg: 1 << 20,
			MaxInflightMsgs: 256, MaxUncommittedEntriesSize: math.MaxUint64, CheckQuorum: true, PreVote: true, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}})
		check(err)
		w.rafts[i], w.storage[i], w.applied[i], w.covered[i] = n, s, 1, 1
		w.push(event{at: tickNanos, kind: eventTick, to: uint8(i)})
	}
	w.push(event{at: askNanos, kind: eventAsk})
	data := make([]byte, 16)
	for w.now < seconds*1e9 {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		switch e.kind {
		case eventTick:
			w.rafts[e.to].Tick()
			w.push(event{at: w.now + tickNanos, kind: eventTick, to: e.to})
		case eventAsk:
			w.push(event{at: w.now + askNanos, kind: eventAsk})
			for i, n := range w.rafts {
				if n.BasicStatus().RaftState == raft.StateLeader {
					check(n.Propose(data))
					e.to = uint8(i)
				}
			}
		case eventMessage:
			check(w.rafts[e.to].Step(*e.message))
		}
		w.drain(int(e.to))
	}
	return w.applied[0]
}

func (w *world) push(e event) {
	w.seq++
	e.seq = w.seq
	heap.Push(&w.queue, e)
}

// drain processes a replica's Ready values.
func (w *world) drain(i int) {
	for n := w.rafts[i]; n.HasReady(); {
		rd := n.Ready()
		if !raft.IsEmptyHardState(rd.HardState) {
			check(w.storage[i].SetHardState(rd.HardState))
		}
		check(w.storage[i].Append(rd.Entries))
		if n := len(rd.CommittedEntries); n > 0 {
			w.applied[i] = rd.CommittedEntries[n-1].Index
		}
		for k := range rd.Messages {
			m := &rd.Messages[k]
			w.push(event{at: w.now + delayNanos, kind: eventMessage, to: uint8(m.To - 1), message: m})
		}
		n.Advance(rd)
	}
	if w.applied[i] > w.covered[i]+2*keep {
		w.covered[i] = w.applied[i] - keep
		check(w.storage[i].Compact(w.covered[i]))
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func cpuNanos() int64 {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return u.Utime.Nano() + u.Stime.Nano()
}
