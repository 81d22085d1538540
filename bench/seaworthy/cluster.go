// Command seaworthy measures this project's core, by itself.
package main

import (
	"github.com/seaworthy-raft/seaworthy/bench/measure"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

func main() {
	measure.Main(func(load measure.Load) func() {
		c := newCluster(3, load.Codec)
		commands := make([]core.Proposal, load.Batch)
		data := make([]byte, 16)
		for i := range commands {
			commands[i] = core.Proposal{Tag: uint64(i), Data: data}
		}
		return func() { c.propose(commands) }
	})
}

// cluster runs replicas of the core in one loop, without a disk: writes are durable at once, and committed entries are
// applied at once.
type cluster struct {
	replicas []*member
	codec    bool
	// queue holds the message slices in flight, as the replicas returned them. Each is replaced by a slice from spare.
	queue, spare [][]core.Message
	// With codec, the messages in flight are bytes, and ends holds the offset at which each message ends.
	wire     []byte
	ends     []int
	received core.Message
	decoder  wire.Decoder
}

type member struct {
	raft    *core.Raft
	out     core.Ready
	in      core.Input
	applied core.Index
	covered core.Index // by its latest snapshot
}

func newCluster(n int, codec bool) *cluster {
	c := &cluster{codec: codec}
	var founding core.Configuration
	for id := range n {
		founding.Voters = append(founding.Voters, core.ReplicaID(id+1))
	}
	founding.Highest = core.ReplicaID(n)
	for _, id := range founding.Voters {
		r, err := core.New(core.Config{
			ID: id, Cluster: 1, Boot: 1, ElectionTicks: 10, HeartbeatTicks: 1, Jitter: uint32(id), Limits: core.DefaultLimits(),
		}, core.State{Snapshot: core.Snapshot{Configuration: founding}})
		if err != nil {
			panic(err)
		}
		c.replicas = append(c.replicas, &member{raft: r})
	}
	for c.replicas[0].raft.Status().Role != core.RoleLeader {
		for i, m := range c.replicas {
			m.in.Kind, m.in.Ticks = core.InputTick, 1
			c.step(i)
		}
		c.deliver()
	}
	return c
}

// step passes an input to replica i and performs the resulting actions. They complete at once, which the next input
// reports.
func (c *cluster) step(i int) {
	m := c.replicas[i]
	out := &m.out
	if err := m.raft.Step(&m.in, out); err != nil {
		panic(err)
	}
	c.send(&out.Messages)
	c.send(&out.Held) // what they wait for is durable at once
	m.in.Persisted, m.in.Applied = core.Persisted{}, 0
	if out.WriteSet {
		m.in.Persisted = core.Persisted{Log: out.LogMark, Term: out.HardState.Term, Vote: out.HardState.Vote}
	}
	if n := len(out.Committed); n > 0 {
		m.applied = out.Committed[n-1].Index
		m.in.Applied = m.applied
	}
}

func (c *cluster) send(messages *[]core.Message) {
	switch {
	case len(*messages) == 0:
	case c.codec:
		for i := range *messages {
			c.wire = wire.AppendMessage(c.wire, &(*messages)[i])
			c.ends = append(c.ends, len(c.wire))
		}
	default:
		c.queue = append(c.queue, *messages)
		*messages = nil
		if n := len(c.spare); n > 0 {
			*messages, c.spare = c.spare[n-1], c.spare[:n-1]
		}
	}
}

// deliver hands over messages until there are none.
func (c *cluster) deliver() {
	for next := 0; next < len(c.queue); next++ {
		list := c.queue[next]
		for i := range list {
			c.receive(&list[i])
		}
		c.spare = append(c.spare, list)
	}
	c.queue = c.queue[:0]
	begin := 0
	for next := 0; next < len(c.ends); next++ {
		if err := c.decoder.Decode(c.wire[begin:c.ends[next]], &c.received); err != nil {
			panic(err)
		}
		begin = c.ends[next]
		c.receive(&c.received)
	}
	c.wire, c.ends = c.wire[:0], c.ends[:0]
}

func (c *cluster) receive(m *core.Message) {
	i := int(m.To) - 1
	in := &c.replicas[i].in
	in.Kind, in.Message = core.InputMessage, m
	c.step(i)
}

// propose has the commands committed, and applied by the leader.
func (c *cluster) propose(commands []core.Proposal) {
	l := c.replicas[0]
	l.in.Kind, l.in.Proposals = core.InputPropose, commands
	c.step(0)
	c.deliver()
	if l.applied > l.covered+2*measure.KeepEntries {
		c.compact()
	}
}

// compact discards all but measure.KeepEntries entries, as after a snapshot.
func (c *cluster) compact() {
	for i, m := range c.replicas {
		s, _ := m.raft.SnapshotAt(m.applied - measure.KeepEntries)
		m.covered = s.Index
		m.in.Kind, m.in.Snapshot = core.InputSnapshotTaken, s
		c.step(i)
	}
	c.deliver()
}
