package server_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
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

// run is the whole program of one process: it starts a replica, writes and reads, and serves its peers until ctx is done.
// All processes have the same members. Each has its own id and directory, and listens on its address in members.
func run(ctx context.Context, id core.ReplicaID, members []core.Member, dir string, listener net.Listener, report func(string)) error {
	s, err := server.Start(server.Config{
		ID: id, Cluster: 0x5ea, Dir: dir, Founding: members, Machine: &counter{}, Listener: listener,
	})
	if err != nil {
		return err
	}
	defer s.Close()

	// Both calls work at any replica, and wait until the cluster has a leader.
	call, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	written, err := s.Submit(call, []byte("add"))
	if err != nil {
		return err // after server.ErrUnknown, the command may still be applied
	}
	read, err := s.SubmitRead(call, []byte("get"), server.Linearizable)
	if err != nil {
		return err
	}
	seen := binary.LittleEndian.Uint64(read.Reply) >= binary.LittleEndian.Uint64(written.Reply)
	report(fmt.Sprintf("replica %d sees its write: %t", id, seen))

	select {
	case <-ctx.Done():
		return nil
	case <-s.Done():
		return s.Err()
	}
}

// This example has three goroutines in place of three processes. In your program, main calls run once, with arguments
// from its flags.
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

	var processes sync.WaitGroup
	defer processes.Wait()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	lines := make(chan string)
	for i, m := range members {
		processes.Go(func() {
			err := run(ctx, m.ID, members, filepath.Join(dir, fmt.Sprint(m.ID)), listeners[i], func(line string) { lines <- line })
			if err != nil {
				panic(err)
			}
		})
	}
	for range members {
		fmt.Println(<-lines)
	}
	// Unordered output:
	// replica 1 sees its write: true
	// replica 2 sees its write: true
	// replica 3 sees its write: true
}
