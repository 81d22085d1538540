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
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

// demote takes a replica's vote for a while.
func demote(r *run, i int) (begun, error) {
	id := r.cluster.ID(i)
	b, err := r.ask(fmt.Sprintf("%d has no vote", id), http.MethodPost, fmt.Sprintf("/v1/members/%d?demote", id), "")
	b.end = func() error { return r.promote(id) }
	return b, err
}

// promote makes a learner a voter, however often that is refused, and waits until it is one: without it the cluster would stay other than it was.
func (r *run) promote(id core.ReplicaID) error {
	ctx, cancel := context.WithTimeout(r.ctx, stuck)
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

// replace removes a replica forever, and has a new one take its place.
func replace(r *run, i int) (begun, error) {
	if slices.Equal(r.old(), []int{i}) { // that would complete the upgrade
		i = (i + 1) % r.n
	}
	b := begun{what: fmt.Sprintf("%d is replaced", r.cluster.ID(i)), majority: true}
	ctx, cancel := context.WithTimeout(r.ctx, stuck)
	defer cancel()
	err := r.cluster.Replace(ctx, i)
	if refused := new(client.Error); errors.As(err, &refused) {
		b.what, err = b.what+", which is refused: "+refused.Error(), nil
	}
	return b, err
}

// rivalsDelay is how late one voter hears of everything while there is no leader: it can still vote, and by then the new one is known.
const rivalsDelay = 100 * time.Millisecond

// rivals are a leader that is cut off and its successor. Both are asked at once to take away a vote, the other's or that of one who will not be
// heard. Then the first can be heard again, by a voter that knows nothing of the second but that it had its vote. If a leader
// changed members before it has committed anything, two majorities without a common member would decide: see Ongaro, "bug in single-server membership
// changes", raft-dev 2015.
func rivals(r *run, first int) (begun, error) {
	others := slices.DeleteFunc(r.draw.Perm(r.n), func(i int) bool { return i == first })
	late := others[0]
	ctx, cancel := context.WithTimeout(r.ctx, 5*electionTimeout)
	var all sync.WaitGroup
	takeVote := func(at, from int) {
		all.Go(func() {
			_ = r.alone(ctx, at, http.MethodPost, fmt.Sprintf("/v1/members/%d?demote", r.cluster.ID(from)), nil) // whatever comes of it
		})
	}
	for _, k := range others {
		r.cluster.Links.Set(first, k, Link{Cut: true})
		r.cluster.Links.Set(k, first, Link{Cut: true})
		r.cluster.Links.Set(k, late, Link{Delay: rivalsDelay})
	}
	takeVote(first, others[1])
	second := r.untilOneLeads(ctx, others[1:]...)
	what := "none comes after " + r.names([]int{first})
	if second >= 0 {
		what = r.names([]int{first, second}) + "; late is " + r.names([]int{late})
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
	return begun{what: what, end: func() error {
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

// untilOneLeads returns which of some replicas leads as soon as one does, or -1 if ctx ends before.
func (r *run) untilOneLeads(ctx context.Context, who ...int) int {
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		for _, i := range who {
			var status kvserver.Status
			if r.alone(ctx, i, http.MethodGet, "/v1/status", &status) == nil && status.Role == core.RoleLeader.String() {
				return i
			}
		}
	}
	return -1
}

// alone makes a request of one replica, which may not pass it on, and decodes the answer into a value, if that is not nil.
func (r *run) alone(ctx context.Context, i int, method, path string, into any) error {
	q, err := http.NewRequestWithContext(ctx, method, "http://"+r.cluster.Addresses()[i]+path, nil)
	if err != nil {
		return err
	}
	q.Header.Set("Forward", "no")
	a, err := http.DefaultTransport.RoundTrip(q) // it follows nobody to another replica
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
