//go:build v37

package main

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// Version 3.7 passes pointers, and encodes them with package proto.
type message = *raftpb.Message

func firstSnapshot() *raftpb.Snapshot {
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: proto.Uint64(1), Term: proto.Uint64(1),
		ConfState: &raftpb.ConfState{Voters: voters}}}
}

func newProposal(entries int) message {
	return &raftpb.Message{Type: raftpb.MsgProp.Enum(), From: proto.Uint64(1), Entries: make([]*raftpb.Entry, entries)}
}

func newEntry(data []byte) *raftpb.Entry { return &raftpb.Entry{Data: data} }
func indexOf(e *raftpb.Entry) uint64     { return e.GetIndex() }
func receiver(m *message) uint64         { return (*m).GetTo() }

// recode replaces a message by the result of encoding and decoding it.
func (c *cluster) recode(m *message) {
	var err error
	c.wire, err = proto.MarshalOptions{}.MarshalAppend(c.wire[:0], *m)
	check(err)
	*m = new(raftpb.Message)
	check(proto.Unmarshal(c.wire, *m))
}
