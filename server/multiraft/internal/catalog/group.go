package catalog

import (
	"cmp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Group holds the incarnations of one name, the latest first. Its slices are replaced, never modified.
type Group struct {
	Name         string        `json:"name"`
	Incarnations []Incarnation `json:"incarnations"`
}

// Incarnation is one Raft group that has had a name.
type Incarnation struct {
	Cluster core.ClusterID `json:"cluster"`
	Origin
	Fate Fate `json:"fate,omitempty"`
	// Succeeded is set once a restore has begun in its place. No later proof of its end lets its files expire. v0.5.0 and
	// earlier drop it, so its absence proves nothing.
	Succeeded bool `json:"succeeded,omitempty"`
	// Settled is set once no call of Remove needs to wait for it, although its files must not expire: a restore has
	// followed its removal, or the proof has come after a restore.
	Settled bool `json:"settled,omitempty"`
	// Spared lists, in ascending order, the rivals that the call which has removed this incarnation knew of.
	Spared []core.ClusterID `json:"spared,omitempty"`
	// Started has bit ID-1 set for each founder whose replica has run. Elected is set once the group has had a term.
	Started uint64 `json:"started,omitempty"`
	Elected bool   `json:"elected,omitempty"`
	// Committed is the latest membership that is known to be committed.
	Committed core.Configuration `json:"committed,omitzero"`
	// Homes has at most one entry for each replica that is not retired, in the order of their IDs.
	Homes []Home `json:"homes,omitempty"`
	// Rescued is the index at which the latest recovery from the loss of quorum has continued the log, or zero.
	Rescued core.Index `json:"rescued,omitempty"`
	// EndedAfter is Rescued, as the call that has set Fate to Ended knew it.
	EndedAfter core.Index `json:"ended_after,omitempty"`
}

// Home is the directory of a replica. The higher Version wins: if a host fails while it creates a replica, the host that
// gets its address creates the same one.
type Home struct {
	Replica   core.ReplicaID `json:"replica"`
	Directory uint64         `json:"directory"`
	Version   uint64         `json:"version,omitempty"`
	// Rescued is that of the replica's history. A recovery voids the earlier homes, because it may reuse their IDs.
	Rescued core.Index `json:"rescued,omitempty"`
}

// The first values of Home.Version. A replica that has a leader outbids any other home.
const (
	Chosen  = iota // a call has chosen the directory
	Created        // it holds the replica
	Joined         // the replica has had a term
)

// Home returns the home of a replica, which has no Directory if it is unknown.
func (i *Incarnation) Home(id core.ReplicaID) Home {
	for _, h := range i.Homes {
		if h.Replica == id {
			return h
		}
	}
	if id >= 1 && id <= core.ReplicaID(len(i.Founders)) {
		return Home{Replica: id, Directory: i.Founders[id-1]}
	}
	return Home{Replica: id}
}

// HasJoined reports whether a replica is known to have had a term. In a forked history, its ID may stand for two.
func (i *Incarnation) HasJoined(id core.ReplicaID) bool {
	return i.Home(id).Version >= Joined && i.Rescued == 0 && !i.Refounded
}

// HasEnded reports whether the incarnation is known to have had no quorum left. The voters that a recovery has
// abandoned prove nothing about the rescued ones.
func (i Incarnation) HasEnded() bool { return i.Fate == Ended && i.EndedAfter >= i.Rescued }

// Origin is how an incarnation began. It accompanies every report of a membership. v0.3.0 records only Adopted, and
// v0.4.0 lacks Births and Refounded.
type Origin struct {
	// Adopted is set unless the cluster ID follows from the name and the founders' addresses alone. The Create of
	// v0.3.0 and v0.4.0 accepts no other ID without it. Restored is set if the group began with a backup.
	Adopted  bool `json:"adopted,omitempty"`
	Restored bool `json:"restored,omitempty"`
	// Call identifies the arguments of the ReplaceGroup that has restored it, or is zero.
	Call uint64 `json:"call,omitempty"`
	// Began is in microseconds since the Unix epoch; see Group.Stamp. Concurrent calls of Create record different times
	// for one group, so it does not identify anything.
	Began int64 `json:"began,omitempty"`
	// Founders are the IDs of the founders' directories, in the order of their replicas. An unknown one is zero.
	Founders []uint64 `json:"founders,omitempty"`
	// Births has the random number that each founder drew when it created its replica, or zero if that is unknown.
	Births []uint32 `json:"births,omitempty"`
	// Refounded is set once two different foundings with this cluster ID have been merged. The other facts of the
	// incarnation may then belong to either.
	Refounded bool `json:"refounded,omitempty"`
}

// IsImported reports whether the group began with a backup or a data directory, and not with Create.
func (o Origin) IsImported() bool { return o.Adopted && len(o.Founders) == 0 }

// Fate is how far the removal of an incarnation has come. It never decreases, and only a call that names the
// incarnation raises it.
type Fate uint8

const (
	// Live means that no call has removed it.
	Live Fate = iota
	// Ending means that it was removed or replaced, and may still have a quorum.
	Ending
	// Ended means that it had no quorum left when the call that removed or replaced it returned; but see
	// Incarnation.HasEnded.
	Ended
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

// With returns an incarnation, which need not be known, together with the origin that one of its replicas records.
func (g Group) With(cluster core.ClusterID, origin Origin) Incarnation {
	i, _ := g.Find(cluster)
	i.Origin = i.Origin.merge(origin)
	return i
}

// Claimants returns the incarnations that no call has removed, the latest first.
func (g Group) Claimants() (all []Incarnation) {
	for _, i := range g.Incarnations {
		if i.Fate == Live {
			all = append(all, i)
		}
	}
	return all
}

// IsRemoved reports whether the name has had a group, and has none now.
func (g Group) IsRemoved() bool { return len(g.Incarnations) > 0 && len(g.Claimants()) == 0 }

// Stamp returns Origin.Began for an incarnation that begins now. It follows all known ones, whatever the clock says,
// because a v0.4.0 host stops a group that seems to be older than a restore.
func (g Group) Stamp(nowMicros int64) int64 {
	for _, i := range g.Incarnations {
		nowMicros = max(nowMicros, i.Began+1)
	}
	return nowMicros
}

func (o Origin) merge(other Origin) Origin {
	o.Adopted = o.Adopted || other.Adopted
	o.Restored = o.Restored || other.Restored
	o.Call = max(o.Call, other.Call)
	if o.Began == 0 || (other.Began != 0 && other.Began < o.Began) { // a rebuilt record must not make it younger
		o.Began = other.Began
	}

	// A founding creates each founder's replica once. Different Founders prove only that v0.4.0 has merged a second
	// founding, which it has also stopped, so a mark that v0.5.0 has set for that reason is dropped.
	o.Refounded = (o.Refounded && len(o.Births) > 0) || (other.Refounded && len(other.Births) > 0) ||
		conflict(o.Births, other.Births)
	if slices.Compare(other.Founders, o.Founders) > 0 {
		o.Founders = other.Founders
	}
	o.Births = mergeBirths(o.Births, other.Births)
	return o
}

// conflict reports whether both lists have a value at some position, and disagree.
func conflict(a, b []uint32) bool {
	for n := range min(len(a), len(b)) {
		if a[n] != 0 && b[n] != 0 && a[n] != b[n] {
			return true
		}
	}
	return false
}

// mergeBirths returns the maximum at each position. It allocates only if that differs from the longer list.
func mergeBirths(a, b []uint32) []uint32 {
	if len(a) < len(b) {
		a, b = b, a
	}
	for n, birth := range b {
		if birth > a[n] {
			a = slices.Clone(a)
			a[n] = birth
		}
	}
	return a
}

func (i Incarnation) merge(other Incarnation) Incarnation {
	i.Origin = i.Origin.merge(other.Origin)
	i.Fate = max(i.Fate, other.Fate)
	i.Succeeded = i.Succeeded || other.Succeeded
	if len(other.Spared) > 0 {
		i.Spared = slices.Compact(slices.Sorted(slices.Values(slices.Concat(i.Spared, other.Spared))))
	}
	i.Settled = i.Settled || other.Settled
	i.Started |= other.Started
	i.Elected = i.Elected || other.Elected
	i.Rescued = max(i.Rescued, other.Rescued)
	i.EndedAfter = max(i.EndedAfter, other.EndedAfter)
	if len(other.Committed.Voters) > 0 && (len(i.Committed.Voters) == 0 || other.Committed.Index > i.Committed.Index) {
		i.Committed = other.Committed
	}

	homes := slices.DeleteFunc(slices.Concat(i.Homes, other.Homes), func(h Home) bool { return h.Rescued < i.Rescued })
	slices.SortFunc(homes, func(a, b Home) int {
		return cmp.Or(cmp.Compare(a.Replica, b.Replica), cmp.Compare(b.Version, a.Version), cmp.Compare(b.Directory, a.Directory))
	})
	homes = slices.CompactFunc(homes, func(a, b Home) bool { return a.Replica == b.Replica })
	i.Homes = slices.DeleteFunc(homes, func(h Home) bool { return i.Committed.Retired(h.Replica) })
	if len(i.Homes) == 0 || i.Fate == Ended {
		i.Homes = nil
	}

	if i.Fate == Ended { // a tombstone keeps only what decides about the files of replicas that return
		i.Founders = nil
		i.Started = 0
		i.Elected = false
		i.Committed = core.Configuration{}
	}
	return i
}

// historyMax is the number of incarnations beyond which a name forgets removed ones, so that its entry fits into a
// request. A replica of a forgotten incarnation that returns contests the name.
const historyMax = 32

// Merge returns what both know. The result has the name of other.
func (g Group) Merge(other Group) Group {
	all := slices.Clone(g.Incarnations)
	for _, i := range other.Incarnations {
		at := slices.IndexFunc(all, func(known Incarnation) bool { return known.Cluster == i.Cluster })
		if at < 0 {
			at = len(all)
			all = append(all, Incarnation{Cluster: i.Cluster})
		}
		all[at] = all[at].merge(i)
	}
	slices.SortFunc(all, func(a, b Incarnation) int {
		return cmp.Or(cmp.Compare(b.Began, a.Began), cmp.Compare(b.Cluster, a.Cluster))
	})

	if len(all) > historyMax {
		rest := slices.DeleteFunc(all[historyMax:], g.mayForget)
		all = all[:historyMax+len(rest)]
	}
	return Group{Name: other.Name, Incarnations: all}
}

// mayForget reports whether a merge into g may drop an incarnation that is not among the latest historyMax. One that is
// removed only when it is that old stays. Otherwise its removal would never spread, and other hosts would revive it.
func (g Group) mayForget(i Incarnation) bool {
	at := slices.IndexFunc(g.Incarnations, func(known Incarnation) bool { return known.Cluster == i.Cluster })
	return i.Fate != Live && (at < 0 || (at < historyMax && g.Incarnations[at].Fate != Live))
}
