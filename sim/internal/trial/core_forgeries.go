package trial

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// tryForgeries turns a message that r is about to receive into various messages that no replica could have sent. A copy
// of r must reject each without changing its state, and nothing done to the copy may change r.
func tryForgeries(r *core.Raft, honest *core.Message, d *Rand) error {
	c, st, before := r.Clone(), r.Status(), r.Hash()
	var m core.Message
	var out core.Ready
	for _, forge := range forgeries(&m, honest, &st, d) {
		m = honest.Clone()
		forge()
		err := c.Step(&core.Input{Kind: core.InputMessage, Message: &m}, &out)
		if !errors.Is(err, core.ErrBadMessage) || c.Hash() != before || len(out.Messages)+len(out.Held) > 0 {
			return fmt.Errorf(
				"%v from replica %d is forged into %+v, which is answered, changes the state, or gets the error %v",
				honest, honest.From, m, err)
		}
	}
	m = honest.Clone()
	_ = c.Step(&core.Input{Kind: core.InputMessage, Message: &m}, &out) // the run itself checks the honest message
	if r.Hash() != before || (c.Status() != st && c.Hash() == before) {
		return fmt.Errorf("%v changes the core that the copy was made of, or the state of the copy and not its hash",
			honest)
	}
	return nil
}

// forgeries returns functions that each forge m, which must be a fresh copy of honest. st is the receiver's status.
func forgeries(m, honest *core.Message, st *core.Status, d *Rand) (all []func()) {
	const beyond = 1 << 63
	add := func(applies bool, forge ...func()) {
		if applies {
			all = append(all, forge...)
		}
	}
	add(true, func() { m.Kind = 0 }, func() { m.Kind = core.KindTimeoutNow + 1 }, func() { m.Cluster++ }, func() { m.Term = beyond },
		func() { m.To++ }, func() { m.From = m.To }, func() { m.From = 0 })
	current := honest.Term == st.Term
	leads, led := current && st.Role == core.RoleLeader, current && st.Leader != 0
	noTerm, secondLeader := func() { m.Term = 0 }, func() { m.From = 1 << 20 }
	switch honest.Kind {
	case core.KindRequestVote:
		v := &m.RequestVote
		add(true, func() { v.For++ }, func() { v.Last.Term = m.Term + 1 }, func() { v.Round = 1 - min(v.Round, 1) })
		add(honest.RequestVote.Pre, func() { v.Transfer = true })
	case core.KindRequestVoteResponse:
		v := &m.RequestVoteResponse
		add(true, func() { v.For = 0 }, func() { v.Pre, v.Granted, v.For = false, true, m.Term+1 })
		add(current, func() { v.Pre, v.Granted, v.For = false, false, m.Term+1 })
	case core.KindAppendEntries:
		a := &m.AppendEntries
		add(true, noTerm, func() { a.Prev.Term = m.Term + 1 }, func() { *a = core.AppendEntries{PrevDigest: 1} },
			func() { a.Prev.Index, a.Entries = beyond, nil })
		add(led, secondLeader)
		add(current && st.Last.Index > 0, func() { *a = core.AppendEntries{Prev: st.Last, PrevDigest: st.LastDigest + 1} })
		add(len(honest.AppendEntries.Entries) > 0, func() { a.Lost = true }, func() { a.Entries[len(a.Entries)-1].Digest++ })
		add(len(honest.AppendEntries.Entries) > 0 && len(honest.AppendEntries.Entries[0].Data) > 0, func() { a.Entries[0].Data = garble(a.Entries[0].Data, d) })
		for _, forge := range []func(*core.Entry){
			func(e *core.Entry) { e.Index++ }, func(e *core.Entry) { e.Term = m.Term + 1 }, func(e *core.Entry) { e.Term = 0 },
			func(e *core.Entry) { e.Time = beyond }, func(e *core.Entry) { e.Kind = 0 },
			func(e *core.Entry) {
				e.Kind, e.Data = core.EntryConfiguration, forgedConfiguration(e.EntryID, d).Append(nil)
			},
			func(e *core.Entry) {
				c := core.Configuration{EntryID: e.EntryID, Voters: []core.ReplicaID{1}}
				e.Kind, e.Data = core.EntryConfiguration, c.Append(nil)
				e.Data = e.Data[:d.Index(len(e.Data))]
			},
		} {
			add(len(honest.AppendEntries.Entries) > 0, func() {
				a.Entries = a.Entries[:1]
				forge(&a.Entries[0])
				a.Entries[0].Digest = a.Entries[0].Chain(a.PrevDigest)
			})
		}
	case core.KindAppendEntriesResponse:
		a := &m.AppendEntriesResponse
		add(true, noTerm, func() { a.Reject, a.Hint.Index = true, a.Prev+1 }, func() { a.Reject, a.Hint = true, core.EntryID{Term: m.Term + 1} })
		add(leads, func() { a.Match = st.Last.Index + 1 }, func() { a.Round = beyond }, func() { a.Sent = beyond })
	case core.KindInstallSnapshot:
		add(true, noTerm, func() { m.InstallSnapshot = nil }, func() { m.InstallSnapshot.Offset = m.InstallSnapshot.Snapshot.Size + 1 })
		add(led, secondLeader)
		for _, forge := range []func(*core.Snapshot){
			func(s *core.Snapshot) { s.Index = 0 }, func(s *core.Snapshot) { s.Index = beyond }, func(s *core.Snapshot) { s.Term = m.Term + 1 },
			func(s *core.Snapshot) { s.Time = beyond }, func(s *core.Snapshot) { s.Configuration.Index = s.Index + 1 },
			func(s *core.Snapshot) { s.Configuration = *forgedConfiguration(s.Configuration.EntryID, d) },
		} {
			add(true, func() { forge(&m.InstallSnapshot.Snapshot) })
		}
	case core.KindInstallSnapshotResponse:
		add(true, noTerm)
		add(leads, func() { m.InstallSnapshotResponse.Match = st.Last.Index + 1 })
	case core.KindReadIndex:
		id := &m.ReadIndex.ID
		add(true, func() { id.Replica++ }, func() { id.Boot++ }, func() { id.Counter = 0 })
	case core.KindReadIndexResponse:
		add(true, func() { m.ReadIndexResponse.Index = beyond }, func() { m.ReadIndexResponse.Refused = 255 })
	case core.KindTimeoutNow:
		add(true, func() { m.TimeoutNow.Last.Term++ })
		add(led, secondLeader)
	}
	return all
}

