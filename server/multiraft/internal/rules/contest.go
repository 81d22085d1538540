package rules

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// Contenders returns the claimants of a name that count. found lists the incarnations of which some host has recently
// shown a replica. A claimant whose hosts are dead or wiped is left out as long as another one is found, because no
// host is left on which Remove could name it.
func Contenders(claimants []catalog.Incarnation, found []core.ClusterID) []catalog.Incarnation {
	if present := filter(claimants, found); len(present) > 0 {
		return present
	}
	return claimants
}

// IsContested reports whether several groups have replicas under one name.
func IsContested(claimants []catalog.Incarnation, found []core.ClusterID) bool {
	refounded := func(i catalog.Incarnation) bool { return i.Refounded }
	return len(filter(claimants, found)) > 1 || slices.ContainsFunc(Contenders(claimants, found), refounded)
}

// filter returns the incarnations that have one of the cluster IDs.
func filter(all []catalog.Incarnation, clusters []core.ClusterID) (some []catalog.Incarnation) {
	for _, i := range all {
		if slices.Contains(clusters, i.Cluster) {
			some = append(some, i)
		}
	}
	return some
}

// The reasons why a call of Remove names no incarnation.
var (
	ErrAmbiguous = errors.New("several groups claim it; call Remove on a host of the one to give up")
	ErrRefounded = errors.New("it was founded twice with one cluster ID, so Remove would end both groups; call " +
		"Replace with a backup of the one to keep")
	ErrSpared = errors.New("a group of this name was already removed in favor of another one; to remove that too, " +
		"call Remove on one of its hosts, or Replace it first if those are dead")
)

// Caller is what a host knows when it calls Remove, besides its catalog.
type Caller struct {
	// Own is the incarnation of the host's replica, or of its latest one unless Holds is set.
	Own   core.ClusterID
	Holds bool
	// Found is as for Contenders. Silent lists the incarnations that may have a replica on a host that has not
	// answered.
	Found, Silent []core.ClusterID
}

// candidates returns the claimants that the call may mean, which excludes those that are known to have no replica.
func (c Caller) candidates(claimants []catalog.Incarnation) []catalog.Incarnation {
	if present := filter(claimants, c.Found); len(present) > 0 {
		return present
	}
	return filter(claimants, c.Silent)
}

// Removal returns the order that a call of Remove gives, which has no Cluster if no group claims the name.
func Removal(g catalog.Group, c Caller) (catalog.Incarnation, error) {
	claimants := g.Claimants()
	candidates := c.candidates(claimants)
	last, _ := g.Find(c.Own)
	yielded := func(i catalog.Incarnation) bool {
		return i.Fate != catalog.Live && len(filter(candidates, i.Spared)) > 0
	}

	unfinished := slices.IndexFunc(g.Incarnations, func(i catalog.Incarnation) bool {
		return i.Fate == catalog.Ending && len(i.Committed.Voters) > 0 && !IsSucceeded(g, i.Cluster)
	})

	var named catalog.Incarnation
	switch {
	case c.Holds && last.Fate == catalog.Live:
		named = last
	case yielded(last) && !last.HasEnded():
		return catalog.Incarnation{Cluster: c.Own, Fate: catalog.Ending}, nil
	case slices.ContainsFunc(g.Incarnations, yielded):
		// A call that is repeated, on any host, must not remove the group that the first one was meant to keep.
		return named, ErrSpared
	case len(candidates) > 1:
		return named, ErrAmbiguous
	case len(candidates) == 1:
		named = candidates[0]
	case unfinished >= 0:
		// The call repeats one that has not ended its group, which may still have a quorum.
		return catalog.Incarnation{Cluster: g.Incarnations[unfinished].Cluster, Fate: catalog.Ending}, nil
	case len(claimants) > 0:
		named = claimants[0]
	default:
		return named, nil
	}
	if named.Refounded {
		return catalog.Incarnation{}, ErrRefounded
	}

	order := catalog.Incarnation{Cluster: named.Cluster, Fate: catalog.Ending}
	for _, rival := range g.Incarnations {
		if maySucceed(rival, named) {
			order.Spared = append(order.Spared, rival.Cluster)
		}
	}
	return order, nil
}
