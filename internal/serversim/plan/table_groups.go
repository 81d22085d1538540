package plan

// The procedures of package multiraft. All of them overlap.
var (
	CreateGroup = add(Row{
		Kind: "create-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is created. One founder's replica may fail to start, and is then stopped.",
		Forms:  []Choice{{{"healthy", 2}, {"failing-founder", 1}}},
		Target: Everything,
	})
	RemoveGroup = add(Row{
		Kind: "remove-group", Class: Procedure, GroupWeight: 3,
		About:  "A group is removed, or replaced by its backup. A restore may be interrupted, or run on all hosts at once.",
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
		About:  "A group is flooded while its state machines block or fail. The other groups must keep serving.",
		Forms:  []Choice{{{"stuck", 2}, {"failing", 1}}, oneOf("amid-faults", "in-calm")},
		Target: Group,
	})
	Drain = add(Row{
		Kind: "drain", Class: Procedure, GroupWeight: 7,
		About: "All replicas leave a host. The host may be dead, or its disk may be full at first.",
		Forms: []Choice{{{"live", 1}, {"dead", 2}, {"full", 2}, {"without-targets", 1}, {"two-at-once", 2}}},
	})
	LoseDisk = add(Row{
		Kind: "lose-disk", Class: Procedure, GroupWeight: 3,
		About: "A host restarts empty, and its replicas are rebuilt.",
		Forms: []Choice{oneOf("by-move", "by-drain")},
	})
	LoseHosts = add(Row{
		Kind: "lose-hosts", Class: Procedure, GroupWeight: 7,
		About:  "Some hosts are lost, and later return. Meanwhile, groups without a quorum are restored or rescued.",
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
		About:  "A replica's directory is copied on the same host. The copy must be refused.",
		Forms:  []Choice{oneOf("killed", "powered-off", "shut-down")},
		Target: Group,
	})
	OverlapCalls = add(Row{
		Kind: "overlap-calls", Class: Procedure, GroupWeight: 8,
		About:  "Random administrative calls run at once. Hosts may be wiped, rolled back, copied, moved or lost.",
		Forms:  []Choice{{{"calls-only", 1}, {"amid-mishaps", 2}}},
		Target: Everything,
	})
	Reschedule = add(Row{
		Kind: "reschedule", Class: Procedure, GroupWeight: 6,
		About: "Every start draws its address from a small pool, and some fail. A job crashes, and repeats its call.",
		Forms: []Choice{
			{{"rollout", 2}, {"move", 2}, {"drain", 2}, {"remove", 2}, {"replace", 3}, {"drill", 1}, {"rebuild", 2}},
			oneOf("connected", "partitioned"),
		},
		Target: Group,
	})
	CopyHost = add(Row{
		Kind: "copy-host", Class: Procedure, GroupWeight: 3,
		About: "A host and a copy of its disk run at once. The one that starts second must be refused.",
		Forms: []Choice{oneOf("beside", "current", "outdated")},
	})
	ExpireRemoved = add(Row{
		Kind: "expire-removed", Class: LongProcedure, GroupWeight: 1,
		About:  "A day passes on a host. It must delete removed replicas, and keep fenced replicas and backups.",
		Target: Everything, Alone: true,
	})
	LoseJournal = add(Row{
		Kind: "lose-journal", Class: Procedure, GroupWeight: 3,
		About: "A host's journal is lost after a crash.",
		Forms: []Choice{oneOf("deleted", "damaged")},
	})
)
