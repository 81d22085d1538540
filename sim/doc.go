// Package sim is a deterministic simulator for Raft clusters. It runs real replicas, with their write-ahead logs and
// state machines, on simulated disks, clocks and networks, in one goroutine and in virtual time. Clients send
// operations while the simulator injects faults, and every step is checked. A seed determines the whole run, so a
// failure reproduces exactly on any machine.
//
//	r := sim.Run(&sim.Options{Seed: 1})
//	if r.Verdict != sim.Passed {
//		fmt.Println(r.Failure.Property, r.Failure.Detail)
//	}
//
// To test your own state machine under go test, start with package simtest. Use [Run] directly to build tools, or to
// examine one run. Package campaign and the command simrun run many seeds, and shrink and explain failures.
//
// # What a run does
//
//  1. It draws a [Scenario] from the seed: the cluster's size and timeouts, the client traffic, and the kinds of fault.
//  2. It injects those faults, such as packet loss, partitions, crashes, power losses, slow or corrupt disks and clock
//     drift. Meanwhile an operator changes the membership and transfers leadership.
//  3. It heals the faults. The cluster must elect a leader, answer clients and converge within a time bound.
//  4. It may run a drill: one request to the recovered cluster, such as a leadership transfer, that must succeed in
//     time. If permanent faults prevent that, the drill follows the next step. [Tally] says whether it has completed.
//  5. It ends in calm: without any fault, whatever adapts to faults must return to normal, and one more procedure must
//     succeed at the first attempt.
//  6. It checks that the clients' history is linearizable.
//
// Raft's safety properties are checked after every event, by package [check]. The first violation ends the run, and
// [Result] names the property. The Property variables of this package list the further ones that a run checks.
//
// # What you can replace
//
//   - [Options.Workload]: the state machine, its clients and its model. See package [workload]. The default is the
//     store of package kv.
//   - [Options.Scenario] or [Options.Focus]: a fixed scenario, or the features that a random one must have. See package
//     [scenario].
//   - [Options.Disk]: the storage. See [Disk].
//   - [Options.Host]: the code that handles a replica's output. See [Layer].
//
// [Options.Trace] receives every event of a run. [Options.Reached] and [Options.Forks] let a search branch off a run.
// [Connectivity] runs clusters whose links stay cut.
//
// # Source layout
//
// Files named fault_*.go are the fault drivers, monitor_*.go the checks, and drill_*.go the drills and the connectivity
// runs. The other files are the engine, which reaches drivers and monitors only through the interfaces in hooks.go.
// wiring.go connects them.
package sim
