// Package trial fuzzes single components, with inputs taken from a live simulation.
//
// Some errors would end a run or leave nothing to check: a host that reports nonsense, a directory that fails in the
// middle of recovery, a storage engine that changes a value. A trial copies a core, a disk or a store out of the run,
// injects the error into the copy, checks the outcome, and discards the copy. Trials therefore meet states that no unit
// test would construct, and do not affect the run or its trace hash.
//
// A test whose input does not come from a run is a unit test, and belongs in the package that it tests.
package trial
