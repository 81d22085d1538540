package multiraft

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file finds the names under which several groups run. It only reports them.

// contestLog logs each contest once. The zero value is ready for use, by one goroutine at a time.
type contestLog struct {
	logged map[string]string // the latest alarm of each name
}

// log logs the alarms that are new.
func (c *contestLog) log(logger *slog.Logger, alarms []Problem) {
	before := c.logged
	c.logged = map[string]string{}
	for _, p := range alarms {
		c.logged[p.Group] = p.Detail
	}

	for _, p := range alarms {
		if before[p.Group] != p.Detail {
			logger.Error("a group is contested", "group", p.Group, "detail", p.Detail)
		}
	}
}

// contested returns a problem for each name that is contested, in the order of the names.
func (rc *reconciler) contested() (all []Problem) {
	details := map[string]string{}
	for name, claimants := range rc.catalog.Live() {
		found := rc.catalog.Sighted(name)
		if rules.IsContested(claimants, found) {
			details[name] = describeContest(rules.Contenders(claimants, found))
		}
	}
	if other := rc.copies.runningCopy(); other != "" {
		for _, name := range rc.table.names() {
			details[name] = fmt.Sprintf("the directories of this host and of %s are copies of each other. Close the "+
				"host that clients do not use, and wipe it. If Placement still lists it, Replace the group", other)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(details)) {
		all = append(all, Problem{name, problemContested, details[name]})
	}
	return all
}

func describeContest(contenders []catalog.Incarnation) string {
	if len(contenders) == 1 {
		return "the group was founded twice with one cluster ID. Back up each side, and call Replace with the backup " +
			"to keep"
	}
	return fmt.Sprintf("several groups have this name, such as those on %q and on %q. Call Remove on a host of the "+
		"one to give up", addrs.Of(&contenders[0].Committed), addrs.Of(&contenders[1].Committed))
}
