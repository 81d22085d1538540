package exchange

import (
	"maps"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// sightingTime is how long a replica that a survey has found counts as present. It spans two reviews that wait for dead
// hosts.
const sightingTime = 15 * time.Second

// sight notes the replicas that a survey has found under the names with several claimants. That is not a fact: it is
// neither saved nor spread.
func (c *Catalog) sight(replies []Reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, times := range c.sighted {
		maps.DeleteFunc(times, func(_ core.ClusterID, at time.Time) bool { return time.Since(at) >= sightingTime })
		if len(times) == 0 {
			delete(c.sighted, name)
		}
	}

	for _, r := range replies {
		for _, d := range r.Groups {
			if !d.HasReplica() || len(c.Group(d.Name).Claimants()) < 2 {
				continue
			}
			if c.sighted[d.Name] == nil {
				c.sighted[d.Name] = map[core.ClusterID]time.Time{}
			}
			c.sighted[d.Name][d.Cluster] = time.Now()
		}
	}
}

// Sighted returns the claimants of a name that the latest surveys have found, in no order. The host must keep surveying
// the names with several claimants.
func (c *Catalog) Sighted(name string) []core.ClusterID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.sighted[name]))
}

// Claim is an incarnation that has a name, or contends for it.
type Claim struct {
	Name string
	catalog.Incarnation
}

// Existing returns the groups that exist, in the order of their names.
func (c *Catalog) Existing() (all []Claim) {
	live := c.Live()
	for _, name := range slices.Sorted(maps.Keys(live)) {
		for _, i := range rules.Contenders(live[name], c.Sighted(name)) {
			all = append(all, Claim{name, i})
		}
	}
	return all
}

// ExistingHolders returns the sorted peer addresses of the members of the groups that exist.
func (c *Catalog) ExistingHolders() []string {
	all := map[string]bool{}
	for _, i := range c.Existing() {
		for _, address := range addrs.Of(&i.Committed) {
			all[addrs.Peer(address)] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}
