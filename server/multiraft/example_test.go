package multiraft_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// tally is a state machine that counts its commands.
type tally struct{ sum uint64 }

func (t *tally) Apply(_, _ uint64, _, reply []byte) []byte {
	t.sum++
	return t.Query(nil, reply)
}

func (t *tally) Query(_, reply []byte) []byte { return fmt.Append(reply, t.sum) }
func (t *tally) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(t.sum)) }
func (t *tally) Digest() uint64               { return t.sum }

func (t *tally) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &t.sum)
	return err
}

// This example runs two groups on one host. In production, each machine starts a host, and Create names three of them.
func Example() {
	dir, err := os.MkdirTemp("", "groups")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	address := listener.Addr().String()
	host, err := multiraft.Start(multiraft.Config{
		Cluster: 0x5ea, Dir: filepath.Join(dir, "host"), Address: address, Listener: listener,
		Configure: func(_ string, c *server.Config) error {
			c.Machine = &tally{}
			return nil
		},
	})
	if err != nil {
		panic(err)
	}
	defer host.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	for _, name := range []string{"north", "south"} {
		if err := host.Create(ctx, name, address); err != nil {
			panic(err)
		}
	}
	for _, name := range []string{"north", "south", "north"} {
		group, err := host.Group(name)
		if err != nil {
			panic(err)
		}
		result, err := group.Submit(ctx, []byte("add"))
		if err != nil {
			panic(err)
		}
		fmt.Printf("%s %s\n", name, result.Reply)
	}
	// Output:
	// north 1
	// south 1
	// north 2
}