// forgedConfiguration returns a configuration that no sequence of membership changes can produce.
func forgedConfiguration(id core.EntryID, d *Rand) *core.Configuration {
	type set = []core.ReplicaID
	type plan = []confchange.Planned
	var many set
	for id := range core.ReplicaID(confchange.LearnersMax + 1) {
		many = append(many, id+2)
	}
	promote := confchange.Planned{Kind: confchange.Promote, ID: 2}
	all := []core.Configuration{
		{Learners: set{1}}, {Voters: set{0}}, {Voters: set{1, 1}}, {Voters: set{2, 1}}, {Voters: set{confchange.IDMax + 1}},
		{Voters: many}, {Voters: set{1}, Outgoing: many}, {Voters: set{1}, Learners: many}, {Voters: set{1}, Learners: set{1}},
		{Voters: set{1}, Highest: confchange.IDMax + 1},
		{Voters: set{1}, Members: []core.Member{{ID: 1}}}, {Voters: set{1}, Members: []core.Member{{ID: 2, Priority: 1}}},
		{Voters: set{1}, Members: []core.Member{{ID: 1, Priority: 1}, {ID: 1, Priority: 1}}},
		{Voters: set{1}, Planned: plan{promote}}, {Voters: set{1}, Learners: set{2}, Planned: plan{promote, promote}},
		{Voters: set{1, 2}, Planned: plan{{Kind: confchange.Remove, ID: 2}}}, {Voters: many[1:], Learners: set{2}, Planned: plan{promote}},
	}
	c := &all[d.Index(len(all))]
	c.EntryID = id
	return c
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// tryEncoding corrupts the bytes of a message and fixes up the checksum. The bytes must be rejected, or be the
// canonical encoding of the message that they decode to.
func tryEncoding(honest *core.Message, d *Rand) error {
	whole := wire.AppendMessage(nil, honest)
	for i := 0; i < 8 && len(whole) < 4<<10; i++ {
		b := garble(whole[:len(whole)-crc32.Size], d)
		b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
		var m core.Message
		if wire.DecodeMessage(b, &m) == nil && !bytes.Equal(wire.AppendMessage(nil, &m), b) {
			return fmt.Errorf("the bytes %x are read as %v, which has others", b, &m)
		}
	}
	return nil
}
