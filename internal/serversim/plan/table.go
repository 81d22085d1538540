package plan

// Faults of processes and machines.
var (
	Crash = add(Row{
		Kind: "crash", Class: Fault, Weight: 2, DenseWeight: 3, GroupWeight: 4,
		About:   "The process is killed.",
		Impairs: ItsMachine, Aimable: true, Causes: afterFailure,
	})
	PowerLoss = add(Row{
		Kind: "power-loss", Class: Fault, Weight: 3, DenseWeight: 4, GroupWeight: 8,
		About:   "The machine loses power, and loses the data that was not synced.",
		Forms:   []Choice{oneOf("at-once", "within-directory-change")},
		Impairs: ItsMachine, Aimable: true, Causes: afterFailure,
	})
	Blackout = add(Row{
		Kind: "blackout", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 4,
		About:  "All machines lose power. They return together, or one by one.",
		Forms:  []Choice{oneOf("together", "staggered")},
		Target: Everything, Impairs: AllMachines, Aimable: true, Causes: afterFailure,
	})
	Freeze = add(Row{
		Kind: "freeze", Class: Fault, Weight: 2, DenseWeight: 2, GroupWeight: 2,
		About:   "The process stops for a while. In a paused virtual machine, its network and disk stop too.",
		Forms:   []Choice{oneOf("process", "machine")},
		Impairs: ItsMachine, Aimable: true, Causes: afterFailure,
	})
	Lag = add(Row{
		Kind: "lag", Class: Fault, Weight: 9, DenseWeight: 10, GroupWeight: 6,
		About:   "Single goroutines pause at locks and channels: equally often at each place in the code, often at a few, or at random.",
		Forms:   []Choice{{{"scattered", 2}, {"bottlenecks", 2}, {"uniform", 1}}, oneOf("one-machine", "all-machines")},
		Impairs: AllMachines, Aimable: true,
	})
	ClockJump = add(Row{
		Kind: "clock-jump", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 1,
		About:    "The wall clock jumps, and later jumps back.",
		Forms:    []Choice{oneOf("forward", "backward"), oneOf("hour", "seconds", "milliseconds")},
		Harmless: true,
	})
	SlowApply = add(Row{
		Kind: "slow-apply", Class: Fault, Weight: 2, DenseWeight: 6, GroupWeight: 2,
		About:   "The state machine blocks, in a command or in a call of `State`.",
		Forms:   []Choice{{{"in-command", 3}, {"in-state", 1}}},
		Impairs: ItsMachine, Aimable: true,
	})
	Elections = add(Row{
		Kind: "elections", Class: Fault, Weight: 2, DenseWeight: 10, GroupWeight: 2,
		About:  "One election follows another, often with the same winner.",
		Forms:  []Choice{oneOf("rotating", "back-and-forth", "late-messages", "reelection")},
		Target: Replica, Impairs: AllMachines, Causes: afterTransfer,
	})
)

