package core

import (
	"errors"
	"slices"
	"testing"
)

// fetchingCluster has a leader that has evicted entries which its peer away lacks.
type fetchingCluster struct {
	*testCluster
	id, away ReplicaID
	// stored has all entries of the leader. stored[0] is the position before them.
	stored []Entry
}

func newFetchingCluster(t *testing.T) *fetchingCluster {
	c := &fetchingCluster{testCluster: newTestCluster(t, 3)}
	for _, r := range c.replicas {
		r.cfg.Fetches = true
	}
	c.installs = true
	c.id = c.elect()
	c.away = c.id%3 + 1

	c.isolate(c.away)
	c.grow(20)
	c.step(c.id, Input{Kind: InputEvict})
	return c
}

func (c *fetchingCluster) grow(n uint64) {
	for tag := range n {
		c.propose(c.id, tag+1)
		c.deliver()
	}
	c.stored = append([]Entry{{}}, c.replicas[c.id].applied...)
}

// read returns up to three entries for f.
func (c *fetchingCluster) read(f Fetch) Fetched {
	return Fetched{Fetch: f, PrevDigest: c.stored[f.First-1].Digest, Entries: slices.Clone(c.stored[f.First : min(f.First+2, f.Last)+1])}
}

// serve runs the cluster, and answers the fetches of a replica with read. It returns their number.
func (c *fetchingCluster) serve(id ReplicaID, read func(Fetch) Fetched) (n int) {
	r := c.replicas[id]
	for range 40 {
		c.run(1)
		for ; len(r.fetches) > 0; n++ {
			f := r.fetches[0]
			r.fetches = r.fetches[1:]
			c.step(id, Input{Kind: InputFetched, Fetched: read(f)})
			c.deliver()
		}
	}
	return n
}

func TestEvictionKeepsWhatIsNotApplied(t *testing.T) {
	c := newFetchingCluster(t)
	leader := c.replicas[c.id]
	applied := leader.Status().Applied
	if first := leader.Status().First; first != applied || leader.FirstStored() != 1 {
		t.Fatalf("the log in memory begins at %d, and in storage at %d; want %d and 1", first, leader.FirstStored(), applied)
	}

	leader.noApply = true
	c.grow(5)
	bytes := leader.LogBytesAfter(0)
	c.step(c.id, Input{Kind: InputEvict})
	if first := leader.Status().First; first != applied || leader.LogBytesAfter(0) != bytes || leader.BytesAfter(0) >= bytes {
		t.Errorf("the log in memory begins at %d, want %d; it has %d of %d bytes", first, applied, leader.BytesAfter(0), bytes)
	}
}

func TestEvictionNeedsFetches(t *testing.T) {
	c := newTestCluster(t, 1)
	id := c.elect()
	c.propose(id, 1, 2, 3)
	c.step(id, Input{Kind: InputEvict})
	if first := c.replicas[id].Status().First; first != 1 {
		t.Errorf("the log begins at %d", first)
	}
}

func TestPeerCatchesUpFromStorage(t *testing.T) {
	c := newFetchingCluster(t)
	c.cut = nil
	fetches := c.serve(c.id, c.read)

	leader, peer := c.replicas[c.id], c.replicas[c.away]
	if peer.Status().LastDigest != leader.Status().LastDigest || len(peer.chunks) > 0 || fetches < 6 || fetches > 8 {
		t.Errorf("after %d fetches and %d chunks, the peer's log ends at %v", fetches, len(peer.chunks), peer.Status().Last)
	}
	if len(leader.pages) > 0 {
		t.Errorf("the leader still holds %d pages", len(leader.pages))
	}
}

func TestCompactedEntriesAreKeptWhileAPeerNeedsThem(t *testing.T) {
	c := newFetchingCluster(t)
	leader, peer := c.replicas[c.id], c.replicas[c.away]
	c.snapshot(c.id)
	if want := peer.Status().Last.Index + 1; leader.keep != want {
		t.Fatalf("storage is to keep the entries from %d on, want %d", leader.keep, want)
	}

	c.cut = nil
	c.serve(c.id, c.read)
	if peer.Status().Last != leader.Status().Last || len(peer.chunks) > 0 || leader.keep != 0 {
		t.Errorf("after %d chunks, the peer's log ends at %v, and Keep is %d", len(peer.chunks), peer.Status().Last, leader.keep)
	}
}

func TestSilentPeerHasNoBacklog(t *testing.T) {
	c := newFetchingCluster(t)
	c.run(25)
	c.snapshot(c.id)
	if leader := c.replicas[c.id]; leader.keep != 0 || leader.FirstStored() != leader.Snapshot().Index+1 {
		t.Errorf("Keep is %d, and the stored log begins at %d", leader.keep, leader.FirstStored())
	}
}

