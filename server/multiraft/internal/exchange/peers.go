package exchange

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/tasks"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trunk"
)

// Config connects Peers to its host.
type Config struct {
	// Address is the host's peer address. DialsTCP is set if other addresses must be HOST:PORT.
	Address  string
	DialsTCP bool
	// ServingMax is the number of other hosts' requests that are executed at once.
	ServingMax int
	Mux        *trunk.Mux
	Catalog    *Catalog
	Tasks      *tasks.Runner
	// Execute executes a request at this host. An answer can accompany an error.
	Execute func(context.Context, *Request) (Answer, error)
	// Answered receives each answer in an exchange of catalogs. It must not block.
	Answered func(*Answer)
}

// Peers is a host's side of its conversations with all others. Its methods are safe for concurrent use.
type Peers struct {
	Config
	serving chan struct{} // a slot for each request of another host

	mu     sync.RWMutex
	others map[string]*peer // by peer address
}

// NewPeers returns Peers that have not contacted any host yet.
func NewPeers(c Config) *Peers {
	return &Peers{Config: c, serving: make(chan struct{}, c.ServingMax), others: map[string]*peer{}}
}

// Call executes a request at a host, which may be this one, and adds what the answer shows to the catalog. An answer
// can accompany an error.
func (ps *Peers) Call(ctx context.Context, host string, r *Request) (a Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	if addrs.Peer(host) == ps.Address {
		a, err = ps.Execute(ctx, r)
	} else {
		a, err = ps.send(ctx, addrs.Peer(host), r)
	}

	ps.Catalog.Learn(a.Facts)
	if known := ps.Catalog.Directory(a.Directory); known.ID == 0 || a.Moved > known.Version {
		// An answer shows the host's address before the next exchange of catalogs does.
		announced := catalog.Directory{ID: a.Directory, Address: addrs.Peer(a.Address), Version: a.Moved}
		ps.Catalog.Learn(catalog.Facts{Directories: []catalog.Directory{announced}})
	}
	for _, d := range a.Groups {
		ps.Catalog.Observe(d, a.Directory)
	}
	return a, err
}

func (ps *Peers) send(ctx context.Context, host string, r *Request) (a Answer, err error) {
	s, err := ps.Mux.Open(ctx, host, ControlStream, requestPatience)
	for errors.Is(err, trunk.RefusedBusy) && ctxtime.Sleep(ctx, tasks.RetryInterval) {
		// A busy host must not pass for a dead one.
		s, err = ps.Mux.Open(ctx, host, ControlStream, requestPatience)
	}
	if err == nil {
		a, err = roundTrip(ctx, s, r)
	}

	if err != nil {
		return Answer{}, fmt.Errorf("no answer from host %s: %w", host, err)
	}
	if a.Error != "" {
		return a, &remoteError{a.Error, a.Code}
	}
	return a, nil
}

// roundTrip sends a request on a stream, reads the answer, and closes the stream.
func roundTrip(ctx context.Context, s *trunk.Stream, r *Request) (a Answer, err error) {
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := json.NewEncoder(s).Encode(r); err != nil {
		return Answer{}, err
	}
	err = json.NewDecoder(io.LimitReader(s, answerBytesMax)).Decode(&a)
	return a, err
}

// Identify asks the process at an address who it is, even if that is this host's own address. It dials anew, because an
// earlier attempt may be stuck in a partition that has since healed.
func (ps *Peers) Identify(ctx context.Context, address string) (Answer, error) {
	s, hangUp, err := ps.Mux.OpenOnce(ctx, address, ControlStream)
	if err != nil {
		return Answer{}, err
	}
	defer hangUp()
	return roundTrip(ctx, s, &Request{Kind: List, Groups: []string{ControlStream}})
}

// Accept executes the request on a stream that another host has opened. It does not block.
func (ps *Peers) Accept(s *trunk.Stream) trunk.Refusal {
	select {
	case ps.serving <- struct{}{}:
	default:
		return trunk.RefusedBusy
	}

	started := ps.Tasks.Spawn(func() {
		defer func() { <-ps.serving }()
		defer s.Close()
		ctx, cancel := context.WithTimeout(ps.Tasks.Context, RequestTimeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { _ = s.Close() })()

		var r Request
		if json.NewDecoder(io.LimitReader(s, requestBytesMax)).Decode(&r) != nil {
			return
		}
		ps.Tasks.Spawn(func() { // the request ends when its caller gives up
			_, _ = io.Copy(io.Discard, s)
			cancel()
		})

		a, err := ps.Execute(ctx, &r)
		if err != nil {
			a.Error = err.Error()
			a.Code = codeOf(err)
		}
		_ = json.NewEncoder(s).Encode(&a) // the other host asks again
	})
	if !started { // the host is closed, and so is the stream
		<-ps.serving
	}
	return 0
}

// IsServing reports whether a request of another host is being executed.
func (ps *Peers) IsServing() bool { return len(ps.serving) > 0 }
