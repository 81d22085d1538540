// Command stores compares three kvd processes on bbolt with three etcd processes, each through its own Go client. It
// prints a Markdown table, and takes about two minutes on two cores.
//
//	cd bench/stores && go run . [-rounds 3] [-time 3s] [-out FILE]
//
// It needs Linux. etcd is linked into this program, so nothing must be installed. All servers listen on the loopback
// interface, and sync every write.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
)

// lab holds the settings of a run.
type lab struct {
	kvd      string // the program
	dir      string
	port     int // the next one to try
	keys     int
	rounds   int
	duration time.Duration // of one measurement
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == etcdCommand {
		exit(serveEtcd(os.Args[2:]))
	}

	var l lab
	flag.StringVar(&l.kvd, "kvd", "", "kvd `program` (default: built from this checkout)")
	flag.StringVar(&l.dir, "dir", "", "`directory` for the servers' data, on the disk to measure (default: the temporary one)")
	flag.IntVar(&l.port, "port", 23300, "first `port` for the servers, below those that the system gives to clients")
	flag.IntVar(&l.keys, "keys", 100_000, "`number` of keys")
	flag.IntVar(&l.rounds, "rounds", 3, "`number` of measurements of each load")
	flag.DurationVar(&l.duration, "time", 3*time.Second, "length of one measurement")
	out := flag.String("out", "", "also replace the table with the same first heading in this Markdown `file`")
	flag.Parse()
	if flag.NArg() > 0 || l.keys < 1 || l.rounds < 1 || l.duration < time.Second/10 {
		fmt.Fprintln(os.Stderr, "stores: want no arguments, positive -keys and -rounds, and a -time of at least 100ms")
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := l.run(ctx, *out)
	stop()
	exit(err)
}

func exit(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "stores:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func (l *lab) run(ctx context.Context, out string) (err error) {
	l.dir, err = os.MkdirTemp(l.dir, "stores-benchmark")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(l.dir)) }()

	if l.kvd == "" {
		l.kvd = filepath.Join(l.dir, "kvd")
		if err := procs.Run(exec.CommandContext(ctx, "go", "build", "-C", "../..", "-o", l.kvd, "./cmd/kvd")); err != nil {
			return fmt.Errorf("cannot build kvd; run this command in the directory bench/stores, or set -kvd: %w", err)
		}
	}
	etcd, err := l.startEtcd(ctx)
	if err != nil {
		return err
	}
	defer etcd.stop()
	kvd, err := l.startKvd(ctx)
	if err != nil {
		return err
	}
	defer kvd.stop()

	table, err := l.compare(ctx, etcd, kvd)
	if err != nil {
		return err
	}
	fmt.Printf("%d rounds of %v over %d keys. All servers and clients share %d cores and one disk.\n\n%s",
		l.rounds, l.duration, l.keys, runtime.NumCPU(), table)
	if out == "" {
		return nil
	}
	return replaceTable(out, table)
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