func TestWrongFetchCostsASnapshot(t *testing.T) {
	for name, damage := range map[string]func(*Fetched){
		"nothing":      func(f *Fetched) { f.Entries = nil },
		"a gap":        func(f *Fetched) { f.Entries = f.Entries[1:] },
		"other data":   func(f *Fetched) { f.Entries[1].Data = []byte("other") },
		"other digest": func(f *Fetched) { f.PrevDigest++ },
		"other term": func(f *Fetched) {
			f.Entries = f.Entries[:1]
			f.Entries[0].Term++
			f.Entries[0].Digest = f.Entries[0].Chain(f.PrevDigest)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFetchingCluster(t)
			leader, peer := c.replicas[c.id], c.replicas[c.away]
			before := peer.Status().Last
			read := func(f Fetch) Fetched {
				result := c.read(f)
				damage(&result)
				return result
			}

			c.cut = nil
			if n := c.serve(c.id, read); n != 1 || leader.wanted <= before.Index || peer.Status().Last != before {
				t.Fatalf("after %d fetches, it wants a snapshot at %d, and the peer's log ends at %v", n, leader.wanted, peer.Status().Last)
			}
			c.snapshot(c.id)
			c.serve(c.id, read)
			if peer.Status().Last != leader.Status().Last || len(peer.restored) != 1 {
				t.Errorf("after %d snapshots, the peer's log ends at %v", len(peer.restored), peer.Status().Last)
			}
		})
	}
}

// evictedState returns the state of the leader, with the first ten entries evicted.
func (c *fetchingCluster) evictedState() State {
	st := c.replicas[c.id].disk
	base := st.Entries[9]
	st.Base, st.BaseDigest, st.BaseTime = base.EntryID, base.Digest, base.Time
	st.Entries = st.Entries[10:]
	st.Evicted = &Evicted{Runs: []Run{{Last: base.EntryID, Bytes: 1000}}}
	return st
}

func TestStartWithEvictedEntries(t *testing.T) {
	c := newFetchingCluster(t)
	config := c.replicas[c.id].cfg
	config.Boot++
	restart := func() *testReplica {
		r, err := New(config, c.evictedState())
		if err != nil {
			t.Fatal(err)
		}
		c.replicas[c.id] = &testReplica{Raft: r, auto: true, disk: c.replicas[c.id].disk}
		return c.replicas[c.id]
	}

	r := restart()
	c.step(c.id, Input{Kind: InputTick, Ticks: 1})
	err := r.Step(&Input{Kind: InputFetched, Fetched: Fetched{Fetch: r.fetches[0]}}, &r.out)
	if err == nil || r.Status().Halted != HaltFetch {
		t.Errorf("without the entries for its state machine: %v, and %v", err, r.Status().Halted)
	}

	r = restart()
	c.serve(c.id, c.read)
	want := c.stored[1:]
	if len(r.applied) < len(want) || !slices.EqualFunc(r.applied[:len(want)], want, func(a, b Entry) bool { return a.Digest == b.Digest }) {
		t.Errorf("it has applied %d entries, which do not begin with the %d committed ones", len(r.applied), len(want))
	}
}

func TestInvalidEvictedEntriesAreRefused(t *testing.T) {
	c := newFetchingCluster(t)
	for name, change := range map[string]func(*Config, *Evicted){
		"no fetches":       func(c *Config, _ *Evicted) { c.Fetches = false },
		"no runs":          func(_ *Config, e *Evicted) { e.Runs = nil },
		"a gap":            func(_ *Config, e *Evicted) { e.Runs[0].Last.Index-- },
		"an empty run":     func(_ *Config, e *Evicted) { e.Runs = append(e.Runs, e.Runs[0]) },
		"no configuration": func(_ *Config, e *Evicted) { e.Configuration = c.stored[3] },
	} {
		config, st := c.replicas[c.id].cfg, c.evictedState()
		change(&config, st.Evicted)
		if _, err := New(config, st); !errors.Is(err, ErrState) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The leader's quorum needs a peer whose entries it fails to read twice. It expects a snapshot from its host, and so does not
// step down, but none comes. Reads take the place of heartbeats, and must not hold up the retry.
func TestStuckLeaderFetchesAgain(t *testing.T) {
	for _, reads := range []bool{false, true} {
		c := newFetchingCluster(t)
		leader := c.replicas[c.id]
		c.isolate(c.away%3 + 1)
		c.propose(c.id, 99)
		term, last := leader.term, leader.log.lastIndex()

		fetches := 0
		for tick := range 3 * leader.noCommitTicksMax() {
			if reads {
				c.step(c.id, Input{Kind: InputRead, Tag: 1000 + uint64(tick)})
			}
			c.run(1)
			for len(leader.fetches) > 0 {
				answer := c.read(leader.fetches[0])
				leader.fetches = leader.fetches[1:]
				fetches++
				if fetches <= 2 {
					answer.Entries = nil
				} else if tick < leader.noCommitTicksMax()*3/2 {
					t.Fatalf("reads: %t: the third fetch comes at tick %d already", reads, tick)
				}
				c.step(c.id, Input{Kind: InputFetched, Fetched: answer})
				c.deliver()
			}
		}
		if leader.log.commitIndex < last || leader.term != term {
			t.Errorf("reads: %t: after %d fetches, the leader has %+v", reads, fetches, leader.Status())
		}
	}
}
