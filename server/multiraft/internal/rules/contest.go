package rules

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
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
	ErrSpared = errors.New("this host's group was already removed in favor of another one; to remove that too, call " +
		"Remove on one of its hosts")
)

// Removal returns the order that a call of Remove gives, which has no Cluster if no group claims the name. own is the
// incarnation of the calling host's replica, or of its latest one unless holds is set. found is as for Contenders.
func Removal(g catalog.Group, own core.ClusterID, holds bool, found []core.ClusterID) (catalog.Incarnation, error) {
	claimants := g.Claimants()
	present := filter(claimants, found)
	last, _ := g.Find(own)
	yielded := last.Fate != catalog.Live && len(filter(present, last.Spared)) > 0

	var named catalog.Incarnation
	switch {
	case holds && last.Fate == catalog.Live:
		named = last
	case yielded && last.HasEnded():
		// A repeated call must not remove the group that the first one was meant to keep.
		return named, ErrSpared
	case yielded:
		return catalog.Incarnation{Cluster: own, Fate: catalog.Ending}, nil
	case len(present) > 1:
		return named, ErrAmbiguous
	case len(claimants) == 0:
		return named, nil
	default:
		named = Contenders(claimants, found)[0]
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
