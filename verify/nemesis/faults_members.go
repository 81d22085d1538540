package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// demote makes a voter a learner for a while.
func demote(r *run, i int) (activeFault, error) {
	id := r.cluster.ID(i)
	b, err := r.ask(fmt.Sprintf("%d has no vote", id), http.MethodPost, fmt.Sprintf("/v1/members/%d?demote", id), "")
	b.end = func() error { return r.promote(id) }
	b.require(func() bool { return r.isLearner(id) })
	return b, err
}

// isLearner reports whether the membership is known to list a replica as a learner.
func (r *run) isLearner(id core.ReplicaID) bool {
	ctx, cancel := context.WithTimeout(r.ctx, evidenceTimeout)
	defer cancel()
	body, err := r.operator.Call(ctx, http.MethodGet, "/v1/members", nil)
	var all kvapi.Members
	if err != nil || json.Unmarshal(body, &all) != nil {
		return false
	}
	return slices.ContainsFunc(all.Members, func(m kvapi.Member) bool { return m.ID == id && m.Kind == "learner" })
}

// promote makes a learner a voter again. It retries after refusals and waits for the promotion, so that the fault
// leaves the membership as it was.
func (r *run) promote(id core.ReplicaID) error {
	ctx, cancel := context.WithTimeout(r.ctx, stuckTimeout)
	defer cancel()
	for {
		_, err := r.operator.Call(ctx, http.MethodPost, fmt.Sprintf("/v1/members/%d?promote", id), nil)
		if err == nil {
			return untilVoter(ctx, r.operator, id)
		} else if ctx.Err() != nil {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// untilVoter waits until a member has been promoted to a voter.
func untilVoter(ctx context.Context, cl *client.Client, id core.ReplicaID) error {
	for {
		body, err := cl.Call(ctx, http.MethodGet, "/v1/members", nil)
		var all kvapi.Members
		if err == nil {
			err = json.Unmarshal(body, &all)
		}
		if err != nil {
			return err
		}
		for _, m := range all.Members {
			if m.ID == id && m.Kind == "voter" {
				return nil
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// rivalsDelay delays all messages to one voter during the election. It can still vote, but is cut off before it
// receives the new leader's entries.
const rivalsDelay = 100 * time.Millisecond

// rivals partitions the leader, and asks both it and its successor to demote a voter. It then reconnects the old leader
// to one voter that has voted for the successor, but has received nothing else from it.
//
// If a leader could change the membership before it has committed an entry of its own term, two disjoint majorities
// would now decide. See Ongaro, "bug in single-server membership changes", raft-dev 2015.
func rivals(r *run, first int) (activeFault, error) {
	others := slices.DeleteFunc(r.draw.Perm(r.n), func(i int) bool { return i == first })
	late := others[0]
	ctx, cancel := context.WithTimeout(r.ctx, 5*electionTimeout)
	var all sync.WaitGroup
	takeVote := func(at, from int) {
		all.Go(func() {
			_ = r.callReplica(ctx, at, http.MethodPost, fmt.Sprintf("/v1/members/%d?demote", r.cluster.ID(from)), nil) // any outcome is fine
		})
	}
	for _, k := range others {
		r.cluster.Links.Set(first, k, Link{Cut: true})
		r.cluster.Links.Set(k, first, Link{Cut: true})
		r.cluster.Links.Set(k, late, Link{Delay: rivalsDelay})
	}
	takeVote(first, others[1])
	second := r.untilOneLeads(ctx, others[1:]...)
	what := "no successor to " + r.names([]int{first})
	if second >= 0 {
		what = r.names([]int{first, second}) + "; delayed: " + r.names([]int{late})
		for _, k := range others[1:] {
			r.cluster.Links.Set(k, late, Link{Cut: true})
			r.cluster.Links.Set(late, k, Link{Cut: true})
		}
		takeVote(second, first)
		time.Sleep(rivalsDelay)
		r.cluster.Links.Set(first, late, Link{})
		r.cluster.Links.Set(late, first, Link{})
		r.untilOneLeads(ctx, first)
	}
	return activeFault{what: what, effective: proven(second >= 0), end: func() error {
		cancel()
		all.Wait()
		r.cluster.Links.Mend()
		var err error
		for _, i := range r.all() {
			err = errors.Join(err, r.promote(r.cluster.ID(i)))
		}
		return err
	}}, nil
}

// untilOneLeads waits until one of the given replicas leads, and returns its place. It returns -1 if ctx is done first.
func (r *run) untilOneLeads(ctx context.Context, who ...int) int {
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		for _, i := range who {
			var status kvserver.Status
			if r.callReplica(ctx, i, http.MethodGet, "/v1/status", &status) == nil && status.Role == core.RoleLeader.String() {
				return i
			}
		}
	}
	return -1
}

// callReplica sends a request that the replica at place i must not forward. It decodes the response into into, unless
// that is nil.
func (r *run) callReplica(ctx context.Context, i int, method, path string, into any) error {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+r.cluster.Addresses()[i]+path, nil)
	if err != nil {
		return err
	}
	q.Header.Set("Forward", "no")
	a, err := http.DefaultTransport.RoundTrip(q) // does not follow redirects
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		return errors.New(a.Status)
	} else if into == nil {
		return nil
	}
	return json.NewDecoder(a.Body).Decode(into)
}