// Faults of the network.
var (
	Isolate = add(Row{
		Kind: "isolate", Class: Fault, Weight: 3, DenseWeight: 3, GroupWeight: 3,
		About:   "The machine is cut off from its peers. Clients still reach it.",
		Forms:   []Choice{{{"both-ways", 2}, {"inbound", 1}, {"outbound", 1}}},
		Impairs: ItsMachine, Aimable: true, Causes: afterFailure,
	})
	CutLink = add(Row{
		Kind: "cut-link", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 2,
		About:   "The link between two machines fails.",
		Impairs: ItsMachine, Aimable: true,
	})
	Reset = add(Row{
		Kind: "reset", Class: Fault, Weight: 2, DenseWeight: 3, GroupWeight: 2,
		About:   "Connections are reset.",
		Impairs: AllMachines, Aimable: true, Causes: []Moment{Handshake},
	})
	LoseAnswers = add(Row{
		Kind: "lose-answers", Class: Fault, Weight: 5, DenseWeight: 3, GroupWeight: 1,
		About:   "Answers to clients break off, and a few messages of peers. A muted machine also loses everything else that it sends.",
		Forms:   []Choice{{{"torn", 3}, {"muted", 1}}},
		Impairs: AllMachines, Aimable: true,
	})
	BlackHole = add(Row{
		Kind: "black-hole", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 2,
		About:   "The open connections drop everything forever, but new ones work.",
		Impairs: AllMachines, Aimable: true,
	})
	Delay = add(Row{
		Kind: "delay", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 2,
		About:   "The links have a latency of up to 300 ms.",
		Impairs: AllMachines,
	})
	Throttle = add(Row{
		Kind: "throttle", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 2,
		About:   "The links carry from 4 to 128 KiB/s.",
		Impairs: AllMachines, Aimable: true,
	})
	Hold = add(Row{
		Kind: "hold", Class: Fault, Weight: 2, DenseWeight: 5, GroupWeight: 2,
		About:   "Some connections are held back, while others continue.",
		Forms:   []Choice{{{"peers", 2}, {"clients-too", 1}}},
		Impairs: AllMachines, Aimable: true,
	})
	Garble = add(Row{
		Kind: "garble", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 2,
		About:   "Bytes between peers are damaged.",
		Impairs: AllMachines, Causes: []Moment{Handshake},
	})
	FlakyNetwork = add(Row{
		Kind: "flaky-network", Class: Fault, Weight: 5, DenseWeight: 4, GroupWeight: 5,
		About:   "Dials, accepts, reads, writes and deadlines fail on all machines. Errors are chosen by call site.",
		Forms:   []Choice{{{"many-sites", 3}, {"same-site", 1}}},
		Impairs: AllMachines, Causes: []Moment{Handshake},
	})
	Strangers = add(Row{
		Kind: "strangers", Class: Fault, Weight: 3, DenseWeight: 2, NoGroups: otherProtocol,
		About: "Other programs connect to the peer port.",
		Forms: []Choice{{{"bad-bytes", 3}, {"crowd", 1}}},
	})
)

// Faults of disks.
var (
	DiskStall = add(Row{
		Kind: "disk-stall", Class: Fault, Weight: 2, DenseWeight: 6, GroupWeight: 2,
		About:   "All file operations block.",
		Impairs: ItsMachine, Aimable: true,
	})
	DiskFull = add(Row{
		Kind: "disk-full", Class: Fault, Weight: 3, DenseWeight: 9, GroupWeight: 3,
		About:   "Files cannot grow. On a copy-on-write file system, they cannot even be overwritten.",
		Forms:   []Choice{oneOf("in-place", "copy-on-write"), diskWork},
		Impairs: ItsMachine, Aimable: true,
	})
	DiskError = add(Row{
		Kind: "disk-error", Class: Fault, Weight: 5, DenseWeight: 10, GroupWeight: 6,
		About:   "File operations fail. Errors are chosen by call site.",
		Forms:   []Choice{oneOf("once", "same-site", "from-then-on", "many-sites"), errno, volume, diskWork},
		Impairs: ItsMachine, Aimable: true,
		Needs: needVolumes,
	})
	FlakyDisks = add(Row{
		Kind: "flaky-disks", Class: Fault, Weight: 9, DenseWeight: 4, GroupWeight: 10,
		About:  "On all machines, file operations fail at call sites that the run has seldom used.",
		Forms:  []Choice{errno},
		Target: Everything, Impairs: AllMachines, Throughout: true,
	})
	FlakyStart = add(Row{
		Kind: "flaky-start", Class: Fault, Weight: 4, DenseWeight: 2, GroupWeight: 8,
		About:   "The process restarts repeatedly on a failing disk. Each start gets further than the one before.",
		Forms:   []Choice{ending, errno},
		Impairs: ItsMachine,
	})
	ReadError = add(Row{
		Kind: "read-error", Class: LongProcedure, Weight: 3, NoGroups: ownSteps,
		About: "Reads of a member's log and snapshots fail.",
	})
	BrokenPart = add(Row{
		Kind: "broken-part", Class: LongProcedure, Weight: 7, GroupWeight: 3,
		About: "One volume of a member stays broken under load. Then a minority of the members is lost too.",
		Forms: []Choice{
			volume,
			{{"failing", 2}, {"full", 1}, {"hung", 1}},
			{{"few-writes", 1}, {"full-log", 3}, {"lagging", 3}},
		},
		Target: Replica, Alone: true,
	})
	Descriptors = add(Row{
		Kind: "descriptors", Class: Fault, Weight: 2, DenseWeight: 3, GroupWeight: 2,
		About:   "The process runs out of file descriptors.",
		Forms:   []Choice{oneOf("files", "sockets-too")},
		Impairs: ItsMachine, Aimable: true,
	})
)

