// Package scenario describes a simulated run before it starts: the cluster, its network and disks, the client traffic,
// and the faults to inject. A [Scenario] is plain data that converts to and from JSON. Package sim runs it.
//
// There are three ways to get one:
//
//   - [Draw] draws a random scenario, which is what sim.Run does by default. A [Focus] narrows the draw to the features
//     that a bug needs, such as "partition,power".
//   - [Plain] returns a fault-free cluster of three replicas, for you to modify. Add a [Step] to [Scenario.Schedule] to
//     inject a specific fault at a specific time.
//   - [ParseScenario] reads the JSON form, in which omitted fields have the values of Plain.
//
// All durations are nanoseconds of virtual time. Package sim has aliases for the names of this package, so most tests
// do not need to import it.
package scenario
