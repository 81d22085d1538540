// Command clients tests third-party Redis clients, and curl, during failover. Each client increments a counter while
// replicas are killed, and the command compares what the client reported with the increments that took effect. It then
// runs redis-benchmark and kills the leader in the middle of each test. The three replicas are separate processes, and
// the clients use their default settings.
//
//	cd bench/clients && go run . [-kills 5] [-only redigo,ioredis] [-out FILE]
//	cd bench/clients && go run . -libraries [-only redlock] [-out FILE]
//	cd bench/clients && go run . -hot-key [-out FILE]
//	cd bench/clients && go run . -pipelines [-faults 50] [-kvd PROGRAM] [-out FILE]
//	cd bench/clients && go run . -restarts 20 [-kvd PROGRAM] [-out FILE]
//	cd bench/clients && go run . -counters [-out FILE]
//
// With -out, the table replaces the one between the markers in that page. Clients that cannot be installed are skipped,
// and the table lists them. With -libraries, no replica is killed: the command checks libraries for locks, rate limits
// and caches against the cluster and against redis-server. With -hot-key, it compares a script on one key with INCR. With
// -pipelines, clients send pipelines through losses of quorum and graceful stops, and a wrong counter is an error. With
// -restarts, they send single commands through graceful restarts. With -counters, it times pipelines of INCR and EXPIRE.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

func main() {
	kills := flag.Int("kills", 5, "number of kills for each row of the table")
	only := flag.String("only", "", "comma-separated clients to test (default: all)")
	libraries := flag.Bool("libraries", false, "check libraries for locks, rate limits and caches instead")
	hotKey := flag.Bool("hot-key", false, "compare the throughput of a script on one key with that of INCR instead")
	pipelines := flag.Bool("pipelines", false, "check pipelines during losses of quorum and graceful stops instead")
	faults := flag.Int("faults", 50, "number of faults of each kind, with -pipelines")
	restarts := flag.Int("restarts", 0, "check single commands during this many graceful restarts instead")
	counters := flag.Bool("counters", false, "compare a pipeline of INCR and EXPIRE with one of INCR instead")
	kvd := flag.String("kvd", "", "the kvd program to test (default: build it)")
	out := flag.String("out", "", "Markdown page in which to replace the table between the markers")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	what, measure := "clients", func(c *cluster) (string, error) { return compare(ctx, c, *kills, *only) }
	switch {
	case *libraries:
		what, measure = "clients-libraries", func(c *cluster) (string, error) { return compareLibraries(ctx, c, *only) }
	case *hotKey:
		what, measure = "clients-hot-key", func(c *cluster) (string, error) { return compareHotKey(ctx, c) }
	case *restarts > 0:
		what, measure = "clients-restarts", func(c *cluster) (string, error) { return compareRestarts(ctx, c, *restarts) }
	case *counters:
		what, measure = "clients-counters", func(c *cluster) (string, error) { return compareCounters(ctx, c) }
	case *pipelines:
		what, measure = "clients-pipelines", func(c *cluster) (string, error) { return comparePipelines(ctx, c, *faults) }
	}
	if err := run(ctx, *kvd, measure, what, *out); err != nil {
		fmt.Fprintln(os.Stderr, "clients:", err)
		os.Exit(1)
	}
}

// client is a library or a program. count increments a key sequentially until stop is closed, and reports each outcome.
type client struct {
	name    string
	version func() string
	count   func(ctx context.Context, at *procs.Replica, key string, stop <-chan struct{}, tell func(outcome)) error
}

// outcome is what the caller received for one increment: the new value or an error.
type outcome struct {
	number int64
	err    string
	took   time.Duration
}

// victims lists the replica to kill, for each of a client's two rows.
var victims = []struct {
	name  string
	leads int // the replica that leads, and is killed. Clients talk to replica 1
}{
	{"the leader, which is not the client's replica", 2},
	{"the client's replica, which is the leader", 1},
}

// run starts a cluster, measures it, and writes the table into page unless that is "".
func run(ctx context.Context, kvd string, measure func(*cluster) (string, error), what, page string) (err error) {
	dir, err := os.MkdirTemp("", "clients")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	c, err := newCluster(ctx, dir, kvd)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.replicas.Kill()) }()
	table, err := measure(c)
	if err != nil || page == "" {
		return err
	}
	return report.ReplaceTable(page, "make -C bench "+what, table)
}

// compare returns the tables for the clients' increments and for redis-benchmark.
func compare(ctx context.Context, c *cluster, kills int, only string) (string, error) {
	others, missing := installOthers(ctx)
	defer others.remove()
	tools, missingTools := toolClients()
	missing = errors.Join(missing, missingTools)
	all := slices.Concat(goClients(), others.clients(), tools)
	wanted := func(name string) bool { return only == "" || slices.Contains(strings.Split(only, ","), name) }
	all = slices.DeleteFunc(all, func(c client) bool { return !wanted(c.name) })
	var table strings.Builder
	fmt.Fprintln(&table, "| client | killed | increments | errors | applied despite an error | applied twice, without an error | longest wait |")
	fmt.Fprintln(&table, "|---|---|---|---|---|---|---|")
	for _, one := range all {
		for _, v := range victims {
			t, err := trial(ctx, c, one, v.leads, kills)
			if err != nil {
				return "", fmt.Errorf("%s, %s: %w", one.name, v.name, err)
			}
			line := fmt.Sprintf("| %s %s | %s | %d | %s | %d | %s | %.1f s |", one.name, one.version(), v.name, t.increments, t.errorsText(), t.counted, bold(t.twice), t.longest.Seconds())
			fmt.Println(line)
			fmt.Fprintln(&table, line)
		}
	}
	if _, err := exec.LookPath("redis-benchmark"); err != nil {
		missing = errors.Join(missing, err)
	} else if wanted("redis-benchmark") {
		tests, err := benchmarks(ctx, c)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&table, "\n%s", tests)
	}
	if missing != nil {
		text := strings.ReplaceAll(missing.Error(), "\n", "; ")
		fmt.Println("left out:", text)
		fmt.Fprintf(&table, "\nLeft out: %s.\n", text)
	}
	return table.String(), nil
}

func bold(n int64) string {
	if n == 0 {
		return "0"
	}
	return fmt.Sprintf("**%d**", n)
}
