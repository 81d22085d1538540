//go:build !v37

package main

import "go.etcd.io/raft/v3/raftpb"

// Version 3.6 passes values, and encodes them with generated code.
type message = raftpb.Message

func firstSnapshot() raftpb.Snapshot {
	return raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1, ConfState: raftpb.ConfState{Voters: voters}}}
}

func newProposal(entries int) message {
	return message{Type: raftpb.MsgProp, From: 1, Entries: make([]raftpb.Entry, entries)}
}

func newEntry(data []byte) raftpb.Entry { return raftpb.Entry{Data: data} }
func indexOf(e raftpb.Entry) uint64     { return e.Index }
func receiver(m *message) uint64        { return m.To }

// recode replaces a message by the result of encoding and decoding it.
func (c *cluster) recode(m *message) {
	if n := m.Size(); n > len(c.wire) {
		c.wire = make([]byte, 2*n)
	}
	n, err := m.MarshalTo(c.wire)
	check(err)
	*m = message{}
	check(m.Unmarshal(c.wire[:n]))
}
