package hashicorp_test

import (
	"context"
	"fmt"
	"net"
	"os"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// This example runs an unchanged raft.FSM as a cluster of one replica.
func Example() {
	dir, err := os.MkdirTemp("", "fsm")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s, err := server.Start(server.Config{ID: 1, Cluster: 0x5ea, Dir: dir, Listener: listener,
		Founding: []core.Member{{ID: 1, Address: listener.Addr().String()}},
		Machine:  &hashicorp.Machine{FSM: &journal{}}, // Its Apply returns a struct, which becomes JSON.
	})
	if err != nil {
		panic(err)
	}
	defer s.Close()
	result, err := s.Submit(context.Background(), []byte("first"))
	fmt.Println(string(result.Reply), err)
	// Output: {"Position":1} <nil>
}
