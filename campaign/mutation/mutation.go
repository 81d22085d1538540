// Package mutation changes the code in many small ways, one at a time, and asks who notices: the simulator or the unit tests. What
// nobody notices is either no change at all, or a place where a mistake would stay.
//
// All mutants are in one program, which is built once: at each place it asks package mutant whether that is the one to change. The
// same program tells which branches a hunt takes.
//
//	places.go    Place: what can be changed, found by syntax and types
//	source.go    Source: the mutated code as an overlay, and what is built from it
//	branches.go  Branches: what a hunt takes and what it never does
//	judge.go     Judge: each mutant against a hunt and the unit tests
package mutation

// Packages lists the packages that are mutated, relative to the root of the module.
var Packages = []string{"core/...", "replica", "kv", "wire", "wal"}

// suites are packages with more tests for one of these.
var suites = map[string][]string{"kv": {"kv/kvtest", "kv/bolt"}, "wal": {"cmd/waldump"}}
