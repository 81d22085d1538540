// Command bank is the finished program of docs/tutorial.md: one replica of a small state machine on package server, with
// an HTTP interface. It listens only on loopback, and keeps its data in the directory bank-data.
//
//	go build ./examples/bank
//	./bank -id 1 & ./bank -id 2 & ./bank -id 3 &
//	curl -d 'ada pays bob 3' http://127.0.0.1:8001/pay
//	curl http://127.0.0.1:8002/balance/bob
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server"
)

func peerAddress(id core.ReplicaID) string { return fmt.Sprintf("127.0.0.1:%d", 7000+id) }

func main() {
	number := flag.Uint64("id", 1, "this replica's ID: 1 to 3 found the cluster, and others join it")
	flag.Parse()
	id := core.ReplicaID(*number)

	var founders []core.Member
	if id <= 3 {
		founders = []core.Member{
			{ID: 1, Address: peerAddress(1)},
			{ID: 2, Address: peerAddress(2)},
			{ID: 3, Address: peerAddress(3)},
		}
	}
	s, err := server.Start(server.Config{
		ID:       id,
		Cluster:  0x5ea, // one random number, which all replicas share
		Dir:      fmt.Sprintf("bank-data/%d", id),
		Founding: founders,
		Machine:  newBank(),
		Listener: listen(peerAddress(id)),
	})
	if err != nil {
		log.Fatal(err)
	}

	clients := listen(fmt.Sprintf("127.0.0.1:%d", 8000+id))
	addRoutes(s)
	go func() { log.Fatal(http.Serve(clients, nil)) }()
	fmt.Printf("replica %d serves http://%s\n", id, clients.Addr())

	<-s.Done() // the replica has failed, for example on a disk error
	log.Fatal(s.Err())
}

func addRoutes(s *server.Server) {
	handle("POST /pay", func(ctx context.Context, r *http.Request) (string, error) {
		command, err := io.ReadAll(r.Body)
		if err != nil {
			return "", err
		}
		result, err := s.Submit(ctx, command)
		return string(result.Reply), err
	})
	handle("GET /balance/{name}", func(ctx context.Context, r *http.Request) (string, error) {
		result, err := s.SubmitRead(ctx, []byte(r.PathValue("name")), server.Linearizable)
		return string(result.Reply), err
	})
	handle("GET /status", func(ctx context.Context, _ *http.Request) (string, error) {
		status, err := s.Status(ctx)
		return fmt.Sprintf("leader %d, voters %d", status.Leader, status.Configuration.Voters), err
	})
	handle("POST /members/{id}", func(ctx context.Context, r *http.Request) (string, error) {
		number, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
		if err != nil {
			return "", err
		}
		id := core.ReplicaID(number)
		add := core.Operation{Kind: confchange.AddVoter, ID: id, Address: peerAddress(id)}
		_, err = s.SubmitChange(ctx, core.Change{Operations: []core.Operation{add}})
		return "added", err
	})
}

// handle answers a route with the result of f, and limits the request's time and size.
func handle(route string, f func(context.Context, *http.Request) (string, error)) {
	http.HandleFunc(route, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		r.Body = http.MaxBytesReader(w, r.Body, 1024)

		text, err := f(ctx, r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, text)
	})
}

func listen(address string) net.Listener {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		log.Fatal(err)
	}
	return listener
}