// Changes of the load.
var (
	ReadOnly = add(Row{
		Kind: "read-only", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 1,
		About:    "Clients stop writing, so that none of their entries advances the log's time.",
		Target:   Everything,
		Harmless: true,
	})
	Idle = add(Row{
		Kind: "idle", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 1,
		About:    "Clients, probes and lock holders send nothing.",
		Target:   Everything,
		Harmless: true,
	})
	Burst = add(Row{
		Kind: "burst", Class: Fault, Weight: 2, DenseWeight: 4, GroupWeight: 4,
		About:  "A dozen large writes arrive together.",
		Target: Everything,
	})
	FillQuota = add(Row{
		Kind: "fill-quota", Class: LongProcedure, Weight: 4, NoGroups: otherState,
		About:  "The store is filled to its quota, and emptied again.",
		Target: Everything, StoreOnly: true, Version: currentVersion, Needs: needQuota,
	})
	Overload = add(Row{
		Kind: "overload", Class: LongProcedure, Weight: 6, NoGroups: leadersMove,
		About: "All disks or all processes stop at once. Unless other faults interfere, the leader must be kept.",
		Forms: []Choice{
			oneOf("disks", "processes"),
			{{"in-calm", 2}, {"then-leader-alone", 1}, {"amid-faults", 1}},
		},
		Target: Everything, Late: true,
	})
	StallParty = add(Row{
		Kind: "stall-party", Class: LongProcedure, Weight: 7, GroupWeight: 2,
		About:  "One party of a member stalls permanently: its log handler, a subscriber, or a client with many connections.",
		Forms:  []Choice{{{"log-handler", 2}, {"subscriber", 1}, {"sender", 1}, {"reader", 1}, {"stream", 2}}},
		Target: Replica, Alone: true, Version: currentVersion,
	})
)

