package core

import (
	"fmt"
	"slices"
)

// rescueTerms is how many terms a rescue skips: the lost replicas may have led terms that the
// rescued replica never saw, and written entries in them.
const rescueTerms = 1 << 16

// Rescue recovers from the permanent loss of a quorum. It returns a configuration entry that makes the given replicas
// the only voters, and the hard state to write with it. Stop all surviving replicas, and write both to the survivor
// with the most up-to-date log. Once elected, that replica replicates its log to the others.
//
// Rescue is inherently unsafe. Writes that were committed without the survivors may be lost, and if any of the lost
// replicas returns, there will be two clusters (split brain).
func Rescue(st *State, voters []ReplicaID) (Entry, HardState, error) {
	if err := checkState(st); err != nil {
		return Entry{}, HardState{}, err
	}
	if st.HardState.Missing != (EntryID{}) { // the missing entries are given up too
		found := *st
		found.HardState.Missing = EntryID{}
		found.HardState.Commit = min(st.HardState.Commit, max(st.Snapshot.Index, st.Base.Index+Index(len(st.Entries))))
		st = &found
	}
	id := ReplicaID(1) // any replica will do to read the state
	if known := st.Snapshot.Configuration.Voters; len(known) > 0 {
		id = known[0]
	}
	r, err := New(Config{ID: id, Cluster: 1, Boot: 1, ElectionTicks: 3, HeartbeatTicks: 1, Limits: DefaultLimits()}, *st)
	if err != nil {
		return Entry{}, HardState{}, err
	}
	before := r.latestConfiguration()
	c := Configuration{
		EntryID: EntryID{Term: r.term + rescueTerms, Index: r.log.lastIndex() + 1},
		Voters:  slices.Compact(slices.Sorted(slices.Values(voters))),
		Highest: before.HighestID(),
	}
	for _, id := range c.Voters {
		if !before.Has(id) {
			return Entry{}, HardState{}, fmt.Errorf("core: replica %d is not a member", id)
		}
		if m := before.Member(id); m.Address != "" || m.Priority != 0 {
			c.Members = append(c.Members, m)
		}
	}
	if r.term > termMax-rescueTerms {
		return Entry{}, HardState{}, fmt.Errorf("%w: term %d is too high for a rescue", ErrState, r.term)
	}
	if err := c.Check(); err != nil {
		return Entry{}, HardState{}, fmt.Errorf("%w: %w", ErrState, err)
	}
	e := Entry{
		EntryID: c.EntryID,
		Kind:    EntryConfiguration,
		Time:    r.log.lastTime(),
		Data:    c.Append(nil),
	}
	e.Digest = e.Chain(r.log.lastDigest())
	return e, HardState{Term: e.Term, Commit: st.HardState.Commit}, nil
}
