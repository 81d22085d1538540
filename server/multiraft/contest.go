package multiraft

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file finds the names that several groups claim. It only reports them.

// contestLog logs each contest once. The zero value is ready for use, by one goroutine at a time.
type contestLog struct{ logged []Problem }

// log logs the alarms that are new.
func (c *contestLog) log(logger *slog.Logger, alarms []Problem) {
	for _, p := range alarms {
		if !slices.Contains(c.logged, p) {
			logger.Error("a group is contested", "group", p.Group, "detail", p.Detail)
		}
	}
	c.logged = alarms
}

// contested returns a problem for each name that is contested.
func (rc *reconciler) contested() (all []Problem) {
	if other := rc.copies.runningCopy(); other != "" {
		for _, name := range rc.table.names() {
			all = append(all, Problem{name, problemContested, fmt.Sprintf("the directories of this host and of %s are "+
				"copies of each other. Close the host that clients do not use, and wipe it. If Placement still lists "+
				"it, Replace the group", other)})
		}
	}

	for _, claim := range rc.catalog.Claims() {
		claimants := rc.catalog.Group(claim.Name).Claimants()
		if !rules.IsContested(claimants) || claimants[0].Cluster != claim.Cluster {
			continue
		}

		var groups []string
		for _, i := range claimants {
			groups = append(groups, fmt.Sprintf("%d on %q", i.Cluster, rc.catalog.AddressesOf(&i)))
		}
		detail := fmt.Sprintf("several groups have this name: %s. Call RemoveGroup with the ID of the one to give up",
			strings.Join(groups, ", "))
		if len(claimants) == 1 {
			detail = "the group was founded twice with one ID. Back up each side, and call Replace with the backup to keep"
		}
		all = append(all, Problem{claim.Name, problemContested, detail})
	}
	return all
}
