package multiraft

import "github.com/seaworthy-raft/seaworthy/internal/audit"

// registerBudgets lets a simulation check, through the trail of any replica, that the host gives back what it takes.
func (h *Host) registerBudgets(trail *audit.Trail) {
	if trail == nil {
		return
	}

	trail.RegisterLasting("the host's unread bytes", func() bool { return h.mux.Unread() != 0 })
	trail.RegisterLasting("the host's turns to save snapshots", h.budgets.Saving)
	trail.RegisterLasting("the host's slots", func() bool {
		return len(h.syncing)+len(h.serving)+len(h.founding)+len(h.listing)+len(h.catalogSaving) > 0
	})
	trail.RegisterLasting("the host's locks on groups", func() bool {
		h.mu.RLock()
		defer h.mu.RUnlock()
		return len(h.busy)+len(h.configuring) > 0
	})
}
