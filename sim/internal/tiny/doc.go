// Package tiny makes tiny runs: short simulations that search for violations of safety alone, and cost less than a tenth as
// much as the other runs of package sim.
//
// A tiny run drives real replicas on replica.Memory, and package check judges each of their steps. It has no codec, files,
// store, clients, latencies, healing or drills. Its time is a count of ticks. Within a tick, messages,
// writes and tasks complete in a random order.
//
// No fault knows what it aims at. Four general rules lead a run into rare states:
//
//   - Each run has its own subset of the faults and of the requests, and favors some of those (swarm testing).
//   - Any fault may follow any event. Its chance falls with how often the run has been in the same situation, so a
//     replica's first truncation is struck as often as its first heartbeat.
//   - An old message may arrive again at any time. Each shape of message has the same chance, however rare it is.
//   - The faults end when the cluster has had no leader for a while, because little can go wrong without one.
//
// Package sim calls [Run] for a scenario that has Tiny set, and turns the calls to its [Observer] into the usual trace.
//
//	run.go        the cluster, and the order of its work
//	dice.go       decisions, and how they lie on the tape
//	host.go       a replica's process: its inputs and outputs
//	machine.go    the state machine
//	disk.go       the storage, and its corruption
//	network.go    the messages in flight, and the old ones that may return
//	faults.go     when a fault strikes, and what it does
//	requests.go   commands, reads, an operator's requests and a host's calls
package tiny
