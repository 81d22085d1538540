// Command saveplans writes plans of the server's simulation, as a hunt does for failing seeds, until they include every
// kind of step. record.sh runs it.
//
//	saveplans DIR
package main

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

func main() {
	missing := slices.Concat(plan.Faults, plan.Procedures)
	for seed := uint64(1); len(missing) > 0; seed++ {
		p, before := plan.New(seed), len(missing)
		for _, step := range p.Steps {
			missing = slices.DeleteFunc(missing, func(k plan.Kind) bool { return k == step.Kind })
		}
		if len(missing) == before {
			continue
		}
		run := runner.Run{Plan: p, Result: plan.Result{Property: plan.Agreement, Hash: seed}}
		if _, err := run.Save(filepath.Join(os.Args[1], fmt.Sprint("server-seed-", seed))); err != nil {
			log.Fatal(err)
		}
	}
}
