// Command clusters benchmarks three-replica clusters built on this repository's server and on other Raft libraries, one
// after another in a single run. First the replicas and their clients share this process; then each replica has its
// own. Replicas communicate over TCP on 127.0.0.1, and fsync whatever their libraries fsync.
//
//	cd bench/clusters && go run . [-clients 1,256,1024] [-processes 1,256] [-seconds 2] [-rounds 3] [-only seaworthy,hashicorp] [-procs 8]
//		[-out FILE]
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// contestant is a library in one configuration.
type contestant struct {
	name     string
	modules  []string // whose versions are reported
	settings string   // the settings that differ from the library's defaults
	// start starts one replica, and does not wait for the others.
	start func(place) (replica, error)
}

// contestants lists all contestants, this project's first.
var contestants = []contestant{seaworthy, dragonboatTan, dragonboatPebble, hashicorp}

func find(name string) (contestant, error) {
	i := slices.IndexFunc(contestants, func(c contestant) bool { return c.name == name })
	if i < 0 {
		return contestant{}, fmt.Errorf("there is no %q", name)
	}
	return contestants[i], nil
}

func main() {
	var err error
	if len(os.Args) > 1 && os.Args[1] == replicaWord {
		err = serve(os.Args[2:])
	} else {
		err = compare()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "clusters:", err)
		os.Exit(1)
	}
}

// compare runs the benchmarks that the flags select.
func compare() error {
	names := make([]string, len(contestants))
	for i, c := range contestants {
		names[i] = c.name
	}
	clients := flag.String("clients", "1,256,1024", "comma-separated numbers of concurrent clients, in the same process as the replicas")
	processes := flag.String("processes", "1,256", "comma-separated numbers of concurrent clients, with one process per replica")
	seconds := flag.Float64("seconds", 2, "length of each measurement in seconds")
	rounds := flag.Int("rounds", 3, "number of rounds, each with a new cluster; the median is reported")
	only := flag.String("only", strings.Join(names, ","), "which clusters")
	procs := flag.Int("procs", 8, "GOMAXPROCS, the same for all")
	out := flag.String("out", "", "also write a Markdown page to this file")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	r := run{procs: *procs, rounds: *rounds, length: time.Duration(*seconds * float64(time.Second))}
	if err := r.choose(*only, *clients, *processes); err != nil {
		return err
	}
	if err := r.all(ctx); err != nil {
		return err
	}
	fmt.Print(r.text())
	if *out == "" {
		return nil
	}
	return os.WriteFile(*out, []byte(r.page(time.Now())), 0o644)
}

// run holds the settings and the results of a benchmark run.
type run struct {
	procs       int
	rounds      int
	length      time.Duration
	contestants []contestant
	loads       []load
	results     []result
}

// load is a number of clients, and where the replicas run.
type load struct {
	clients int
	apart   bool // each replica has a process of its own
}

// result has the figures of one cluster. If err is set, there are none.
type result struct {
	load
	name          string
	writes, reads figures
	err           error
}

func (r *run) choose(names, clients, processes string) error {
	for name := range strings.SplitSeq(names, ",") {
		c, err := find(name)
		if err != nil {
			return fmt.Errorf("-only: %w", err)
		}
		r.contestants = append(r.contestants, c)
	}
	if err := r.add(clients, false); err != nil {
		return fmt.Errorf("-clients: %w", err)
	}
	if err := r.add(processes, true); err != nil {
		return fmt.Errorf("-processes: %w", err)
	}
	if r.procs < 1 || r.length <= 0 || r.rounds < 1 {
		return errors.New("-procs, -seconds and -rounds must be positive")
	}
	return nil
}

// add adds a load for each number in the list, which may be empty.
func (r *run) add(list string, apart bool) error {
	for n := range strings.FieldsFuncSeq(list, func(c rune) bool { return c == ',' }) {
		number, err := strconv.Atoi(n)
		if err != nil || number < 1 {
			return fmt.Errorf("%q is not a number of clients", n)
		}
		r.loads = append(r.loads, load{number, apart})
	}
	return nil
}

// all measures every contestant under one load before it moves to the next load, so that background activity on the
// machine affects them alike.
func (r *run) all(ctx context.Context) error {
	runtime.GOMAXPROCS(r.procs)
	dir, err := os.MkdirTemp("", "clusters")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, l := range r.loads {
		all := make([][]result, len(r.contestants))
		for range r.rounds {
			for i, c := range r.contestants {
				one := result{load: l, name: c.name}
				one.err = r.one(ctx, c, filepath.Join(dir, c.name), &one)
				if ctx.Err() != nil {
					return fmt.Errorf("interrupted")
				}
				all[i] = append(all[i], one)
				fmt.Fprintf(os.Stderr, "%s: %s writes/s, %s reads/s\n", one.title(),
					thousands(int(one.writes.perSecond)), thousands(int(one.reads.perSecond)))
			}
		}
		for _, each := range all {
			r.results = append(r.results, median(each))
		}
	}
	return nil
}

// median returns the write figures and the read figures of the median rounds, or the error if a round failed.
func median(rounds []result) result {
	m := rounds[0]
	for _, r := range rounds {
		if r.err != nil {
			return r
		}
	}
	slices.SortFunc(rounds, func(a, b result) int { return cmp.Compare(a.writes.perSecond, b.writes.perSecond) })
	m.writes = rounds[len(rounds)/2].writes
	slices.SortFunc(rounds, func(a, b result) int { return cmp.Compare(a.reads.perSecond, b.reads.perSecond) })
	m.reads = rounds[len(rounds)/2].reads
	return m
}

// one measures a new cluster and then removes it.
func (r *run) one(ctx context.Context, c contestant, dir string, to *result) (err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	defer func() {
		if e := os.RemoveAll(dir); err == nil {
			err = e
		}
		runtime.GC() // the next cluster does not pay for this one
	}()
	all, err := startCluster(ctx, dir, func(p place) (member, error) {
		if to.apart {
			return startProcess(c.name, r.procs, p)
		}
		one, err := c.start(p)
		return neighbour{one}, err
	})
	if err != nil {
		return err
	}
	to.writes = all.measure(ctx, to.clients, r.length, func(ctx context.Context, leader service, n uint64) error {
		return leader.write(ctx, command(n))
	})
	to.reads = all.measure(ctx, to.clients, r.length, func(ctx context.Context, leader service, n uint64) error {
		return leader.read(ctx, command(n)[:keyBytes])
	})
	return all.close()
}
