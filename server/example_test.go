package server_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// counter is a state machine. Each command adds one, and a query returns the sum.
type counter struct{ sum uint64 }

func (c *counter) number(reply []byte) []byte { return binary.LittleEndian.AppendUint64(reply, c.sum) }

func (c *counter) Apply(_, _ uint64, _, reply []byte) []byte {
	c.sum++
	return c.number(reply)
}

func (c *counter) Query(_, reply []byte) []byte { return c.number(reply) }
func (c *counter) Digest() uint64               { return c.sum }

// Snapshot returns a copy, which is written out while the counter keeps applying commands.
func (c *counter) Snapshot() io.WriterTo { return &counter{c.sum} }

func (c *counter) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(c.number(nil))
	return int64(n), err
}

func (c *counter) Restore(r io.Reader) error { return binary.Read(r, binary.LittleEndian, &c.sum) }

// This example runs three replicas in one process, each with its own listener and data directory. In production, each
// machine would start one of them.
func Example() {
	dir, err := os.MkdirTemp("", "counter")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	var members []core.Member
	var listeners []net.Listener
	for id := core.ReplicaID(1); id <= 3; id++ {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			panic(err)
		}
		listeners = append(listeners, l)
		members = append(members, core.Member{ID: id, Address: l.Addr().String()})
	}
	var replicas []*server.Server
	for i, l := range listeners {
		s, err := server.Start(server.Config{
			ID: members[i].ID, Cluster: 0x5ea, Dir: filepath.Join(dir, fmt.Sprint(i)), Founding: members, Machine: &counter{}, Listener: l,
		})
		if err != nil {
			panic(err)
		}
		defer s.Close()
		replicas = append(replicas, s)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// Only the leader accepts proposals. The others return ErrNotLeader, and the proposal has no effect.
	for done := 0; done < 3 && ctx.Err() == nil; {
		for _, s := range replicas {
			if _, err := s.Propose(ctx, []byte("add")); err == nil {
				done++
				break
			} else if !errors.Is(err, server.ErrNotLeader) {
				panic(err)
			}
		}
	}
	// Every replica serves linearizable reads.
	for _, s := range replicas {
		r, err := s.Read(ctx, nil, server.Linearizable)
		for errors.Is(err, server.ErrNotLeader) { // this replica does not know the leader yet
			time.Sleep(time.Millisecond)
			r, err = s.Read(ctx, nil, server.Linearizable)
		}
		if err != nil {
			panic(err)
		}
		fmt.Println(binary.LittleEndian.Uint64(r.Reply))
	}
	// Output:
	// 3
	// 3
	// 3
}
