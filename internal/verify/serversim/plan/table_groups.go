package plan

// The procedures of package multiraft. All of them overlap.
var (
	CreateGroup = add(Row{
		Kind: "create-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is created. One founder may fail to start, and is stopped.",
		Forms:  []Choice{{{"healthy", 2}, {"failing-founder", 1}}},
		Target: Everything,
	})
	RemoveGroup = add(Row{
		Kind: "remove-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is removed, or replaced by its backup. Restores are interrupted, or made on all hosts at once.",
		Forms:  []Choice{oneOf("for-good", "then-restored", "replaced")},
		Target: Group,
	})
	MoveGroup = add(Row{
		Kind: "move-group", Class: Procedure, GroupWeight: 6,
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
		Kind: "drain", Class: Procedure, GroupWeight: 7,
		About: "All replicas leave a host, which may be dead, or have a full disk at first.",
		Forms: []Choice{{{"live", 1}, {"dead", 2}, {"full", 2}, {"without-targets", 1}, {"two-at-once", 2}}},
	})
	LoseDisk = add(Row{
		Kind: "lose-disk", Class: Procedure, GroupWeight: 3,
		About: "A host restarts empty, and its replicas are rebuilt.",
		Forms: []Choice{oneOf("by-move", "by-drain")},
	})
	LoseHosts = add(Row{
		Kind: "lose-hosts", Class: Procedure, GroupWeight: 7,
		About:  "Any number of hosts are lost, and return. Groups without a quorum are restored or rescued meanwhile.",
		Forms:  []Choice{oneOf("wiped", "down", "cut-off"), {{"replaced", 1}, {"removed-first", 2}, {"rescued", 1}}},
		Target: Everything,
	})
	DegradeHost = add(Row{
		Kind: "degrade-host", Class: Procedure, GroupWeight: 6,
		About: "A host's disk hangs or is rolled back, which must be reported.",
		Forms: []Choice{{{"hung", 1}, {"rolled-back", 2}}},
	})
	CopyGroup = add(Row{
		Kind: "copy-group", Class: Procedure, GroupWeight: 2,
		About:  "A replica's directory is copied beside it, which must be refused.",
		Forms:  []Choice{oneOf("killed", "powered-off", "shut-down")},
		Target: Group,
	})
	OverlapCalls = add(Row{
		Kind: "overlap-calls", Class: Procedure, GroupWeight: 8,
		About:  "Any administrative calls run at once, while any hosts may be wiped, rolled back, copied, moved or lost.",
		Forms:  []Choice{{{"calls-only", 1}, {"amid-mishaps", 2}}},
		Target: Everything,
	})
	CopyHost = add(Row{
		Kind: "copy-host", Class: Procedure, GroupWeight: 3,
		About: "A copy of a host's disk runs beside it, or takes its place before it returns. The second one must be refused.",
		Forms: []Choice{oneOf("beside", "current", "outdated")},
	})
	ExpireRemoved = add(Row{
		Kind: "expire-removed", Class: LongProcedure, GroupWeight: 1,
		About:  "A day passes on a host's clock. Its removed replicas must go, and fenced ones and backups must stay.",
		Target: Everything, Alone: true,
	})
	LoseJournal = add(Row{
		Kind: "lose-journal", Class: Procedure, GroupWeight: 3,
		About: "A host's journal is lost after a crash.",
		Forms: []Choice{oneOf("deleted", "damaged")},
	})
)
