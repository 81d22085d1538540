package rules

import (
	"errors"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// IsContested reports whether several groups claim one name, whether or not their hosts answer.
func IsContested(claimants []catalog.Incarnation) bool {
	return len(claimants) > 1 || (len(claimants) == 1 && claimants[0].Refounded)
}

// The reasons why a call of Remove names no incarnation.
var (
	ErrAmbiguous = errors.New("several groups claim it; call RemoveGroup with the ID of the one to give up")
	ErrSpared    = errors.New("a group of this name was already removed in favor of another one; to remove that too, " +
		"call RemoveGroup with its ID")
)

// Removal returns the incarnations that a call of Remove, which gives only the name, means. own is the incarnation of
// the caller's replica, or of its latest one unless holds is set.
func Removal(g catalog.Group, own core.ClusterID, holds bool) ([]catalog.Incarnation, error) {
	claimants := g.Claimants()
	last, _ := g.Find(own)
	yielded := func(i catalog.Incarnation) bool {
		spared := func(rival catalog.Incarnation) bool { return slices.Contains(i.Spared, rival.Cluster) }
		return i.Fate != catalog.Live && slices.ContainsFunc(claimants, spared)
	}

	switch {
	case holds && last.Fate == catalog.Live:
		// The caller's replica tells which group is meant, even in a contest.
		return []catalog.Incarnation{last}, nil
	case yielded(last) && !isSettled(last):
		// The call repeats one on this host that has given up a contest, and has no proof yet.
		return []catalog.Incarnation{last}, nil
	case slices.ContainsFunc(g.Incarnations, yielded):
		// The call may repeat one that was meant to keep the group that has the name now.
		return nil, ErrSpared
	case len(claimants) > 1:
		// Nothing tells the groups apart. Silent hosts may still serve.
		return nil, ErrAmbiguous
	case len(claimants) == 1:
		// A name means the group that has it now.
		return claimants, nil
	}

	// The call repeats an earlier one, which may have meant any removal that is not settled.
	return slices.DeleteFunc(slices.Clone(g.Incarnations), isSettled), nil
}

func isSettled(i catalog.Incarnation) bool { return i.HasEnded() || i.Settled }
