package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
)

// clientTimeout is how long a client may take to send its request, and how long it then waits for the outcome.
const clientTimeout = 3 * time.Second

// A request that does not succeed has one of two outcomes, and a client must be able to tell them apart.
const (
	statusRefused = http.StatusServiceUnavailable // it had no effect, and may be sent again, perhaps to another replica
	statusUnknown = http.StatusGatewayTimeout     // it may still take effect
)

// A request goes from an HTTP handler to the loop, which sends one response.
type request struct {
	input    core.Input // without its tag
	key      string     // of a read
	response chan response
}

type response struct {
	status int
	body   string
}

func (n *node) routes() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /keys/{key}", func(w http.ResponseWriter, r *http.Request) {
		n.serve(w, r, &request{input: core.Input{Kind: core.InputRead}, key: r.PathValue("key")})
	})
	mux.HandleFunc("PUT /keys/{key}", n.put)
	mux.HandleFunc("PUT /members/{id}", func(w http.ResponseWriter, r *http.Request) { n.change(w, r, confchange.AddVoter) })
	mux.HandleFunc("DELETE /members/{id}", func(w http.ResponseWriter, r *http.Request) { n.change(w, r, confchange.Remove) })
	return mux
}

func (n *node) put(w http.ResponseWriter, r *http.Request) {
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, int64(n.limits.EntryBytes)))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	command := appendCommand(nil, r.PathValue("key"), string(value))
	n.serve(w, r, &request{input: core.Input{Kind: core.InputPropose, Proposals: []core.Proposal{{Data: command}}}})
}

// change adds or removes a member. It succeeds once the change has begun: the core promotes a new replica to a voter
// when that has caught up.
func (n *node) change(w http.ResponseWriter, r *http.Request, kind confchange.OperationKind) {
	id, err := strconv.ParseUint(r.PathValue("id"), 10, 64)
	if err != nil {
		http.Error(w, "the ID must be a number", http.StatusBadRequest)
		return
	}
	address, err := io.ReadAll(http.MaxBytesReader(w, r.Body, confchange.AddressBytesMax))
	if err != nil || (kind == confchange.AddVoter && len(address) == 0) {
		http.Error(w, "the body must be the replica's peer address", http.StatusBadRequest)
		return
	}
	change := core.Change{Operations: []core.Operation{{Kind: kind, ID: core.ReplicaID(id), Address: string(address)}}}
	n.serve(w, r, &request{input: core.Input{Kind: core.InputChange, Change: change}})
}

// serve passes a request to the loop, and writes the response.
func (n *node) serve(w http.ResponseWriter, r *http.Request, q *request) {
	ctx, cancel := context.WithTimeout(r.Context(), clientTimeout)
	defer cancel()
	q.response = make(chan response, 1) // so that the loop never waits for a client

	var result response
	select {
	case <-ctx.Done():
		result = response{statusRefused, "the replica is busy or stopping\n"}
	case n.requests <- q:
		select {
		case <-ctx.Done():
			result = response{statusUnknown, "there is no outcome yet\n"}
		case result = <-q.response:
		}
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(result.status)
	_, _ = io.WriteString(w, result.body) // the client may have gone
}

// pending holds the requests that have no response yet. The rest of this file runs on the loop.
type pending struct {
	lastTag  uint64
	requests map[uint64]*request
	// An entry is identified by its index and its term, because another leader may put another entry at that index.
	entries map[core.EntryID]uint64
	reads   []core.ReadReady // confirmed, and waiting for the state machine
}

func newPending() pending {
	return pending{requests: map[uint64]*request{}, entries: map[core.EntryID]uint64{}}
}

// add gives a request a tag, and returns its input.
func (p *pending) add(q *request) core.Input {
	p.lastTag++
	p.requests[p.lastTag] = q

	in := q.input
	if in.Kind == core.InputPropose {
		in.Proposals[0].Tag = p.lastTag
	} else {
		in.Tag = p.lastTag
	}
	return in
}

func (p *pending) respond(tag uint64, status int, body string) {
	p.requests[tag].response <- response{status, body}
	delete(p.requests, tag)
}

// answerProposal answers the client that waits for an entry, which has just been applied.
func (n *node) answerProposal(entry core.EntryID) {
	tag, waits := n.pending.entries[entry]
	if waits {
		delete(n.pending.entries, entry)
		n.check.Answered(tag)
		n.pending.respond(tag, http.StatusOK, "")
	}
}

// answer handles what a Ready says about requests, after its committed entries have been applied.
func (n *node) answer(out *core.Ready) {
	p := &n.pending
	for _, a := range out.Accepted {
		p.entries[a.ID] = a.Tag
	}
	for _, r := range out.Refusals {
		if p.requests[r.Tag].input.Kind != core.InputRead {
			n.check.Refused(r.Tag)
		}
		p.respond(r.Tag, statusRefused, fmt.Sprintf("%v; the leader is replica %d\n", r.Reason, r.Leader))
	}
	if out.LostLeadership { // the next leader decides whether these entries commit
		for _, tag := range p.entries {
			p.respond(tag, statusUnknown, "the replica has lost its leadership\n")
		}
		clear(p.entries)
	}

	p.reads = append(p.reads, out.Reads...)
	p.reads = slices.DeleteFunc(p.reads, func(r core.ReadReady) bool {
		if r.Index > n.applied {
			return false
		}
		n.answerRead(r.Tag)
		return true
	})
}

func (n *node) answerRead(tag uint64) {
	n.check.Read(tag)
	value, found := n.machine[n.pending.requests[tag].key]
	if found {
		n.pending.respond(tag, http.StatusOK, value)
	} else {
		n.pending.respond(tag, http.StatusNotFound, "")
	}
}
