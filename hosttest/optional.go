package hosttest

import (
	"fmt"
	"maps"
	"slices"
)

// An optionalCall is one that a host may leave out altogether, such as Synced. Until a replica's host first makes it, the
// checker cannot tell an act that is too early from a host without that call. So it keeps the violation until then.
type optionalCall struct {
	made  bool
	early *violation // the first
}

// failIfAnnounced records a violation that holds only for a host that makes the optional call.
func (p *Process) failIfAnnounced(call *optionalCall, r *rule, format string, args ...any) {
	switch {
	case call.made:
		p.fail(r, format, args...)
	case call.early == nil && !p.cluster.off[r] && !p.superseded():
		call.early = p.describe(r, fmt.Sprintf(format, args...))
	}
}

// announce records that the host makes an optional call, and raises the violation that has waited for that.
func (c *Cluster) announce(call *optionalCall) {
	if !call.made && call.early != nil {
		c.raise(call.early)
	}
	call.made = true
}

// unjudged lists the replicas that keep a violation of r for a call that only other replicas make. That is no failure,
// because the replicas of a cluster may have different hosts.
func (c *Cluster) unjudged(r *rule) (lines []string) {
	for _, id := range slices.Sorted(maps.Keys(c.replicas)) {
		list := func(call *optionalCall, name string, othersCall bool) {
			if othersCall && !call.made && call.early != nil && call.early.rule == r {
				lines = append(lines, fmt.Sprintf("%s: replica %d never called %s, although others did; "+
					"if its host makes that call, it has broken this rule", r.name, id, name))
			}
		}
		list(&c.replicas[id].syncs, "Synced", c.seen[sawSynced])
		list(&c.replicas[id].applies, "Applied", c.seen[sawApplied] || c.seen[sawRestored])
	}
	return lines
}
