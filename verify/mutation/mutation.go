// Package mutation implements mutation testing for the replicated code. It makes one small change
// at a time and checks whether the simulator or the unit tests detect it. A surviving mutant is either equivalent to
// the original, or marks a place where a real bug would go undetected.
//
// [Mutate] instruments the code so that one program, built once, contains all mutants: at each [Place] it asks package
// mutant whether that place is the active one. A [Judge] tests the mutants. The same program also records which
// places a hunt reaches. [MutateChanges] and [Source.NewChangeJudge] test a change by the mutants of its own lines, also
// in the server.
package mutation

// Packages lists the packages that are mutated, relative to the root of the module.
var Packages = []string{"core/...", "replica", "kv", "wire", "wal"}

// suites maps a mutated package to other packages that test it.
var suites = map[string][]string{"kv": {"kv/kvtest", "kv/bolt"}, "wal": {"cmd/waldump"}}
