// Command saveprograms writes plans of package progsim, as a hunt does for failing seeds, until they include every kind
// of fault. record.sh runs it.
//
//	saveprograms DIR
package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

func main() {
	test := program.Test{Package: "example.com/store", Name: "TestStore"}
	missing := slices.Clone(program.Faults)
	for seed := uint64(1); len(missing) > 0; seed++ {
		p := test.Draw(seed)
		for _, step := range p.Steps {
			missing = slices.DeleteFunc(missing, func(k engine.Kind) bool { return k == step.Kind })
		}
		run := runner.Run{Plan: p, Result: engine.Result{Property: engine.NoCrash, Hash: seed}}
		if _, err := run.Save(filepath.Join(os.Args[1], fmt.Sprint("TestStore-seed-", seed))); err != nil {
			log.Fatal(err)
		}
	}
}
