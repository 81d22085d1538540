package core

import (
	"errors"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/core/internal/progress"
)

// Corners that a replica in a simulation does not come to, or hardly ever.

// However many ticks come at once, a timer that is due acts.
func TestTicksDoNotWrapAround(t *testing.T) {
	c := newTestCluster(t, 3)
	c.tick(1, 1)
	c.tick(1, ^uint32(0))
	if r := c.replicas[1]; r.role != RolePreCandidate {
		t.Errorf("after 2^32 ticks without a leader it is a %v", r.role)
	}
}

// No replica campaigns in the last term, because there is no next one.
func TestNobodyCampaignsInTheLastTerm(t *testing.T) {
	c := newTestCluster(t, 1)
	c.start(1, State{HardState: HardState{Term: termMax}, Snapshot: Snapshot{Configuration: Configuration{Voters: c.ids}}}, 2, testLimits())
	c.run(100)
	if r := c.replicas[1]; r.term != termMax || r.role != RoleFollower {
		t.Errorf("it is a %v in term %d", r.role, r.term)
	}
}

// A smaller limit refuses the reads of a follower that came last, whether they wait for the request that is out or for
// the next.
func TestFollowerRefusesReadsBeyondASmallerLimit(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x := l%3 + 1
	f := c.replicas[x]
	c.cut = func(m *Message) bool { return m.Kind == KindReadIndex && m.ReadIndex.ID.Counter > 1 }
	for tag := uint64(1); tag <= 4; tag++ {
		c.step(x, Input{Kind: InputRead, Tag: tag})
	}
	c.deliver() // the first is answered, and the next three share a request
	c.step(x, Input{Kind: InputRead, Tag: 5})
	if sent, next := len(f.follower.reads.sent), len(f.follower.reads.next); sent != 3 || next != 1 {
		t.Fatalf("%d reads share the request, %d wait for the next", sent, next)
	}
	s := f.Settings()
	s.Limits.Reads = 2
	c.step(x, Input{Kind: InputConfigure, Settings: s})
	c.wantRefused(x, 5, RefusedReadsFull)
	c.wantRefused(x, 4, RefusedReadsFull)
	c.cut = nil
	c.run(5)
	if n := len(f.reads); n != 3 || len(f.refused) != 2 {
		t.Errorf("%d reads are answered, %d refused", n, len(f.refused))
	}
}

// A smaller limit at the leader refuses what followers have asked for last.
func TestLeaderRefusesRequestsBeyondASmallerLimit(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x, y := l%3+1, (l+1)%3+1
	c.cut = func(m *Message) bool { return m.Kind == KindAppendEntriesResponse }
	c.step(x, Input{Kind: InputRead, Tag: 1})
	c.deliver()
	c.step(y, Input{Kind: InputRead, Tag: 2})
	c.deliver()
	s := c.replicas[l].Settings()
	s.Limits.Reads = 1
	c.step(l, Input{Kind: InputConfigure, Settings: s})
	c.deliver()
	c.wantRefused(y, 2, RefusedReadsFull)
	if n := c.replicas[l].lead.reads.len(); n != 1 {
		t.Errorf("%d requests wait", n)
	}
}

// A leader whose read queue is full does not refuse the retransmission of a pending request.
func TestRepeatedRequestIsNotRefused(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	s := c.replicas[l].Settings()
	s.Limits.Reads = 1
	c.step(l, Input{Kind: InputConfigure, Settings: s})
	x := l%3 + 1
	c.cut = func(m *Message) bool { return m.Kind == KindAppendEntriesResponse }
	c.step(x, Input{Kind: InputRead, Tag: 1})
	c.deliver()
	c.tick(x, c.replicas[x].cfg.HeartbeatTicks)
	c.cut = nil
	c.run(3)
	if f := c.replicas[x]; len(f.reads) != 1 || len(f.refused) != 0 {
		t.Errorf("answered %v, refused %v", f.reads, f.refused)
	}
}

// A leader with a stalled disk and no successor accepts proposals for as long as the others commit them.
func TestStalledLeaderTakesWhatTheOthersCommit(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	for id, r := range c.replicas {
		r.resigned = id != l
	}
	r := c.replicas[l]
	r.auto = false
	for tag := uint64(1); tag <= 3; tag++ {
		c.propose(l, tag)
		c.run(150)
		if r.role != RoleLeader || !r.diskStalled() || r.log.persistedIndex == r.log.lastIndex() {
			t.Fatalf("%+v", r.Status())
		}
		if len(r.refused) > 0 || r.log.commitIndex != r.log.lastIndex() {
			t.Fatalf("proposal %d: refused %v, %+v", tag, r.refused, r.Status())
		}
	}
}