// Procedures of an operator who follows the manual.
var (
	Restart = add(Row{
		Kind: "restart", Class: Procedure, Weight: 2, DenseWeight: 9, GroupWeight: 3,
		About:  "The process shuts down gracefully. It may have little time, or close its replica while clients are still served.",
		Forms:  []Choice{{{"shutdown", 3}, {"resign-first", 1}}, {{"patient", 4}, {"hurried", 1}, {"replica-first", 1}}},
		Prompt: true, Causes: []Moment{Shutdown, Handshake},
	})
	Transfer = add(Row{
		Kind: "transfer", Class: Procedure, Weight: 2, DenseWeight: 2, GroupWeight: 1,
		About:  "Leadership is transferred.",
		Forms:  []Choice{{{"to-member", 3}, {"to-anyone", 1}}},
		Target: Replica, Prompt: true, Causes: afterTransfer,
	})
	Snapshot = add(Row{
		Kind: "snapshot", Class: Procedure, Weight: 2, DenseWeight: 4, GroupWeight: 2,
		About:  "A replica takes a snapshot. The operator may then call `Repair`, although the replica is healthy.",
		Forms:  []Choice{oneOf("alone", "then-repair")},
		Target: Replica, Prompt: true,
	})
	Reload = add(Row{
		Kind: "reload", Class: Procedure, Weight: 2, DenseWeight: 2, GroupWeight: 1,
		About:  "Limits and timeouts change.",
		Forms:  []Choice{oneOf("loose", "tight"), {{"limits-only", 1}, {"snapshots-too", 2}}},
		Target: Replica,
	})
	Backups = add(Row{
		Kind: "backups", Class: LongProcedure, Weight: 7, NoGroups: otherState,
		About: "Backups overlap and fail. Clients then write more than fits in the log's memory.",
		Forms: []Choice{{{"while-idle", 5}, {"under-load", 1}}, {{"connected", 3}, {"silenced", 1}}},
		Late:  true, Needs: needRareSnapshots,
	})
	SlowSnapshot = add(Row{
		Kind: "slow-snapshot", Class: LongProcedure, Weight: 6, DenseWeight: 2, GroupWeight: 1,
		About:  "The snapshot for a backup is slow. Meanwhile clients write, the log fills up, or the replica shuts down.",
		Forms:  []Choice{{{"few-writes", 1}, {"full-log", 2}}, oneOf("finished", "interrupted")},
		Target: Replica, Version: currentVersion, Needs: preferDurable,
	})
	Upgrade = add(Row{
		Kind: "upgrade", Class: LongProcedure, Weight: 7, GroupWeight: 2,
		About: "The members get the current build one by one. The old build must then be refused.",
		Forms: []Choice{
			{{"direct", 2}, {"after-trial", 1}},
			oneOf("immediate", "deferred"),
			oneOf("old-member", "old-joiner"),
		},
		Target: Everything, Needs: needOldVersion,
	})
	Join = add(Row{
		Kind: "join", Class: Procedure, Weight: 2, NoGroups: hostOwnsMembers,
		About:  "Voters are added.",
		Forms:  []Choice{oneOf("one", "two"), oneOf("started-first", "added-first")},
		Target: Everything, Causes: afterAbsence,
	})
	Remove = add(Row{
		Kind: "remove", Class: Procedure, Weight: 2, NoGroups: hostOwnsMembers,
		About: "A member is removed.",
		Forms: []Choice{oneOf("stopped", "running")},
	})
	Demote = add(Row{
		Kind: "demote", Class: Procedure, Weight: 2, NoGroups: hostOwnsMembers,
		About: "A voter becomes a learner, and a voter again.",
		Forms: []Choice{{{"conditional", 2}, {"unconditional", 1}}},
	})
	Move = add(Row{
		Kind: "move", Class: Procedure, Weight: 2, GroupWeight: 3,
		About:  "Members restart at new addresses.",
		Forms:  []Choice{{{"one", 2}, {"all", 1}, {"all-located", 1}}, ending},
		Causes: []Moment{Handshake},
	})
	CatchUp = add(Row{
		Kind: "catch-up", Class: Procedure, Weight: 3, GroupWeight: 2,
		About:  "A machine is away until the others have compacted their logs. A fault occurs while it catches up.",
		Forms:  []Choice{oneOf("down", "isolated")},
		Causes: afterAbsence,
	})
	Backlog = add(Row{
		Kind: "backlog", Class: LongProcedure, Weight: 6, DenseWeight: 1, NoGroups: ownSteps,
		About: "A member needs entries that the leader must read from disk, where they may be unreadable.",
		Forms: []Choice{oneOf("isolated", "stalled"), {{"intact", 2}, {"read-errors", 1}, {"corrupt-segments", 1}}},
		Limits: []string{"server/internal/logspace.residentBytesMax", "server/internal/logspace.backlogSnapshots",
			"server.lagPeriod", "wal.landmarkBytes"},
		Needs: needRareSnapshots,
	})
	Restore = add(Row{
		Kind: "restore", Class: LongProcedure, Weight: 4, NoGroups: ownSteps,
		About:   "A new cluster is founded from a backup, at the same addresses.",
		Forms:   []Choice{{{"clean", 1}, {"with-old-flags", 2}}},
		Version: historyVersion,
	})
	Recover = add(Row{
		Kind: "recover", Class: LongProcedure, Weight: 4, NoGroups: ownSteps,
		About:   "All members but one are lost, and that one is recovered.",
		Forms:   []Choice{oneOf("others-gone", "others-wiped")},
		Version: historyVersion,
	})
	RecoverSeveral = add(Row{
		Kind: "recover-several", Class: LongProcedure, Weight: 3, NoGroups: ownSteps,
		About:   "A majority is lost, and one of several survivors is recovered.",
		Forms:   []Choice{oneOf("two", "three"), {{"current", 1}, {"behind", 3}}},
		Version: currentVersion,
	})
	Rotate = add(Row{
		Kind: "rotate", Class: LongProcedure, Weight: 3, NoGroups: noClientPort,
		About:   "The CA, the certificates and the token are replaced.",
		Forms:   []Choice{oneOf("complete", "then-old-certificate")},
		Version: currentVersion, Needs: needTLS,
	})
)

