package hosttest

import "fmt"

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
