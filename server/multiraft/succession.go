package multiraft

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

// This file decides whether a restore has taken the name of a removed group. The old hosts may have acknowledged writes
// since then, so no later proof of the group's end may let their files expire.

// isSucceeded reports whether an incarnation was removed, and a restore may have taken its name before it had ended.
// v0.5.0 and earlier neither set nor keep Incarnation.Succeeded, so any restore counts that the removal has not spared.
func isSucceeded(g catalog.Group, cluster core.ClusterID) bool {
	i, _ := g.Find(cluster)
	succeeds := func(other catalog.Incarnation) bool {
		return mayFollow(other, i) && !slices.Contains(i.Spared, other.Cluster)
	}
	return i.Fate != catalog.Live && (i.Succeeded || slices.ContainsFunc(g.Incarnations, succeeds))
}

// mayFollow reports whether other is a restore that may have begun after i. The time of a founding proves nothing,
// because a host that has not heard of the group may have restored it with a slower clock.
func mayFollow(other, i catalog.Incarnation) bool {
	return other.Cluster != i.Cluster && other.Restored && (!i.Restored || other.Began >= i.Began)
}