// The report that commits a joint configuration may come along with the next change, which has to wait: from a joint
// configuration there is only one way.
func TestChangeAlongWithTheReportThatCommitsAJointOne(t *testing.T) {
	c := newTestCluster(t, 5)
	l := c.elect()
	c.run(3)
	a, b, x, y := l%5+1, (l+1)%5+1, (l+2)%5+1, (l+3)%5+1
	r := c.replicas[l]
	r.auto = false
	c.cut = func(m *Message) bool { return m.From == b || m.To == b || m.From == y || m.To == y }
	if why := c.change(l, 1, Operation{Kind: confchange.Remove, ID: x}, Operation{Kind: confchange.Remove, ID: y}); why != RefusedNone {
		t.Fatal(why)
	}
	c.deliver()
	if k := c.members(l); !k.IsJoint() || r.log.commitIndex >= k.Index || r.peer(a).Match < k.Index {
		t.Fatalf("%+v, %+v", k, r.Status())
	}
	last := r.writes[len(r.writes)-1]
	c.step(l, Input{Kind: InputChange, Tag: 2, Change: Change{Operations: []Operation{{Kind: confchange.AddLearner, ID: 9}}}, Persisted: last.Persisted})
	c.wantRefused(l, 2, RefusedChangePending)
	if k := c.members(l); k.IsJoint() || k.Has(9) {
		t.Errorf("%+v", k)
	}
}

// A follower that has no capacity for the entries that replace its tail must still write the truncation, or the tail
// would be back after a restart.
func TestTruncationWithoutRoomIsWritten(t *testing.T) {
	c := newBoundedCluster(t, 2000, 300)
	l := c.elect()
	c.run(3)
	x, next := l%3+1, (l+1)%3+1
	f := c.replicas[x]
	f.noApply = true
	long := func(prev Entry, term Term, bytes int) Entry {
		e := appended(prev, term, nil)
		e.Kind, e.Data = EntryCommand, make([]byte, bytes)
		e.Digest = e.Chain(prev.Digest)
		return e
	}
	send := func(from ReplicaID, term Term, prev, commit Entry, entries ...Entry) {
		m := Message{Kind: KindAppendEntries, Cluster: 7, From: from, To: x, Boot: 1, Term: term,
			AppendEntries: AppendEntries{Prev: prev.EntryID, PrevDigest: prev.Digest, Entries: entries, Commit: commit.Index}}
		c.step(x, Input{Kind: InputMessage, Message: &m})
	}
	last := Entry{EntryID: f.log.last(), Digest: f.log.lastDigest(), Time: f.log.lastTime()}
	committed := long(last, f.term, 1800)
	send(l, f.term, last, committed, committed, long(committed, f.term, 10))
	term := f.term + 1
	send(next, term, committed, committed) // now the term is written, and the truncation comes alone
	send(next, term, committed, committed, long(committed, term, 900))
	if f.log.last() != committed.EntryID {
		t.Fatalf("the log ends at %v, want %v", f.log.last(), committed.EntryID)
	}
	c.restart(x)
	if got := c.replicas[x].log.last(); got != committed.EntryID {
		t.Errorf("after a restart the log ends at %v, want %v", got, committed.EntryID)
	}
}

// Only a leader has a lease, and an answer to another replica's request releases no read.
func TestReadsOfOthers(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x, y := l%3+1, (l+1)%3+1
	f := c.replicas[x]
	if !c.replicas[l].Leased(0) || f.Leased(0) {
		t.Errorf("leased: leader %t, follower %t", c.replicas[l].Leased(0), f.Leased(0))
	}
	c.step(x, Input{Kind: InputRead, Tag: 5})
	m := Message{Kind: KindReadIndexResponse, Cluster: 7, From: l, To: x, Boot: 1, Term: f.term,
		ReadIndexResponse: ReadIndexResponse{ID: ReadID{Replica: y, Boot: 1, Counter: f.readCounter}, Index: 1}}
	c.step(x, Input{Kind: InputMessage, Message: &m})
	if len(f.reads) > 0 {
		t.Errorf("%+v", f.reads)
	}
}

