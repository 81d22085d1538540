package membercheck

import (
	"log/slog"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// ReportOverridden logs where the membership in the data directory overrides the given founders and self. None of that
// is an error, because a replica keeps its settings through joins, removals, moves and recoveries. moving says that the
// replica is about to update its own address.
func ReportOverridden(logger *slog.Logger, self core.Member, founding []core.Member, members *core.Configuration, moving bool) {
	given := slices.Clone(founding)
	if at := slices.IndexFunc(given, func(m core.Member) bool { return m.ID == self.ID }); at >= 0 {
		given[at].Address = self.Address
	} else if members.Has(self.ID) {
		given = append(given, self)
	}
	var removed, strangers, omitted []core.ReplicaID
	for _, m := range given {
		switch stored := members.Member(m.ID); {
		case !members.Has(m.ID) && members.Retired(m.ID):
			removed = append(removed, m.ID)
		case !members.Has(m.ID):
			strangers = append(strangers, m.ID)
		case m.ID == self.ID && moving && m.Address != stored.Address:
			logger.Info("this replica has a new address, and will update the membership", "given", m.Address,
				"stored", stored.Address)
		case m.Address != "" && m.Address != stored.Address:
			logger.Warn("the address given for a member differs from the membership in the data directory, which stays "+
				"in effect; if the given one is right, update the member (kvctl members update, or Server.Change)",
				"member", m.ID, "given", m.Address, "stored", stored.Address)
		case m.Priority != 0 && m.Priority != stored.Priority:
			logger.Warn("the priority given for a member differs from the membership in the data directory, which stays "+
				"in effect; if the given one is right, update the member (Server.Change)",
				"member", m.ID, "given", m.Priority, "stored", stored.Priority)
		}
	}
	members.Each(func(id core.ReplicaID) {
		if len(founding) > 0 && !slices.ContainsFunc(given, func(m core.Member) bool { return m.ID == id }) {
			omitted = append(omitted, id)
		}
	})
	if len(strangers) > 0 {
		logger.Warn("some of the given founders are not members, because only an empty data directory founds a cluster; "+
			"let them join with empty directories", "founders", strangers, "voters", members.Voters)
	}
	if len(removed)+len(omitted) > 0 {
		logger.Info("the membership in the data directory differs from the given founders, and stays in effect",
			"removed", removed, "added", omitted)
	}
}
