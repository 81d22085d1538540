// Command worker writes to three replicas for the command counts. It saves the coverage counters of those writes, and prints
// the number of their allocations.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/coverage"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}

func run() error {
	dir := flag.String("dir", "", "the directory for the replicas")
	counters := flag.String("counters", "", "the directory for the counters")
	clients := flag.Int("clients", 1, "the number of concurrent clients")
	writes := flag.Int("writes", 1000, "the number of writes of each client")
	flag.Parse()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()

	leader, err := startCluster(ctx, *dir)
	if err != nil {
		return err
	}
	warmUp := *writes / 4
	if err := write(ctx, leader, *clients, warmUp); err != nil {
		return err
	}

	if err := coverage.ClearCounters(); err != nil {
		return err
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err = write(ctx, leader, *clients, *writes)
	runtime.ReadMemStats(&after)
	fmt.Println(after.Mallocs - before.Mallocs)
	return errors.Join(err, coverage.WriteCountersDir(*counters), coverage.WriteMetaDir(*counters))
}

// startCluster starts three replicas, which run until the process exits, and returns their leader.
func startCluster(ctx context.Context, dir string) (*server.Server, error) {
	var listeners []net.Listener
	var members []core.Member
	for id := range core.ReplicaID(3) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		listeners = append(listeners, l)
		members = append(members, core.Member{ID: id + 1, Address: l.Addr().String()})
	}

	servers := map[core.ReplicaID]*server.Server{}
	for i, m := range members {
		s, err := server.Start(server.Config{ID: m.ID, Cluster: 0x5ea, Dir: filepath.Join(dir, strconv.Itoa(i)),
			Founding: members, Machine: machine{}, Listener: listeners[i], ElectionTicks: 100})
		if err != nil {
			return nil, err
		}
		servers[m.ID] = s
	}

	if _, err := servers[1].Submit(ctx, nil); err != nil {
		return nil, err
	}
	status, err := servers[1].Status(ctx)
	if err != nil || status.Leader == 0 {
		return nil, errors.Join(errors.New("the cluster has lost its leader"), err)
	}
	return servers[status.Leader], nil
}

// write has each client propose commands of 16 bytes, one after another.
func write(ctx context.Context, leader *server.Server, clients, writes int) error {
	errs := make([]error, clients)
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			command := make([]byte, 16)
			for n := 0; n < writes && errs[i] == nil; n++ {
				_, errs[i] = leader.Propose(ctx, command)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// machine is a state machine without a state.
type machine struct{}

func (machine) Apply(_, _ uint64, _, reply []byte) []byte { return reply }
func (machine) Query(_, reply []byte) []byte              { return reply }
func (machine) Snapshot() io.WriterTo                     { return strings.NewReader("") }
func (machine) Restore(io.Reader) error                   { return nil }
func (machine) Digest() uint64                            { return 0 }