// A host may report its snapshots out of their order. Those that are of no use any more are released, or would stay
// forever.
func TestSnapshotsReportedLateAreReleased(t *testing.T) {
	released := func(r *testReplica, s *Snapshot) bool {
		return slices.ContainsFunc(r.out.Released, func(k Snapshot) bool { return k.Same(s) })
	}
	c := newTestCluster(t, 3)
	l := c.elect()
	c.propose(l, 1, 2)
	c.run(3)
	r := c.replicas[l]
	early, _ := r.SnapshotAt(r.log.appliedIndex - 1)
	early.Size, early.Checksum = 1, 1
	c.propose(l, 3, 4)
	c.run(3)
	c.snapshot(l)
	if r.log.base.Index <= early.Index {
		t.Fatalf("the log still has entry %v", early.EntryID)
	}
	c.step(l, Input{Kind: InputSnapshotTaken, Snapshot: early})
	if !released(r, &early) {
		t.Errorf("its own: released %+v", r.out.Released)
	}

	// One from the leader is complete, but the log overtakes it, and so does the follower's own.
	x := l%3 + 1
	f := c.replicas[x]
	c.isolate(x)
	c.propose(l, 5, 6)
	c.deliver()
	s, _ := r.SnapshotAt(r.log.appliedIndex)
	s.Size, s.Checksum = 4, 6
	m := Message{Kind: KindInstallSnapshot, Cluster: 7, From: l, To: x, Boot: 1, Term: r.term,
		InstallSnapshot: &InstallSnapshot{Snapshot: s, Length: 4, Data: make([]byte, 4)}}
	c.step(x, Input{Kind: InputMessage, Message: &m})
	c.cut = nil
	c.propose(l, 7)
	c.run(10)
	c.snapshot(x)
	if f.snapshot.Index <= s.Index {
		t.Fatalf("its own snapshot is at %v", f.snapshot.EntryID)
	}
	c.step(x, Input{Kind: InputSnapshotInstalled, Snapshot: s})
	if !released(f, &s) || f.snapshot.Same(&s) {
		t.Errorf("one from the leader: released %+v, latest %v", f.out.Released, f.snapshot.EntryID)
	}
	if err := f.Step(&Input{Kind: InputSnapshotFailed, Snapshot: s}, &f.out); !errors.Is(err, ErrHalted) {
		t.Errorf("it fails when none is being installed: %v", err)
	}
}

// Two replicas may take snapshots at the same index with different bytes. A leader resumes only the transfer of its own
// snapshot; a follower's part of another one does not count.
func TestLeaderGoesOnWithItsOwnSnapshotOnly(t *testing.T) {
	c := newTestCluster(t, 3)
	l := c.elect()
	c.run(3)
	x := l%3 + 1
	r := c.replicas[l]
	s := r.Settings()
	s.Limits.ChunkBytes = 10
	c.step(l, Input{Kind: InputConfigure, Settings: s})
	c.isolate(x)
	c.propose(l, 1, 2, 3)
	c.run(3)
	c.snapshot(l)
	var chunk *InstallSnapshot
	c.cut = func(m *Message) bool {
		if m.Kind == KindInstallSnapshot {
			chunk = m.InstallSnapshot
		}
		return m.Kind == KindInstallSnapshot || (m.To == l && m.From == x && chunk != nil)
	}
	c.runWhile(func() bool { return chunk == nil })
	answer := Message{Kind: KindInstallSnapshotResponse, Cluster: 7, From: x, To: l, Boot: 1, Term: r.term,
		InstallSnapshotResponse: InstallSnapshotResponse{Snapshot: chunk.Snapshot.EntryID, Checksum: chunk.Snapshot.Checksum + 1, Received: 50}}
	for _, state := range []progress.State{progress.Snapshot, progress.Probe} {
		if got := r.peer(x).State; got != state {
			t.Fatalf("state %d, want %d", got, state)
		}
		chunk = nil
		c.step(l, Input{Kind: InputMessage, Message: &answer})
		c.deliver()
		if chunk != nil && chunk.Offset != 0 {
			t.Errorf("in state %d it goes on at %d", state, chunk.Offset)
		}
		c.run(25) // the follower is silent, and the stream is given up
	}
}
