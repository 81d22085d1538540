package server_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

func ExampleServer_SubmitOnce() {
	dir, err := os.MkdirTemp("", "counter")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	s, err := server.Start(server.Config{ID: 1, Cluster: 0x5ea, Dir: dir, Machine: &counter{}, Listener: listener,
		Founding: []core.Member{{ID: 1, Address: listener.Addr().String()}}, Sessions: true})
	if err != nil {
		panic(err)
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	session, err := s.OpenSession(ctx)
	if err != nil {
		panic(err)
	}

	// The second call repeats the first, as a client does that has not received the reply.
	for _, serial := range []uint64{1, 1, 2} {
		result, err := s.SubmitOnce(ctx, session, serial, []byte("add"))
		switch {
		case errors.Is(err, server.ErrSessionEnded):
			fmt.Println("open a new session, and read the state to learn the outcome")
		case err != nil:
			fmt.Println("repeat the call, at any replica")
		default:
			fmt.Println("serial", serial, "has the reply", binary.LittleEndian.Uint64(result.Reply))
		}
	}
	// Output:
	// serial 1 has the reply 1
	// serial 1 has the reply 1
	// serial 2 has the reply 2
}
