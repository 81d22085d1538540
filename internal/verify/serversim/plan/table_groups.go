package plan

// The procedures of package multiraft. They overlap, unless they concern the same group.
var (
	CreateGroup = add(Row{
		Kind: "create-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is created. One founder may fail to start, and is stopped.",
		Forms:  []Choice{{{"healthy", 2}, {"failing-founder", 1}}},
		Target: Everything,
	})
	RemoveGroup = add(Row{
		Kind: "remove-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is removed.",
		Forms:  []Choice{oneOf("for-good", "then-restored")},
		Target: Group,
	})
	MoveGroup = add(Row{
		Kind: "move-group", Class: Procedure, GroupWeight: 9,
		About:  "A replica moves to another host.",
		Forms:  []Choice{{{"from-live", 7}, {"from-dead", 3}, {"canceled", 2}}},
		Target: Group,
	})
	StopGroup = add(Row{
		Kind: "stop-group", Class: Procedure, GroupWeight: 3,
		About:  "One replica is stopped, and resumed.",
		Forms:  []Choice{{{"briefly", 1}, {"across-restart", 2}, {"then-removed", 1}}},
		Target: Group,
	})
	StallGroup = add(Row{
		Kind: "stall-group", Class: Procedure, GroupWeight: 3,
		About:  "A group's state machines are stuck or fail, while it is flooded. In calm, the others are timed.",
		Forms:  []Choice{{{"stuck", 2}, {"failing", 1}}, oneOf("amid-faults", "in-calm")},
		Target: Group,
	})
	Drain = add(Row{
		Kind: "drain", Class: Procedure, GroupWeight: 3,
		About: "All replicas leave a host.",
		Forms: []Choice{{{"live", 1}, {"dead", 2}, {"without-targets", 1}}},
	})
	LoseDisk = add(Row{
		Kind: "lose-disk", Class: Procedure, GroupWeight: 3,
		About: "A host restarts empty, and its replicas are rebuilt.",
		Forms: []Choice{oneOf("by-move", "by-drain")},
	})
	LoseJournal = add(Row{
		Kind: "lose-journal", Class: Procedure, GroupWeight: 3,
		About: "A host's journal is lost after a crash.",
		Forms: []Choice{oneOf("deleted", "damaged")},
	})
)
