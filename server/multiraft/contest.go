package multiraft

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file finds the names under which several groups run. It only reports them.

// sightingTime is how long a replica that a survey has found counts as present. It spans two reviews that wait for dead
// hosts.
const sightingTime = 15 * time.Second

// contests holds what this process has seen of the names with several claimants. The zero value is ready for use.
type contests struct {
	mu      sync.Mutex
	sighted map[string]map[core.ClusterID]time.Time // when a survey has last found a replica of each claimant
	logged  map[string]string                       // the latest alarm of each name
}

// sight notes the replicas that a survey has found.
func (c *contests) sight(known *catalog.Catalog, replies []reply) {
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
			if !d.hasReplica() || len(known.Group(d.Name).Claimants()) < 2 {
				continue
			}
			if c.sighted == nil {
				c.sighted = map[string]map[core.ClusterID]time.Time{}
			}
			if c.sighted[d.Name] == nil {
				c.sighted[d.Name] = map[core.ClusterID]time.Time{}
			}
			c.sighted[d.Name][d.Cluster] = time.Now()
		}
	}
}

// found returns the claimants of a name that the latest surveys have found, in no order. Every review surveys the names
// with several claimants.
func (c *contests) found(name string) []core.ClusterID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.sighted[name]))
}

// log logs the alarms that are new.
func (c *contests) log(logger *slog.Logger, alarms []Problem) {
	c.mu.Lock()
	before := c.logged
	c.logged = map[string]string{}
	for _, p := range alarms {
		c.logged[p.Group] = p.Detail
	}
	c.mu.Unlock()

	for _, p := range alarms {
		if before[p.Group] != p.Detail {
			logger.Error("a group is contested", "group", p.Group, "detail", p.Detail)
		}
	}
}

// claim is an incarnation that has a name, or contends for it.
type claim struct {
	name string
	catalog.Incarnation
}

// live returns the groups that exist, in the order of their names.
func (h *Host) live() (all []claim) {
	live := h.catalog.Live()
	for _, name := range slices.Sorted(maps.Keys(live)) {
		for _, i := range rules.Contenders(live[name], h.contests.found(name)) {
			all = append(all, claim{name, i})
		}
	}
	return all
}

// holders returns the sorted peer addresses of the members of the groups that exist.
func (h *Host) holders() []string {
	all := map[string]bool{}
	for _, i := range h.live() {
		for _, address := range addresses(&i.Committed) {
			all[peerOf(address)] = true
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// contested returns a problem for each name that is contested, in the order of the names.
func (h *Host) contested() (all []Problem) {
	details := map[string]string{}
	for name, claimants := range h.catalog.Live() {
		found := h.contests.found(name)
		if rules.IsContested(claimants, found) {
			details[name] = describeContest(rules.Contenders(claimants, found))
		}
	}
	if other := h.runningCopy(); other != "" {
		for _, name := range h.Groups() {
			details[name] = fmt.Sprintf("the directories of this host and of %s are copies of each other. Close the host "+
				"that clients do not use, and wipe it", other)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(details)) {
		all = append(all, Problem{name, problemContested, details[name]})
	}
	return all
}

func describeContest(contenders []catalog.Incarnation) string {
	if len(contenders) == 1 {
		return "the group was founded twice with one cluster ID. Back up each side, and call Replace with the backup to keep"
	}
	return fmt.Sprintf("several groups have this name, such as those on %q and on %q. Call Remove on a host of the one to "+
		"give up", addresses(&contenders[0].Committed), addresses(&contenders[1].Committed))
}
