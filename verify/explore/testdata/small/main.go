// Command small searches the small standing scopes until one has a violation, and prints the last result as JSON.
// TestBank builds it with each bug, which takes a fraction of the time that simrun would.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"runtime/debug"

	"github.com/seaworthy-raft/seaworthy/verify/explore"
)

// search goes through the scopes several times, each time further, because most bugs show early in some scope. The
// last limit is far above the size of any scope, but a bug may make one much larger, or endless.
func search() (last *explore.Result) {
	scopes := explore.Standing(false)
	for _, limit := range []uint64{500, 10_000, 1_500_000} {
		var unfinished []explore.Scope
		for _, scope := range scopes {
			r, err := explore.Run(context.Background(), scope, explore.Options{Jobs: 1, StatesMax: limit, MemoryBytes: 1 << 30})
			if err != nil {
				log.Print(err) // The start of a scope may not run with the bug.
				continue
			}
			switch last = r; r.Outcome {
			case explore.Violated:
				return r
			case explore.Incomplete:
				unfinished = append(unfinished, scope)
			}
		}
		scopes = unfinished
	}
	return last
}

func main() {
	debug.SetGCPercent(400)
	last := search()
	if err := json.NewEncoder(os.Stdout).Encode(last); err != nil {
		log.Fatal(err)
	}
}
