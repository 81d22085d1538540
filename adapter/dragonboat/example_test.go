package dragonboat_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// This example runs an unchanged IStateMachine as a cluster of one replica.
func Example() {
	dir, err := os.MkdirTemp("", "sm")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	machine := &dragonboat.Machine{SM: &archive{dir: dir}} // Its Update returns the length of all commands so far.
	defer machine.Close()
	s, err := server.Start(server.Config{ID: 1, Cluster: 0x5ea, Dir: filepath.Join(dir, "raft"), Machine: machine,
		Listener: listener, Founding: []core.Member{{ID: 1, Address: listener.Addr().String()}}})
	if err != nil {
		panic(err)
	}
	defer s.Close()
	submitted, err := s.Submit(context.Background(), []byte("Fram"))
	if err != nil {
		panic(err)
	}
	result, err := dragonboat.ParseResult(submitted.Reply)
	fmt.Println(result.Value, err)
	// Output: 4 <nil>
}
