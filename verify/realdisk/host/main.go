// Command host is a multiraft host with a few key-value groups, of which it is the only voter. It serves those routes of
// kvd that the tests of package realdisk use, and exits with the cause if a group fails. It must compile with earlier
// releases too.
//
//	host DIR PEER_ADDRESS CLIENT_ADDRESS
package main

import (
	"context"
	"hash/crc32"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

var groups = []string{"north", "east", "south", "west"}

// requestTimeout ends a request to a group that waits for disk space.
const requestTimeout = 3 * time.Second

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	dir, peerAddress, clientAddress := os.Args[1], os.Args[2], os.Args[3]

	listener, err := net.Listen("tcp", peerAddress)
	check(err)
	host, err := multiraft.Start(multiraft.Config{Cluster: 1, Dir: dir, Address: peerAddress, Listener: listener,
		Configure: func(_ string, c *server.Config) error {
			c.Machine = kv.New(kv.DefaultLimits())
			c.SnapshotBytes = 1 << 20
			return nil
		}})
	check(err)
	go exitAtFailure(ctx, host)
	for _, name := range groups {
		check(host.Create(ctx, name, peerAddress))
	}

	http.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("/v1/kv/{key}", func(w http.ResponseWriter, r *http.Request) {
		reply, err := call(host, r)
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case reply.Status == kv.StatusNotFound:
			w.WriteHeader(http.StatusNotFound)
		case reply.Status != kv.StatusOK:
			http.Error(w, reply.Status.String(), http.StatusInternalServerError)
		default:
			_, _ = w.Write(reply.Value) // the client notices
		}
	})
	go func() { check(http.ListenAndServe(clientAddress, nil)) }()

	<-ctx.Done()
	check(host.Close())
}

func exitAtFailure(ctx context.Context, host *multiraft.Host) {
	for range time.Tick(20 * time.Millisecond) {
		for _, p := range host.Status(ctx).Attention {
			if slices.Contains([]string{"failed", "refused"}, p.Kind) {
				log.Fatalf("group %s: %s: %s", p.Group, p.Kind, p.Detail)
			}
		}
	}
}

// call carries out a GET or a PUT in the key's group.
func call(host *multiraft.Host, r *http.Request) (reply kv.Reply, err error) {
	key := []byte(r.PathValue("key"))
	group, err := host.Group(groups[crc32.ChecksumIEEE(key)%uint32(len(groups))])
	if err != nil {
		return reply, err
	}
	value, err := io.ReadAll(r.Body)
	if err != nil {
		return reply, err
	}

	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	var result server.Result
	if r.Method == http.MethodPut {
		result, err = group.Submit(ctx, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: key, Value: value}))
	} else {
		result, err = group.SubmitRead(ctx, kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: key}), server.Linearizable)
	}
	if err != nil {
		return reply, err
	}
	err = kv.DecodeReply(result.Reply, &reply)
	return reply, err
}
