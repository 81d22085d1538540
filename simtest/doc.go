// Package simtest runs deterministic simulation tests of a Raft state machine under go test.
//
// Each seed simulates a whole cluster that runs your state machine, injects faults such as partitions, crashes and
// power losses, and checks that the replicas agree and that the clients' history is linearizable. A run takes a
// fraction of a second, and the same seed always gives the same run. The seed determines the scenario (the cluster's
// size, its traffic and its kinds of fault) and every decision: each random choice, such as whether to drop a message.
//
// # Getting started
//
// [Machine] needs only a constructor and a function that returns a random command:
//
//	func TestStore(t *testing.T) {
//		simtest.Machine(t, simtest.Spec[*store]{New: newStore, Command: command})
//	}
//
// Module adapter does the same for the state machines of hashicorp/raft and dragonboat.
//
// If the state machine has files, give its Spec to [PowerLoss] too, which finds a missing fsync.
//
// For full control, implement [sim.Workload], which supplies your state machine, a generator of client operations, and
// a model of the correct replies:
//
//	func TestSeeds(t *testing.T) {
//		simtest.Seeds(t, simtest.Config{Workload: newWorkload})
//	}
//
// This runs 50 seeds as parallel subtests. The directory simtest/example has a complete lock service in one file, which
// you can copy. With the zero [Config], Seeds tests the built-in key-value store.
//
// # When a seed fails
//
// If the state machine is to blame, the test prints the kind of bug, the field that differs, and the few commands that
// lead there. Otherwise it prints the violated property, and the faults and elections that led up to it. Both reports
// end with commands that repeat the failure. You can run any seed by name, even one outside the configured range:
//
//	go test -run 'TestSeeds/seed=12345$'
//
// With go test -artifacts, a failing seed also leaves a directory with its trace and an HTML report.
//
// # Environment variables
//
// Unlike test flags, these apply to every package in go test ./...:
//
//	SEAWORTHY_SEEDS         the number of seeds that each test runs
//	SEAWORTHY_BASE          the first seed
//	SEAWORTHY_ARTIFACTS     the directory under which failing seeds leave their files
//	SEAWORTHY_REPLAY        a failure's directory or script, to replay instead of all other simulations
//	SEAWORTHY_TRACE         1 prints the trace of a single run
//	SEAWORTHY_FATE          1 finds the decision at which a single run's failure became likely
//	SEAWORTHY_CALL_TIMEOUT  how long a call into your code may take before it counts as stuck; the default is 5s
//	SEAWORTHY_FAKE_CLOCK    1 sets Spec.FakeClock, which moves the fake clock to a second process, in every test
//
// # Other ways to test
//
//   - [Upgrade] runs two builds of your state machine in one cluster, through a rolling upgrade with rollbacks.
//   - [ScenarioFile] loads a fixed scenario, for example one with a schedule of specific faults.
//   - [FuzzMachine] lets go test -fuzz choose the commands, and [FuzzSchedule] the faults, guided by code coverage.
//   - [Regressions] replays saved runs that once failed.
//   - [Config.Disk] and [Config.Host] put your own storage or replica.Host into the simulation.
package simtest
