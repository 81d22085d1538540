// Package sim simulates whole clusters in one thread and in virtual time: replicas with
// their disks, clocks and state machines, the network between them, clients, and
// everything that goes wrong with all of these. A seed decides everything: the same code
// gives the same run on every machine. Every step of a run is checked.
//
// Run is the entry point. A run, and what it consists of:
//
//	run.go              the options, the phases of a run, and its result
//	world.go            the world: one event after another, and how the checker sees it
//	events.go clock.go arena.go   the events to come; virtual clocks; memory for commands
//	recovery.go         the faults end, and the cluster has to recover
//	steady_leader.go    a healed cluster keeps its leader
//	trace.go            what happened, as words and as text
//	properties.go       what a run demands in addition to package check
//
// A replica and its surroundings:
//
//	host.go             a machine, and the process on it: ticks, crashes, pauses
//	packets.go          messages on their way between replicas
//	reactions.go        what a replica does about a message at once
//	frames.go late.go   connections that cut them anywhere; what comes too late
//	told.go reasons.go  what a replica tells its host, and answers
//	attentive.go        hosts that act on what they are told
//	machine.go          state machines, their work, and what is observed of it
//	replies.go          how a state machine has to answer
//	elsewhere.go        state machines whose snapshots have no bytes
//	device.go disk.go   how long devices take; disks, and how syncs fail
//	halted.go           replicas that have halted
//	storage.go layer.go disks, and a part of a Host, that the user brings
//	files.go            what a log does to its files, and which it leaves
//	again.go lies.go    whether every replica could restart from its disk, also after a leader has lied
//
// Clients, and what they ask for:
//
//	client.go           clients and their retries
//	requests.go         requests at a replica, and the entries that they become
//	limits.go waits.go  what is refused for want of room, and how long reads wait
//	origin.go           which replica gave an answer, and from which state
//	workload.go workload_kv.go    what a user of the simulator brings; the store kv
//	corners_kv.go errands_kv.go   clients of kv at its bounds, near and far
//	sessions_kv.go      when the sessions of kv end
//	invariant.go        what a workload demands of its replicas together
//	misuse.go panic.go  what a workload may not do; where a panic came from
//
// Faults, and changes of members:
//
//	faults.go           the kinds of faults
//	nemesis.go nemesis_network.go   begins and ends most of them; those of links
//	trigger.go          the moments at which a fault or a change does the most harm
//	mishap.go loss.go   faults that are rare; disks that are lost or damaged
//	operator.go         changes members and transfers leadership
//	settings.go         changes limits and timeouts
//	drill.go            what a healed cluster is asked for, and has to do in time
//	preference.go       a drill for voters of higher priority
//	spending.go         counts what replicas send, and how long they take, while nothing is wrong
//	directed.go         faults and changes by a schedule
//
// Trials: errors that happen to a copy of what the run has made.
//
//	trial.go            when there is one
//	trial_forgeries.go trial_mistakes.go   messages, and reports of a host, that cannot be
//	trial_requests.go trial_rescue.go      what operators seldom ask for
//	trial_leader.go trial_silence.go       a leader, and any other replica, that nobody answers
//	trial_dir.go trial_start.go trial_writes.go   a directory that fails, at a start and after it
//	trial_damage.go     damage whose outcome is known exactly
//	trial_inspection.go what waldump says of a disk
//	trial_store.go trial_engine.go trial_expiry.go   the store kv: snapshots, an engine that fails, many keys that expire
//	trial_replies.go trial_json.go         its encodings
//
// What is decided before a run begins:
//
//	scenario.go scenario_check.go scenario_text.go   its fields, bounds, and text
//	draw.go focus.go    how one is drawn, and which features it must have
//	connectivity.go connectivity_cases.go   clusters whose links stay cut
package sim
