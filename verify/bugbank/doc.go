// Package bugbank plants known bugs in the code, one at a time, to check that the simulator finds them. A bug that is
// not found shows a defect of the simulator.
//
// Each [Bug] in a [Bank] is a small patch, with the checks that should detect it. The manifest and the JSON output call
// a bug a row. The source tree never changes: the patch is applied to a copy, which the go command receives as an
// overlay. A patch must apply exactly, without fuzz, so that it still plants the same bug after the surrounding code
// has changed.
//
// A control is a patch that looks odd but is correct. Controls check that the simulator raises no false alarms.
//
// [CheckAll] compiles the patches, and [HuntAll] measures how long each bug takes to find.
package bugbank

// To add a bug
//
// A bug is a patch to one file. Make the mistake in your working tree, save it under an unused ID, and undo it:
//
//	git diff core/commit.go > testdata/bugs/P900.patch
//	git restore core/commit.go
//
// Add its row to testdata/bugs/manifest.json. "needs" has the letters of simrun hunt --focus that the bug needs, and "expect"
// the verdicts that count as finding it:
//
//	{"row": "P900", "layer": "commit rule", "difficulty": "easy", "needs": "P", "seeds": 2000,
//	 "mutation": "An entry is committed once a majority has it; the bug commits it once the leader has it.",
//	 "expect": [{"verdict": "safety"}, {"verdict": "linearizability"}], "patch": "P900.patch", "file": "core/commit.go"}
//
// Then check that the patch compiles, and that hunts from five first seeds find it:
//
//	go run ./cmd/bugbank check P900
//	go run ./cmd/bugbank hunt P900
//
// If the hunts miss it, add a fault or a check that covers its whole class, never one for that patch alone. When your change
// makes an existing patch stop applying, update the patch in the same commit.