// An operator's mistakes.
var (
	InvalidRequests = add(Row{
		Kind: "invalid-requests", Class: Procedure, Weight: 4, DenseWeight: 2, GroupWeight: 2,
		About:  "The operator makes calls with invalid arguments. Each must fail and change nothing.",
		Target: Replica,
	})
	OverlappingCalls = add(Row{
		Kind: "overlapping-calls", Class: Fault, Weight: 5, DenseWeight: 6, GroupWeight: 5,
		About:  "The operator starts snapshots, backups, repairs and transfers that overlap, and cancels some.",
		Target: Replica, Impairs: AllMachines, Causes: afterTransfer,
	})
	IdleLearner = add(Row{
		Kind: "idle-learner", Class: Procedure, Weight: 2, NoGroups: hostOwnsMembers,
		About:  "A member is added and never started.",
		Forms:  []Choice{oneOf("alone", "then-join")},
		Target: Everything,
	})
	AddLearners = add(Row{
		Kind: "add-learners", Class: Fault, NoGroups: hostOwnsMembers,
		About:  "Among the requests of clients, learners are added that never start. The membership must agree with each answer.",
		Target: Everything, ShortOnly: true,
	})
	AbandonedRemoval = add(Row{
		Kind: "abandoned-removal", Class: Procedure, Weight: 2, NoGroups: hostOwnsMembers,
		About:  "The operator asks for a removal that the leader cannot commit, and then gives up.",
		Target: Everything,
	})
	Wipe = add(Row{
		Kind: "wipe", Class: Procedure, Weight: 2, NoGroups: ownSteps,
		About:   "A member restarts on an empty disk, and is then replaced.",
		Version: historyVersion,
	})
	WipeFounder = add(Row{
		Kind: "wipe-founder", Class: Fault, NoGroups: ownSteps,
		About:   "A founder restarts on an empty disk, with its old settings. All steps of the plan begin together with the founding.",
		Impairs: ItsMachine, ShortOnly: true,
	})
	SecondCluster = add(Row{
		Kind: "second-cluster", Class: Procedure, Weight: 2, NoGroups: otherProtocol,
		About:   "A second cluster runs at a member's addresses.",
		Forms:   []Choice{oneOf("same-id", "other-id")},
		Version: historyVersion,
	})
	WrongFlags = add(Row{
		Kind: "wrong-flags", Class: Procedure, Weight: 2, NoGroups: hostOwnsFiles,
		About: "A member restarts with a setting that contradicts its directory.",
		Forms: []Choice{oneOf("tick", "id", "cluster", "no-snapshot-dir", "other-snapshot-dir")},
	})
	WrongMembers = add(Row{
		Kind: "wrong-members", Class: LongProcedure, Weight: 2, NoGroups: hostOwnsMembers,
		About:   "A member restarts with founders that contradict its directory.",
		Forms:   []Choice{oneOf("address", "stranger"), ending},
		Version: currentVersion,
	})
	WrongDirectory = add(Row{
		Kind: "wrong-directory", Class: LongProcedure, Weight: 3, NoGroups: ownSteps,
		About: "A part of the data directory is missing, is outdated, or comes from another replica.",
		Forms: []Choice{
			oneOf("no-log", "peer-identity", "foreign-identity", "peer-log", "only-state", "old-identity", "rollback"),
		},
		Version: currentVersion,
	})
	CarelessOperator = add(Row{
		Kind: "careless-operator", Class: LongProcedure, Weight: 6, DenseWeight: 2, NoGroups: ownSteps,
		About:  "A sole voter runs on volumes that were copied, rolled back, swapped or detached, or that lack a file.",
		Target: Everything, Alone: true, Needs: preferDurable,
	})
	RestoreEach = add(Row{
		Kind: "restore-each", Class: LongProcedure, Weight: 2, NoGroups: ownSteps,
		About:  "A backup is restored on each machine of a new cluster.",
		Target: Everything, Version: currentVersion,
	})
	CommandAtStopped = add(Row{
		Kind: "command-at-stopped", Class: LongProcedure, Weight: 3, GroupWeight: 3,
		About:   "An offline command runs on the directory of a stopped member.",
		Forms:   []Choice{{{"mistaken", 1}, {"refetch", 2}, {"detach", 2}, {"needs-state", 1}}},
		Version: currentVersion, Needs: preferDurable,
	})
	CommandsAtRunning = add(Row{
		Kind: "commands-at-running", Class: Fault, Weight: 2, DenseWeight: 1, GroupWeight: 1,
		About:    "All offline commands run on the directory of a running replica.",
		Target:   Replica,
		Harmless: true,
	})
	BadCredentials = add(Row{
		Kind: "bad-credentials", Class: LongProcedure, Weight: 3, NoGroups: noClientPort,
		About: "Clients and a member have invalid credentials.",
		Forms: []Choice{
			oneOf("old-token", "short-token", "long-token"),
			oneOf("withdrawn-ca", "expired", "other-host", "no-certificate", "no-tls"),
		},
		Version: currentVersion, Needs: needTLS,
	})
)

