package catalog

import (
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Group holds the incarnations of one name. Its slices are replaced, never modified.
type Group struct {
	Name         string        `json:"name"`
	Incarnations []Incarnation `json:"incarnations"`
}

// Incarnation is one Raft group that has had a name.
type Incarnation struct {
	Cluster core.ClusterID `json:"cluster"`
	Origin
	Fate Fate `json:"fate,omitempty"`
	// Started has bit ID-1 set for each founder whose replica has run. Elected is set once the group has had a term.
	Started uint64 `json:"started,omitempty"`
	Elected bool   `json:"elected,omitempty"`
	// Committed is the latest membership that is known to be committed.
	Committed core.Configuration `json:"committed,omitzero"`
	// Rescued is the index at which the latest recovery from the loss of quorum has continued the log, or zero.
	Rescued core.Index `json:"rescued,omitempty"`
	// EndedAfter is Rescued, as the call that has set Fate to Ended knew it.
	EndedAfter core.Index `json:"ended_after,omitempty"`
}

// HasEnded reports whether the incarnation is known to have had no quorum left. The voters that a recovery has abandoned
// prove nothing about the rescued ones.
func (i Incarnation) HasEnded() bool { return i.Fate == Ended && i.EndedAfter >= i.Rescued }

// Origin is how an incarnation began. v0.3.0 records only Adopted.
type Origin struct {
	// Adopted is set if the group began with a backup or a data directory, and Restored if it was a backup.
	Adopted  bool `json:"adopted,omitempty"`
	Restored bool `json:"restored,omitempty"`
	// Began is in microseconds since the Unix epoch; see Group.Stamp.
	Began int64 `json:"began,omitempty"`
	// Founders are the IDs of the founders' directories, in the order of their replicas. An unknown one is zero.
	Founders []uint64 `json:"founders,omitempty"`
}

// Fate is how far the removal of an incarnation has come. It never decreases.
type Fate uint8

const (
	// Live means that nobody has removed it.
	Live Fate = iota
	// Ending means that it was removed or replaced, and may still have a quorum.
	Ending
	// Ended means that it had no quorum left when the call that removed or replaced it returned; but see
	// Incarnation.HasEnded.
	Ended
)

// Verdict is what a host must do with a replica of an incarnation.
type Verdict uint8

const (
	// Serve means that the incarnation has the name, or may have it; see Group.Claimants.
	Serve Verdict = iota
	// Remove means that the replica is obsolete.
	Remove
	// Fence means that another incarnation has taken the name, and may lack writes that this one has acknowledged.
	Fence
)

// Find returns an incarnation, and whether it is known.
func (g Group) Find(cluster core.ClusterID) (Incarnation, bool) {
	for _, i := range g.Incarnations {
		if i.Cluster == cluster {
			return i, true
		}
	}
	return Incarnation{Cluster: cluster}, false
}

// Current returns the incarnation that has the name, if there is one, or the first of several Claimants.
func (g Group) Current() (Incarnation, bool) {
	if all := g.Claimants(); len(all) > 0 {
		return all[0], true
	}
	return Incarnation{}, false
}

// Claimants returns the incarnations that may serve. There are several only if v0.3.0 has begun one of them without a date,
// and nothing else orders them. Either might then be the one that clients use, so an operator has to decide.
func (g Group) Claimants() (all []Incarnation) {
	for _, i := range g.Incarnations {
		if g.Judge(i.Cluster, i.Origin) == Serve {
			all = append(all, i)
		}
	}
	return all
}

// IsRemoved reports whether the name has had a group, and has none now.
func (g Group) IsRemoved() bool {
	_, ok := g.Current()
	return !ok && len(g.Incarnations) > 0
}

// Judge returns the verdict on an incarnation, which need not be known.
func (g Group) Judge(cluster core.ClusterID, origin Origin) Verdict {
	i, _ := g.Find(cluster)
	i.Origin = i.Origin.merge(origin)
	if i.HasEnded() {
		return Remove
	}

	for _, other := range g.Incarnations {
		if other.Cluster == cluster {
			continue
		}
		if other.succeeds(i.Origin) || other.Fate == Live && (i.Fate != Live || outranks(other, i)) {
			return Fence
		}
	}

	if i.Fate != Live {
		return Remove
	}
	return Serve
}

// Stamp returns Origin.Began for an incarnation that begins now. It follows all known ones, whatever the clock says.
func (g Group) Stamp(nowMicros int64) int64 {
	for _, i := range g.Incarnations {
		nowMicros = max(nowMicros, i.Began+1)
	}
	return nowMicros
}

// The ranks of incarnations. A directory that an operator has put into place ranks like a founded group, so that it cannot
// displace one.
const (
	rankFounded = iota
	rankUndated // restored or adopted by v0.3.0
	rankRestored
)

func (o Origin) rank() int {
	switch {
	case o.Restored:
		return rankRestored
	case o.Adopted && o.Began == 0:
		return rankUndated
	}
	return rankFounded
}

// succeeds reports whether o is a restore that came after earlier. That holds even once o is removed.
func (o Origin) succeeds(earlier Origin) bool {
	return o.Restored && o.Began > earlier.Began && earlier.rank() != rankUndated
}

// outranks reports whether a is known to take the name from b.
func outranks(a, b Incarnation) bool {
	ordered := a.Restored || a.Began != 0 && b.Began != 0
	return ordered && compare(a, b) > 0
}

// compare is positive if a comes before b in a Group.
func compare(a, b Incarnation) int {
	age := cmp.Compare(b.Began, a.Began)
	if a.Restored {
		age = -age
	}
	return cmp.Or(cmp.Compare(a.rank(), b.rank()), age, cmp.Compare(a.Cluster, b.Cluster))
}

func (o Origin) merge(other Origin) Origin {
	o.Adopted = o.Adopted || other.Adopted
	o.Restored = o.Restored || other.Restored
	if o.Began == 0 || other.Began != 0 && other.Began < o.Began { // a rebuilt record must not make it younger
		o.Began = other.Began
	}
	if slices.Compare(other.Founders, o.Founders) > 0 {
		o.Founders = other.Founders
	}
	return o
}

func (i Incarnation) merge(other Incarnation) Incarnation {
	i.Origin = i.Origin.merge(other.Origin)
	i.Fate = max(i.Fate, other.Fate)
	i.Started |= other.Started
	i.Elected = i.Elected || other.Elected
	i.Rescued = max(i.Rescued, other.Rescued)
	i.EndedAfter = max(i.EndedAfter, other.EndedAfter)
	if len(other.Committed.Voters) > 0 && (len(i.Committed.Voters) == 0 || other.Committed.Index > i.Committed.Index) {
		i.Committed = other.Committed
	}

	if i.Fate == Ended { // a tombstone keeps only its place in the order, and what fences the other side of a rescue
		i.Founders = nil
		return Incarnation{Cluster: i.Cluster, Origin: i.Origin, Fate: Ended, Rescued: i.Rescued, EndedAfter: i.EndedAfter}
	}
	return i
}

// historyMax is the number of incarnations beyond which a name forgets those that a restore fences anyway.
const historyMax = 8

func (g Group) merge(other Group) Group {
	all := slices.Clone(g.Incarnations)
	for _, i := range other.Incarnations {
		at := slices.IndexFunc(all, func(known Incarnation) bool { return known.Cluster == i.Cluster })
		if at < 0 {
			at = len(all)
			all = append(all, Incarnation{Cluster: i.Cluster})
		}
		all[at] = all[at].merge(i)
	}
	slices.SortFunc(all, func(a, b Incarnation) int { return compare(b, a) })

	if len(all) > historyMax {
		rest := slices.DeleteFunc(all[historyMax:], func(i Incarnation) bool { return all[0].succeeds(i.Origin) })
		all = all[:historyMax+len(rest)]
	}
	return Group{Name: other.Name, Incarnations: all}
}
