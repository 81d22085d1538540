package core

import "testing"

// Step handles Input.Persisted first, which can make a leader send entries that the same input then compacts.
func TestCompactionSparesTheMessagesOfItsStep(t *testing.T) {
	d := newSlowDisks(t, 3, func(ReplicaID) int { return 0 })
	d.begin()
	d.pass(5)
	l := d.leader()
	r := d.replicas[l]
	for i := range 10 {
		d.propose(l, uint64(i+1))
		d.pass(1)
	}
	d.pass(5)
	r.cfg.Limits.TrailingBytes = 0
	last := r.log.at(r.log.appliedIndex - 1)
	snapshot := Snapshot{EntryID: last.EntryID, Digest: last.Digest, Time: last.Time, Size: 1,
		Configuration: *r.configurationAt(last.Index)}

	// A read waits for the first commit of the term, and that waits only for the leader's disk. The read's round of heartbeats
	// will bring a probe with entries to the other peer, which is busy and lacks some of what the snapshot covers.
	d.propose(l, 99)
	r.lead.termStart = r.log.lastIndex()
	r.peer(l%3+1).Accepted(r.log.lastIndex(), r.lead.ticks)
	busy := r.peer((l+1)%3 + 1)
	busy.Match = snapshot.Index - 3
	busy.BecomeProbe(busy.Match + 1)
	busy.Busy = true
	var out Ready
	if err := r.Raft.Step(&Input{Kind: InputRead, Tag: 7}, &out); err != nil {
		t.Fatal(err)
	}

	persisted := Persisted{Log: r.log.mark(), Term: r.term, Vote: r.vote}
	if err := r.Raft.Step(&Input{Kind: InputSnapshotTaken, Snapshot: snapshot, Persisted: persisted}, &out); err != nil {
		t.Fatal(err)
	}
	sentCompacted := false
	for _, m := range out.Messages {
		a := &m.AppendEntries
		for i, e := range a.Entries {
			sentCompacted = sentCompacted || a.Prev.Index < r.log.base.Index
			if want := a.Prev.Index + Index(i+1); e.Index != want {
				t.Errorf("the append to replica %d has entry %d in place of %d", m.To, e.Index, want)
			}
		}
	}
	if !sentCompacted {
		t.Error("the step has sent no compacted entry")
	}
}

// Input.Persisted makes a leader send entries, and the same input brings a later leader's append, which overwrites them.
func TestTruncationSparesTheMessagesOfItsStep(t *testing.T) {
	d := newSlowDisks(t, 3, func(ReplicaID) int { return 0 })
	d.begin()
	d.pass(5)
	l := d.leader()
	r := d.replicas[l]
	d.propose(l, 1)
	d.pass(5)
	d.propose(l, 98)
	r.lead.termStart = r.log.lastIndex()
	kept := *r.log.at(r.log.lastIndex())
	persisted := Persisted{Log: r.log.mark(), Term: r.term, Vote: r.vote}
	r.peer(l%3+1).Accepted(kept.Index, r.lead.ticks)
	d.propose(l, 99)
	busy := r.peer((l+1)%3 + 1)
	busy.BecomeProbe(busy.Match + 1)
	busy.Busy = true
	var out Ready
	if err := r.Raft.Step(&Input{Kind: InputRead, Tag: 7}, &out); err != nil {
		t.Fatal(err)
	}

	// The other peer has become leader with the entries up to kept. A clone makes the entry that it would make.
	next := r.Raft.Clone()
	next.log.truncate(kept.Index+1, r.term+1)
	next.term++
	next.leaderAppend(r.log.at(kept.Index+1).Kind, []byte("other"))
	m := Message{Kind: KindAppendEntries, From: l%3 + 1, To: l, Term: r.term + 1, Boot: r.peer(l%3 + 1).Boot}
	m.Cluster = r.message(new(Ready), KindAppendEntries, m.From, false).Cluster
	m.AppendEntries = AppendEntries{Prev: kept.EntryID, PrevDigest: kept.Digest, Sent: 1, Entries: []Entry{*next.log.at(kept.Index + 1)}}
	if err := r.Raft.Step(&Input{Kind: InputMessage, Message: &m, Persisted: persisted}, &out); err != nil {
		t.Fatal(err)
	}
	if out.Truncate == 0 {
		t.Fatal("no truncation")
	}
	for _, m := range out.Messages {
		a := &m.AppendEntries
		for i, e := range a.Entries {
			if e.Index != a.Prev.Index+Index(i+1) || e.Term > m.Term {
				t.Errorf("the append of term %d to replica %d has entry %v", m.Term, m.To, e.EntryID)
			}
		}
	}
}

func TestLastStoredEntryThatMayMatch(t *testing.T) {
	at := func(i Index, term Term) EntryID { return EntryID{Term: term, Index: i} }
	s := storedLog{
		base: storedRun{EntryID: at(500, 2)},
		runs: []storedRun{{EntryID: at(600, 3)}, {EntryID: at(1000, 5)}},
	}
	for _, tt := range []struct{ last, want EntryID }{
		{at(499, 2), at(499, 2)}, // before the base, nothing is known to conflict
		{at(499, 4), at(499, 4)},
		{at(500, 4), at(500, 2)},
		{at(550, 2), at(500, 2)},
		{at(550, 4), at(550, 3)},
		{at(700, 4), at(600, 3)},
		{at(700, 5), at(700, 5)},
	} {
		if got := s.conflict(tt.last); got != tt.want {
			t.Errorf("a log that ends at %v may match up to %v, want %v", tt.last, got, tt.want)
		}
	}
}

// A peer needs the whole backlog, whose first entry begins a term. A compaction must keep the term of the entry before that
// one, or the peer would reject the append that follows it.
func TestCompactionKeepsTheTermBeforeTheBacklog(t *testing.T) {
	c := &fetchingCluster{testCluster: newTestCluster(t, 3), away: 3}
	for _, r := range c.replicas {
		r.cfg.Fetches = true
	}
	c.installs = true
	c.isolate(c.away)
	c.id = c.elect()
	leader := c.replicas[c.id]
	peer := c.replicas[c.away]

	c.grow(5)
	c.snapshot(c.id)
	if term, ok := leader.stored.term(0); term != 0 || !ok {
		t.Fatalf("the position before the first entry has term %d (known: %t), want 0", term, ok)
	}

	c.cut = nil
	c.serve(c.id, c.read)
	if peer.Status().Last != leader.Status().Last || len(peer.chunks) > 0 {
		t.Errorf("after %d chunks, the peer's log ends at %v", len(peer.chunks), peer.Status().Last)
	}
}
