// Command bench compares this project's Raft core with etcd's. Each program runs three replicas in one loop, and the
// programs are measured in turn within a single run.
//
//	cd bench && go run . [-rounds 5] [-for 1s]
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/measure"
)

// programs names the measured programs, this project's first, and sources has the arguments of go build for each.
var (
	programs = []string{"seaworthy", "etcd36", "etcd37"}
	sources  = []string{"-C seaworthy", "-C etcd", "-C etcd -modfile=v37.mod -tags=v37"}
)

var loads = []measure.Load{{Batch: 1}, {Batch: 16}, {Batch: 256}, {Batch: 1, Codec: true}, {Batch: 16, Codec: true}, {Batch: 256, Codec: true}}

func main() {
	rounds := flag.Int("rounds", 5, "how often each program is measured; medians are shown")
	length := flag.Duration("for", time.Second, "length of each measurement")
	flag.Parse()
	if err := run(*rounds, *length); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(rounds int, length time.Duration) error {
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for i, p := range programs {
		build := exec.Command("go", append(strings.Fields("build "+sources[i]), "-o", filepath.Join(dir, p), ".")...)
		build.Stderr = os.Stderr
		if err := build.Run(); err != nil {
			return fmt.Errorf("build %s (run this in the directory bench): %w", p, err)
		}
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(w, "commands in a call\tcodec\t")
	for _, p := range programs {
		fmt.Fprintf(w, "%s entries/s\tallocs\tbytes\t", p)
	}
	fmt.Fprintln(w, "times the best peer\t")
	for _, load := range loads {
		costs := make([][]measure.Cost, len(programs))
		for range rounds {
			for i, p := range programs {
				c, err := once(filepath.Join(dir, p), load, length)
				if err != nil {
					return fmt.Errorf("%s: %w", p, err)
				}
				costs[i] = append(costs[i], c)
			}
		}
		fmt.Fprintf(w, "%d\t%t\t", load.Batch, load.Codec)
		best := 0.0
		for i := range programs {
			m := median(costs[i])
			if i > 0 {
				best = max(best, m.EntriesPerSecond)
			}
			fmt.Fprintf(w, "%.0f\t%.2f\t%.0f\t", m.EntriesPerSecond, m.Allocations, m.Bytes)
		}
		fmt.Fprintf(w, "%.1f\t\n", median(costs[0]).EntriesPerSecond/best)
	}
	return w.Flush()
}

func once(program string, load measure.Load, length time.Duration) (c measure.Cost, err error) {
	out, err := exec.Command(program, "-batch", strconv.Itoa(load.Batch), "-codec="+strconv.FormatBool(load.Codec),
		"-for", length.String()).Output()
	if err == nil {
		err = json.Unmarshal(out, &c)
	}
	return c, err
}

func median(costs []measure.Cost) measure.Cost {
	s := slices.SortedFunc(slices.Values(costs), func(a, b measure.Cost) int {
		return int(a.EntriesPerSecond - b.EntriesPerSecond)
	})
	return s[len(s)/2]
}
