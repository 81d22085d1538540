// Command savehosts writes the directories of three hosts of package multiraft, and exits without closing them, so that
// their last writes are only in the journals. record.sh runs it.
//
//	savehosts DIR FIRST_PORT
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func start(dir, address string) *multiraft.Host {
	listener, err := net.Listen("tcp", address)
	check(err)
	host, err := multiraft.Start(multiraft.Config{Cluster: 0x5ea, Dir: dir, Address: address, Listener: listener,
		Configure: func(_ string, c *server.Config) error {
			c.Machine = kv.New(kv.DefaultLimits())
			return nil
		}})
	check(err)
	return host
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	port, err := strconv.Atoi(os.Args[2])
	check(err)

	var addresses []string
	var hosts []*multiraft.Host
	for i := range 3 {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port+i))
		hosts = append(hosts, start(filepath.Join(os.Args[1], fmt.Sprint("host-", i)), addresses[i]))
	}
	first := hosts[0]
	group := func(name string) *server.Server {
		s, err := first.Group(name)
		check(err)
		return s
	}
	// The groups write concurrently, because a log that syncs alone bypasses the journal.
	sums := map[string]int{}
	increment := kv.AppendCommand(nil, &kv.Command{Op: kv.OpIncrement, Key: []byte("sum"), Delta: 1})
	write := func() {
		for range 20 {
			var writers sync.WaitGroup
			for _, name := range []string{"logged", "snapshotted", "moved"} {
				sums[name]++
				writers.Go(func() {
					_, err := group(name).Submit(ctx, increment)
					check(err)
				})
			}
			writers.Wait()
		}
	}

	for _, name := range []string{"logged", "snapshotted", "removed"} {
		check(first.Create(ctx, name, addresses...))
	}
	check(first.Create(ctx, "moved", addresses[:2]...))
	write()
	_, err = group("snapshotted").Snapshot(ctx)
	check(err)
	check(first.Move(ctx, "moved", addresses[1], addresses[2]))
	check(first.Remove(ctx, "removed"))
	time.Sleep(5 * time.Second) // every host learns of both
	write()

	text, err := json.Marshal(struct {
		Addresses []string
		Sums      map[string]int
	}{addresses, sums})
	check(err)
	check(os.WriteFile(filepath.Join(os.Args[1], "hosts.json"), text, 0o644))
}
