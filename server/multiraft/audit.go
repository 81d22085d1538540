package multiraft

import "github.com/seaworthy-raft/seaworthy/internal/host/audit"

// registerBudgets lets a simulation check, through the trail of any replica, that the host gives back what it takes.
func (h *Host) registerBudgets(trail *audit.Trail) {
	if trail == nil {
		return
	}

	trail.RegisterLasting("the host's unread bytes", func() bool { return h.mux.Unread() != 0 })
	trail.RegisterLasting("the host's turns to save snapshots", h.table.budgets.Saving)
	trail.RegisterLasting("the host's slots", func() bool {
		return len(h.table.syncing)+len(h.founding)+len(h.eraser.listing) > 0 || h.peers.IsServing() ||
			h.catalog.IsSaving()
	})
	trail.RegisterLasting("the host's locks on groups", func() bool {
		return h.table.isBusy() || h.launcher.isConfiguring()
	})
}
