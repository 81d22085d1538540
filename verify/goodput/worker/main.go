// Command worker runs the operating point of one seed, and prints its outcome as JSON. Its arguments are the seed, an
// empty directory, and the number of the run. The runs of a point differ only in their random timing. The
// replicas' logs go to standard error.
//
// It is also built against earlier releases, so it may use only what v0.4.0 has; see verify/cmd/goodput.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

func main() {
	if len(os.Args) != 4 {
		check(errors.New("usage: worker SEED DIR RUN"))
	}
	seed, err := strconv.ParseUint(os.Args[1], 10, 64)
	check(err)
	number, err := strconv.ParseUint(os.Args[3], 10, 16)
	check(err)
	point := goodput.Draw(seed)
	point.Seed += number << 48

	check(os.Chdir(os.Args[2]))
	var logs bytes.Buffer // a write to a pipe could block, and change the order of goroutines
	logger := slog.New(slog.NewTextHandler(&logs, nil))

	// Only a test can create a synctest bubble.
	run := func(t *testing.T) {
		cryptotest.SetGlobalRandom(t, point.Seed)
		kernel.Start(kernel.Options{Seed: point.Seed})
		synctest.Test(t, func(*testing.T) {
			outcome := offer(found(&point, logger))
			fmt.Fprint(os.Stderr, &logs)
			check(json.NewEncoder(os.Stdout).Encode(outcome))
			os.Exit(0) // calls without a deadline may still be waiting
		})
	}
	testing.Main(func(_, _ string) (bool, error) { return true, nil }, []testing.InternalTest{{Name: "Run", F: run}}, nil, nil)
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "goodput worker:", err)
		os.Exit(2)
	}
}
