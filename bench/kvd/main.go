// Command kvd measures three kvd processes beside one redis-server, and how kvd's memory, CPU time and latency grow with
// the number of keys. It prints Markdown tables, and takes about six minutes on two cores.
//
//	cd bench && go run ./kvd [-only redis,scale] [-keys 10000000] [-out FILE]
//
// It needs Linux, redis-server and redis-benchmark, and for ten million keys about 8 GB of memory and 10 GB of disk. All
// servers listen on the loopback interface, and sync every write. bench/stores compares kvd with etcd.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

// lab holds the settings of a run.
type lab struct {
	kvd      string // the program
	dir      string
	port     int // the next one to try
	rounds   int
	duration time.Duration // of one measurement of throughput
	keys     int
}

type part struct {
	name    string
	measure func(*lab, context.Context) (table string, err error)
}

var parts = []part{{"redis", (*lab).compareRedis}, {"scale", (*lab).scale}}

func main() {
	var l lab
	flag.StringVar(&l.kvd, "kvd", "", "kvd `program` (default: built from this checkout)")
	flag.StringVar(&l.dir, "dir", "", "`directory` for the servers' data, on the disk to measure (default: the temporary one)")
	flag.IntVar(&l.port, "port", 23100, "first `port` for the servers, below those that the system gives to clients")
	flag.IntVar(&l.rounds, "rounds", 5, "`number` of measurements of which the median is reported")
	flag.DurationVar(&l.duration, "time", 1500*time.Millisecond, "length of one measurement of throughput")
	flag.IntVar(&l.keys, "keys", 10_000_000, "`number` of keys of the largest store")
	only := flag.String("only", "redis,scale", "comma-separated `parts` to run")
	out := flag.String("out", "", "also replace the tables with the same first heading in this Markdown `file`")
	flag.Parse()
	var chosen []part
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
		if i < 0 {
			usage(fmt.Sprintf("-only %s: want redis or scale", name))
		}
		chosen = append(chosen, parts[i])
	}
	if flag.NArg() > 0 || l.rounds < 1 || l.duration <= 0 || l.keys < keysFirst {
		usage(fmt.Sprintf("want no arguments, positive -rounds and -time, and -keys of at least %d", keysFirst))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := l.run(ctx, chosen, *out); err != nil {
		fmt.Fprintln(os.Stderr, "kvd benchmark:", err)
		os.Exit(1)
	}
}

func usage(problem string) {
	fmt.Fprintln(os.Stderr, "kvd benchmark:", problem)
	os.Exit(2)
}

// run measures each part, also if an earlier one has failed.
func (l *lab) run(ctx context.Context, chosen []part, out string) (err error) {
	l.dir, err = os.MkdirTemp(l.dir, "kvd-benchmark")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(l.dir)) }()
	if l.kvd == "" {
		l.kvd = filepath.Join(l.dir, "kvd")
		build := exec.CommandContext(ctx, "go", "build", "-C", "..", "-o", l.kvd, "./cmd/kvd")
		if err := procs.Run(build); err != nil {
			return fmt.Errorf("cannot build kvd; run this command in the directory bench, or set -kvd: %w", err)
		}
	}
	fmt.Printf("Medians of %d rounds. All servers and clients share %d cores and one disk.\n", l.rounds, runtime.NumCPU())
	for _, p := range chosen {
		table, failure := p.measure(l, ctx)
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", p.name, failure))
			continue
		}
		fmt.Print("\n", table)
		if out != "" {
			err = errors.Join(err, replaceTable(out, table))
		}
	}
	return err
}

// replaceTable replaces the table in a Markdown file whose first column has the same heading as that of table.
func replaceTable(path, table string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	heading, _, _ := strings.Cut(table, " |")
	before, rest, found := strings.Cut(string(page), "\n\n"+heading+" |")
	if !found {
		return fmt.Errorf("%s has no table that begins with %q", path, heading)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	return os.WriteFile(path, []byte(before+"\n\n"+table+"\n"+after), 0o644)
}

func progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }

func median(all []float64) float64 {
	sorted := slices.Sorted(slices.Values(all))
	return (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
}

// thousands formats a number with separators.
func thousands(n float64) string { return humanize.Comma(int64(math.Round(n))) }

// sleep waits for d, or until ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
