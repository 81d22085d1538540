package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"os"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/server"
)

func Example() {
	address, stop := startOneReplica() // In production, these are the client addresses of your kvd replicas.
	defer stop()
	c, err := client.New(client.Config{Addresses: []string{address}})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx := context.Background()

	version, err := c.Put(ctx, "ship", []byte("Fram"))
	if err != nil {
		panic(err)
	}
	// Of two writes that require the same version, only the first succeeds.
	for _, name := range []string{"Gjoa", "Maud"} {
		_, err := c.PutIf(ctx, "ship", []byte(name), version)
		if refused, ok := errors.AsType[*client.StatusError](err); ok {
			fmt.Printf("%s is refused: the key holds %s\n", name, refused.Value)
		} else if err != nil {
			panic(err)
		}
	}
	// Output: Maud is refused: the key holds Gjoa
}

func ExampleClient_Lock() {
	address, stop := startOneReplica()
	defer stop()
	c, err := client.New(client.Config{Addresses: []string{address}})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx := context.Background()

	lock, err := c.Lock(ctx, "helm", client.LockOptions{})
	if err != nil {
		panic(err)
	}
	// Work under lock.Context(), and pass lock.Token() to the resource that the lock protects.
	_, err = c.TryLock(ctx, "helm", client.LockOptions{})
	fmt.Println(errors.Is(err, client.ErrLocked))
	fmt.Println(lock.Unlock(ctx))
	// Output:
	// true
	// <nil>
}

// startOneReplica runs a store of one replica in this process, and returns its client address.
func startOneReplica() (address string, stop func()) {
	dir, err := os.MkdirTemp("", "store")
	if err != nil {
		panic(err)
	}
	peers, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	machine := kv.New(kv.DefaultLimits())
	changes := kvserver.NewChanges(machine)
	s, err := server.Start(server.Config{ID: 1, Cluster: 0x5ea, Dir: dir, Machine: machine, Listener: peers,
		Founding: []core.Member{{ID: 1, Address: peers.Addr().String()}}})
	if err != nil {
		panic(err)
	}
	web := httptest.NewServer(kvserver.New(s, kvserver.Options{Changes: changes}))
	return web.Listener.Addr().String(), func() {
		changes.Close()
		web.Close()
		if err := errors.Join(s.Close(), os.RemoveAll(dir)); err != nil {
			panic(err)
		}
	}
}
