package named

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// One deployment can end up with several clusters: each host has once run as a sole founder, or all founders were wiped while
// other members were cut off. Their histories cannot be merged, so an operator must choose. Until then, at most one of the
// clusters that have met should acknowledge writes.
//
// A node stops serving if a founder has said that it serves another cluster, and the node's own is not connected to a majority
// of the founders. Only one cluster can have that majority. So a stray node cannot stop a healthy cluster, and neither can an
// old volume, which does not serve. No data is changed, and the node serves again as soon as one of the two facts has ended.
// Silence does not end the first, because the other cluster may only be cut off.

// otherClusterLogInterval is how often a node repeats that it has met another cluster.
const otherClusterLogInterval = time.Minute

// otherClusters is what a node knows of other clusters with its ClusterName.
type otherClusters struct {
	mu       sync.Mutex
	founders map[string]string // the peer addresses of those that serve one, by name
	logged   time.Time
}

// noteOtherCluster notes whether a node with the same ClusterName belongs to another cluster than this one.
func (n *Node[M]) noteOtherCluster(sender *message) {
	own := n.describe(kindAsk).Cluster
	o := &n.others
	o.mu.Lock()
	defer o.mu.Unlock()
	if own == 0 || sender.Cluster == 0 || sender.Cluster == own {
		delete(o.founders, sender.Name)
		return
	}

	if sender.Serves && n.config.isFounder(sender.Name) {
		o.founders[sender.Name] = peerAddress(sender.Address)
	}
	if o.logged.IsZero() || time.Since(o.logged) >= otherClusterLogInterval {
		o.logged = time.Now()
		n.config.Server.Logger.Error("another cluster has this ClusterName. Stop the wrong one and empty its directories, or give "+
			"each deployment its own ClusterName", "name", n.config.Name, "other", sender.Name, "address", peerAddress(sender.Address))
	}
}

// weighOtherClusters decides whether the node must refuse requests because of another cluster.
func (n *Node[M]) weighOtherClusters(status *server.Status) {
	var conflict error
	o := &n.others
	o.mu.Lock()
	if n.hasMostFounders(status) {
		clear(o.founders) // a stray node that has since been stopped must not count when a member fails later
	}
	if len(o.founders) > 0 {
		name := slices.Min(slices.Collect(maps.Keys(o.founders)))
		conflict = fmt.Errorf("it and the founder %q at %q serve different clusters, and its own lacks a majority of the founders. "+
			"Stop the nodes of the wrong cluster, empty their directories, and start them again. If that founder is gone, or "+
			"belongs to another deployment, correct Founders or Join and restart this node", name, o.founders[name])
	}
	o.mu.Unlock()

	n.mu.Lock()
	changed := (n.conflict == nil) != (conflict == nil)
	n.conflict = conflict
	n.mu.Unlock()
	if changed {
		n.leadership.wake()
	}
}

// hasMostFounders reports whether a majority of the founders are members to which the replica is connected, counting itself.
// It is true for a node that does not have several Founders.
func (n *Node[M]) hasMostFounders(status *server.Status) bool {
	connected := 0
	for _, name := range n.config.Founders {
		member, isMember := findMember(&status.Configuration, name)
		if isMember && isConnected(status, member.ID) {
			connected++
		}
	}
	return len(n.config.Founders) == 0 || 2*connected > len(n.config.Founders)
}
