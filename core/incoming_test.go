package core

import "testing"

// An incoming snapshot is abandoned when the log is committed up to it or contradicts it, but not when the log is
// merely older, comes from an earlier leader than the snapshot, or agrees with it.
func TestIncomingSnapshotIsGivenUpWhenUseless(t *testing.T) {
	type run = struct {
		term Term
		n    int
	}
	entries := logOf(run{2, 3}, run{4, 2}) // 4@4 and 5@4 come last
	for _, c := range []struct {
		name     string
		commit   Index
		id       EntryID
		digest   uint64
		useless  bool
		installs bool
		sentIn   Term
	}{
		{name: "behind the log", id: EntryID{Term: 5, Index: 9}},
		{name: "committed", commit: 3, id: entries[2].EntryID, digest: entries[2].Digest, useless: true},
		{name: "being installed", commit: 3, id: entries[2].EntryID, digest: entries[2].Digest, installs: true},
		{name: "the same entry", id: entries[3].EntryID, digest: entries[3].Digest},
		{name: "another entry of that term", id: entries[3].EntryID, digest: entries[3].Digest + 1, useless: true},
		{name: "of an earlier term than the log", id: EntryID{Term: 3, Index: 4}, useless: true},
		{name: "of an earlier term than the log, from its leader", id: EntryID{Term: 3, Index: 4}, sentIn: 4, useless: true},
		{name: "of an earlier term than the log, from a later leader", id: EntryID{Term: 3, Index: 4}, sentIn: 5},
		{name: "of a later term than the log", id: EntryID{Term: 5, Index: 4}},
	} {
		r, err := New(Config{ID: 1, Cluster: 7, Boot: 1, ElectionTicks: 10, HeartbeatTicks: 2, Limits: testLimits()},
			State{HardState: HardState{Term: 5, Commit: c.commit}, Entries: entries, Snapshot: Snapshot{Configuration: Configuration{Voters: []ReplicaID{1, 2, 3}}}})
		if err != nil {
			t.Fatal(err)
		}
		in := &r.follower.incoming
		in.snapshot, in.installing, in.term = Snapshot{EntryID: c.id, Digest: c.digest}, c.installs, c.sentIn
		r.dropObsoleteIncoming()
		if in.snapshot.IsZero() != c.useless {
			t.Errorf("%s: given up: %t, want %t", c.name, in.snapshot.IsZero(), c.useless)
		}
	}
}
