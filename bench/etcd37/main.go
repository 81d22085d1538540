// Command etcd37 measures go.etcd.io/raft/v3 v3.7, as its users run it: RawNode, its
// own storage in memory, and a Ready at a time.
package main

import (
	"math"

	"github.com/seaworthy-raft/seaworthy/bench/measure"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

type member struct {
	raft    *raft.RawNode
	storage *raft.MemoryStorage
	applied uint64
	covered uint64
}

type cluster struct {
	members []*member
	codec   bool
	queue   []*raftpb.Message
	wire    []byte
}

func main() {
	measure.Main(func(load measure.Load) func() {
		c := &cluster{codec: load.Codec}
		for id := uint64(1); id <= 3; id++ {
			s := raft.NewMemoryStorage()
			err := s.ApplySnapshot(&raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
				Index: proto.Uint64(1), Term: proto.Uint64(1), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}},
			}})
			check(err)
			n, err := raft.NewRawNode(&raft.Config{
				ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: s, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
				MaxUncommittedEntriesSize: math.MaxUint64, CheckQuorum: true, PreVote: true, Logger: silent{},
			})
			check(err)
			c.members = append(c.members, &member{raft: n, storage: s, applied: 1, covered: 1})
		}
		check(c.members[0].raft.Campaign())
		c.run()
		data := make([]byte, 16)
		proposal := &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: proto.Uint64(1), Entries: make([]*raftpb.Entry, load.Batch)}
		return func() {
			for i := range proposal.Entries {
				proposal.Entries[i] = &raftpb.Entry{Data: data}
			}
			check(c.members[0].raft.Step(proposal))
			c.run()
			if m := c.members[0]; m.applied > m.covered+2*measure.KeepEntries {
				c.compact()
			}
		}
	})
}

// run continues until all replicas are idle.
func (c *cluster) run() {
	for busy := true; busy; {
		busy = false
		for _, m := range c.members {
			if !m.raft.HasReady() {
				continue
			}
			busy = true
			rd := m.raft.Ready()
			if !raft.IsEmptyHardState(rd.HardState) {
				check(m.storage.SetHardState(rd.HardState))
			}
			check(m.storage.Append(rd.Entries))
			if n := len(rd.CommittedEntries); n > 0 {
				m.applied = rd.CommittedEntries[n-1].GetIndex()
			}
			c.queue = append(c.queue, rd.Messages...)
			m.raft.Advance(rd)
		}
		for i := range c.queue {
			msg := c.queue[i]
			if c.codec {
				var err error
				c.wire, err = proto.MarshalOptions{}.MarshalAppend(c.wire[:0], msg)
				check(err)
				msg = new(raftpb.Message)
				check(proto.Unmarshal(c.wire, msg))
			}
			check(c.members[msg.GetTo()-1].raft.Step(msg))
		}
		c.queue = c.queue[:0]
	}
}

func (c *cluster) compact() {
	for _, m := range c.members {
		m.covered = m.applied - measure.KeepEntries
		check(m.storage.Compact(m.covered))
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// silent is a logger that only panics.
type silent struct{}

func (silent) Debug(...any)              {}
func (silent) Debugf(string, ...any)     {}
func (silent) Error(...any)              {}
func (silent) Errorf(string, ...any)     {}
func (silent) Info(...any)               {}
func (silent) Infof(string, ...any)      {}
func (silent) Warning(...any)            {}
func (silent) Warningf(string, ...any)   {}
func (silent) Fatal(v ...any)            { panic(v) }
func (silent) Fatalf(f string, v ...any) { panic(f) }
func (silent) Panic(v ...any)            { panic(v) }
func (silent) Panicf(f string, v ...any) { panic(f) }
