// Command bench compares this project's Raft core with etcd's. Each program runs three replicas in one loop, and the
// programs are measured in turn within a single run.
//
//	cd bench && go run . [-rounds 3] [-for 1s]
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/measure"
	"github.com/seaworthy-raft/seaworthy/bench/report"
)

// programs names the measured programs, this project's first, and sources has the arguments of go build for each.
var (
	programs = []string{"seaworthy", "etcd36", "etcd37"}
	sources  = []string{"-C seaworthy", "-C etcd", "-C etcd -modfile=v37.mod -tags=v37"}
)

var loads = []measure.Load{{Batch: 1}, {Batch: 16}, {Batch: 256}, {Batch: 1, Codec: true}, {Batch: 16, Codec: true}, {Batch: 256, Codec: true}}

func main() {
	rounds := flag.Int("rounds", 3, "number of rounds, each with new processes; a ratio is their median and range")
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

	table := report.Table{{"commands in a call", "codec"}}
	for i, p := range programs {
		table[0] = append(table[0], p+" entries/s", "allocs", "bytes")
		if i > 0 {
			table[0] = append(table[0], "seaworthy ÷ "+p)
		}
	}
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
		table.Add(row(load, costs)...)
	}
	fmt.Print(table.Text())
	return nil
}

// row formats the costs of a load, which are indexed by program and round.
func row(load measure.Load, costs [][]measure.Cost) []string {
	rate := func(c measure.Cost) float64 { return c.EntriesPerSecond }
	cells := []string{strconv.Itoa(load.Batch), strconv.FormatBool(load.Codec)}
	for i, rounds := range costs {
		rates := report.Each(rounds, rate)
		allocations := report.Each(rounds, func(c measure.Cost) float64 { return c.Allocations })
		bytes := report.Each(rounds, func(c measure.Cost) float64 { return c.Bytes })
		cells = append(cells, report.Thousands(report.Median(rates)), fmt.Sprintf("%.2f", report.Median(allocations)),
			report.Thousands(report.Median(bytes)))
		if i > 0 {
			cells = append(cells, report.Ratio(report.Each(costs[0], rate), rates))
		}
	}
	return cells
}

func once(program string, load measure.Load, length time.Duration) (c measure.Cost, err error) {
	out, err := exec.Command(program, "-batch", strconv.Itoa(load.Batch), "-codec="+strconv.FormatBool(load.Codec),
		"-for", length.String()).Output()
	if err == nil {
		err = json.Unmarshal(out, &c)
	}
	return c, err
}
