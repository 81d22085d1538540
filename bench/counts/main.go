// Command counts prints the work that one write causes on three replicas, for a lone writer and for 256 clients. Counts vary
// far less between runs than times do.
//
//	cd bench && go run ./counts
//
// The replicas run in a worker process, on loopback TCP with fsync. The worker is built with Go's coverage counters, which
// give the number of calls of any function, so the product needs no counters of its own.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

const serverPackage = "github.com/seaworthy-raft/seaworthy/server"

// column is the sum of the calls of some functions.
type column struct {
	title     string
	functions []string
}

// System calls and clock readings leave out those of the Go runtime itself, such as futex and epoll_wait. Only on Linux do
// all system calls pass through one function.
var columns = []column{
	{"iterations", []string{"server.*loop.iterate"}},
	{"with periodic work", []string{"server.*loop.maintain"}},
	{"messages", []string{"server.*loop.receive"}},
	{"clock readings", []string{"time.Now", "time.Since", "time.Until"}},
	{"system calls", []string{"syscall.RawSyscall6"}},
}

// load is the clients of one row, and how many writes each of them makes.
type load struct{ clients, writes int }

var loads = []load{{1, 4000}, {256, 800}}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "counts:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "counts")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	worker := filepath.Join(dir, "worker.exe")
	_, err = gocmd.Run(ctx, ".", nil, "build", "-o", worker, "-covermode=atomic",
		"-coverpkg=./counts/worker,time,syscall,"+serverPackage, "./counts/worker")
	if err != nil {
		return err
	}

	header := []string{"clients"}
	for _, c := range columns {
		header = append(header, c.title)
	}
	table := report.Table{append(header, "allocations")}
	for _, l := range loads {
		row, err := l.measure(ctx, worker, filepath.Join(dir, strconv.Itoa(l.clients)))
		if err != nil {
			return err
		}
		table.Add(row...)
	}
	fmt.Print(table.Text())
	return nil
}

// measure runs the worker in a new directory, and returns a row of the table.
func (l load) measure(ctx context.Context, worker, dir string) ([]string, error) {
	counters := filepath.Join(dir, "counters")
	if err := os.MkdirAll(counters, 0o755); err != nil {
		return nil, err
	}
	command := exec.CommandContext(ctx, worker, "-dir", dir, "-counters", counters,
		"-clients", strconv.Itoa(l.clients), "-writes", strconv.Itoa(l.writes))
	command.Env = append(os.Environ(), "GOCOVERDIR="+dir) // for the counters at its exit, which are not used
	command.Stderr = os.Stderr
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("the worker has failed: %w", err)
	}
	var allocations uint64
	if err := json.Unmarshal(output, &allocations); err != nil {
		return nil, err
	}
	dump, err := gocmd.Run(ctx, ".", nil, "tool", "covdata", "debugdump", "-i", counters)
	if err != nil {
		return nil, err
	}

	calls := parseCalls(string(dump))
	perWrite := func(n uint64) string { return fmt.Sprintf("%.3g", float64(n)/float64(l.clients*l.writes)) }
	row := []string{strconv.Itoa(l.clients)}
	for _, c := range columns {
		sum := uint64(0)
		for _, name := range c.functions {
			n, ok := calls[name]
			if !ok {
				return nil, fmt.Errorf("the worker has no counter for %s", name)
			}
			sum += n
		}
		row = append(row, perWrite(sum))
	}
	return append(row, perWrite(allocations)), nil
}

// parseCalls returns the count of each function's first block, by "package.function".
func parseCalls(dump string) map[string]uint64 {
	calls := map[string]uint64{}
	var pkg, function string
	for line := range strings.Lines(dump) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch key {
		case "Package path":
			pkg = path.Base(value)
		case "Func":
			function = value
		case "0":
			_, count, _ := strings.Cut(value, " = ")
			if n, err := strconv.ParseUint(count, 10, 64); err == nil {
				calls[pkg+"."+function] = n
			}
		}
	}
	return calls
}