// Damage to the state.
var (
	Corrupt = add(Row{
		Kind: "corrupt", Class: LongProcedure, Weight: 8, GroupWeight: 3,
		About: "A member's state is corrupted. It must be quarantined, and is repaired after other procedures have run. " +
			"In a dispute, members in doubt must serve no client.",
		Forms:   []Choice{{{"diverged", 8}, {"damaged", 3}, {"disputed", 1}}},
		Version: currentVersion,
	})
	WrongState = add(Row{
		Kind: "wrong-state", Class: LongProcedure, Weight: 5, NoGroups: otherState,
		About: "The state machine's own files are lost, or come from another time, member or cluster.",
		Forms: []Choice{
			{{"lost", 1}, {"earlier", 2}, {"peer", 2}, {"parent", 1}, {"restored", 1}, {"unrelated", 2}, {"namesake", 3}},
		},
		Version: currentVersion, Needs: needDurable,
	})
	DamagedState = add(Row{
		Kind: "damaged-state", Class: LongProcedure, Weight: 4, NoGroups: otherState,
		About:   "A member restarts three times, each time with corruption in the state machine's own files.",
		Limits:  []string{"kv.leafBytes", "kv.resumeVerifiedBytes", "kv/bolt.backgroundBytesMin"},
		Version: currentVersion, Needs: needDurable,
	})
)

// Choices that several rows have.
var (
	ending = oneOf("killed", "powered-off", "shut-down")
	errno  = Choice{{"eio", 4}, {"enospc", 1}, {"emfile", 1}}
	volume = Choice{{"any-file", 3}, {"log", 1}, {"snapshots", 2}, {"state", 2}, {"metadata", 1}}
	// diskWork is what a faulty disk is given to do.
	diskWork = Choice{{"steady", 2}, {"burst", 1}, {"backlog", 2}, {"snapshot", 1}, {"restart", 2}}
)

// Values of Row.NoGroups.
const (
	otherProtocol   = "hosts and single servers use different peer protocols"
	otherState      = "the step needs the state machine of the store or of a service"
	leadersMove     = "hosts move leaders by themselves"
	hostOwnsMembers = "the host owns the membership"
	hostOwnsFiles   = "the host owns the replica's directory and identity"
	ownSteps        = "groups have their own steps for losing and restoring data"
	noClientPort    = "the simulated hosts have no port for clients"
)
