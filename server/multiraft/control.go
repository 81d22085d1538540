package multiraft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
	"github.com/seaworthy-raft/seaworthy/server/internal/trunk"
)

// Hosts manage groups through requests, each on a stream of its own: one JSON value in each direction. Unknown fields are
// ignored, so later builds can add some. Every request can be repeated.
const (
	controlStream   = "" // no group has this name
	requestBytesMax = 256 << 10
	answerBytesMax  = 16 << 20
	servingMax      = 128
	requestTimeout  = 10 * time.Second
	// surveyTimeout is how long a survey waits for a host, and surveyMax how many hosts it asks.
	surveyTimeout = 3 * time.Second
	surveyMax     = trunk.TrunksMax
	// requestPatience is how long a request waits for an unreachable host, which is dialed more often than that.
	requestPatience = 300 * time.Millisecond
)

type requestKind string

const (
	requestList   requestKind = "list"   // describe Groups, or all replicas if that is empty
	requestCheck  requestKind = "check"  // describe Group, and fail if a replica of it cannot be created
	requestCreate requestKind = "create" // create replica ID of Group
	requestRemove requestKind = "remove" // Group was removed; describe what is left of it
	requestRetire requestKind = "retire" // Committed is a configuration of Group
	requestMove   requestKind = "move"   // take the next step of moving Group's replica From To
)

type request struct {
	Kind      requestKind        `json:"kind"`
	Groups    []string           `json:"groups,omitempty"`
	Group     string             `json:"group,omitempty"`
	Cluster   core.ClusterID     `json:"cluster,omitempty"`
	ID        core.ReplicaID     `json:"id,omitempty"`
	Founding  []core.Member      `json:"founding,omitempty"`
	Hosts     []string           `json:"hosts,omitempty"`
	Voters    voters             `json:"voters,omitzero"`
	Adopted   bool               `json:"adopted,omitempty"`
	Committed core.Configuration `json:"committed,omitzero"`
	From      string             `json:"from,omitempty"`
	To        string             `json:"to,omitempty"`
}

type answer struct {
	// Address is the host's Config.Address, and Hosts are the peer addresses of the members that it knows.
	Address string        `json:"address"`
	Hosts   []string      `json:"hosts,omitempty"`
	Groups  []description `json:"groups,omitempty"`
	// Error is empty after a success. Code names it if it is one of permanent.
	Error string `json:"error,omitempty"`
	Code  string `json:"code,omitempty"`
}

// description is what a host has of one group.
type description struct {
	Name    string         `json:"name"`
	State   state          `json:"state"`
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	Failed  bool           `json:"failed,omitempty"`
	Adopted bool           `json:"adopted,omitempty"`
	// Removed lists the groups of this name that were removed, including this one if it was.
	Removed []core.ClusterID `json:"removed,omitempty"`
	// Voters is left out of a list of all groups.
	Voters voters `json:"voters,omitzero"`
	// Hosts is that of the record, unless Committed has members.
	Hosts []string `json:"hosts,omitempty"`
	// The rest is set only while the replica runs.
	Runs      bool               `json:"runs,omitempty"`
	Leader    core.ReplicaID     `json:"leader,omitempty"`
	Term      core.Term          `json:"term,omitempty"`
	Committed core.Configuration `json:"committed,omitzero"`
}

func (d *description) hasReplica() bool { return (&record{State: d.State}).hasReplica() }

// permanent holds the errors that end an operation, by their codes.
var permanent = []struct {
	code string
	err  error
}{{"exists", ErrExists}, {"removed", ErrRemoved}, {"full", ErrFull}, {"invalid", ErrInvalid}}

func codeOf(err error) string {
	for _, p := range permanent {
		if errors.Is(err, p.err) {
			return p.code
		}
	}
	return ""
}

// remoteError is the error of another host.
type remoteError struct{ text, code string }

func (e *remoteError) Error() string        { return e.text }
func (e *remoteError) Is(target error) bool { return e.code != "" && e.code == codeOf(target) }

// call executes a request at a host, which may be this one. An answer can accompany an error.
func (h *Host) call(ctx context.Context, host string, r *request) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if host = peerOf(host); host == peerOf(h.config.Address) {
		return h.execute(ctx, r)
	}
	s, err := h.mux.Open(ctx, host, controlStream, requestPatience)
	if err == nil {
		defer s.Close()
		defer context.AfterFunc(ctx, func() { _ = s.Close() })()
		if err = json.NewEncoder(s).Encode(r); err == nil {
			err = json.NewDecoder(io.LimitReader(s, answerBytesMax)).Decode(&a)
		}
	}
	if err != nil {
		return answer{}, fmt.Errorf("no answer from host %s: %w", host, err)
	} else if a.Error != "" {
		return a, &remoteError{a.Error, a.Code}
	}
	return a, nil
}

func (h *Host) acceptRequest(s *trunk.Stream) trunk.Refusal {
	select {
	case h.serving <- struct{}{}:
	default:
		return trunk.RefusedBusy
	}
	h.spawn(func() { // if the host is closed, so is the stream
		defer func() { <-h.serving }()
		defer s.Close()
		ctx, cancel := context.WithTimeout(h.context, requestTimeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { _ = s.Close() })()
		var r request
		if json.NewDecoder(io.LimitReader(s, requestBytesMax)).Decode(&r) != nil {
			return
		}
		h.spawn(func() { // the request ends when its caller gives up
			_, _ = io.Copy(io.Discard, s)
			cancel()
		})
		a, err := h.execute(ctx, &r)
		if err != nil {
			a.Error, a.Code = err.Error(), codeOf(err)
		}
		_ = json.NewEncoder(s).Encode(&a) // the other host asks again
	})
	return 0
}

func (h *Host) execute(ctx context.Context, r *request) (a answer, err error) {
	a.Address = h.config.Address
	if r.Kind == requestList {
		a.Groups, a.Hosts = h.list(r.Groups)
		return a, nil
	}
	if err := h.checkRequest(r); err != nil {
		return a, err
	}
	switch r.Kind {
	case requestCheck:
		g := h.group(r.Group)
		if g.State != "" {
			a.Groups = []description{g.describe()}
		}
		if err = h.mayCreate(&g, r.Cluster, 0, len(r.Founding) > 0); err == nil && !g.hasReplica() {
			if err = h.reserve(); err == nil {
				h.unreserve()
			}
		}
	case requestCreate:
		err = h.exclusively(ctx, r.Group, func(g group) error {
			return h.create(g, record{State: stateNew, Cluster: r.Cluster, ID: r.ID, Founding: r.Founding, Hosts: r.Hosts,
				Voters: r.Voters, Adopted: r.Adopted})
		})
	case requestRemove:
		err = h.remove(ctx, r)
		g := h.group(r.Group)
		a.Groups = []description{g.describeWithVoters()}
	case requestRetire:
		err = h.exclusively(ctx, r.Group, func(g group) error { return h.retire(g, r.Cluster, &r.Committed) })
	case requestMove:
		err = h.advanceMove(ctx, r)
	default:
		err = fmt.Errorf("%w: the build at %s knows no request %.40q; upgrade it", ErrInvalid, a.Address, r.Kind)
	}
	return a, err
}

// checkRequest validates what a request would have this host store or dial.
func (h *Host) checkRequest(r *request) error {
	err := checkName(r.Group)
	if r.Cluster == 0 || r.Kind == requestCreate && r.ID == 0 || len(r.Hosts) > surveyMax {
		err = errors.Join(err, fmt.Errorf("%w: it lacks a cluster or an ID, or lists too many hosts", ErrInvalid))
	}
	for _, host := range slices.Concat(r.Hosts, r.Voters.hosts()) {
		err = errors.Join(err, checkAddress(host, false))
	}
	if err != nil || len(r.Founding) == 0 {
		return err
	}
	if err := h.checkFounders(r.Founding); err != nil {
		return err
	}
	own := core.Member{ID: r.ID, Address: h.config.Address}
	if g := h.group(r.Group); r.Kind == requestCheck && g.State == "" && !slices.Contains(r.Founding, own) {
		return fmt.Errorf("%w: give each host as in its Config.Address, which at one of them is %q", ErrInvalid, own.Address)
	}
	return nil
}

func (h *Host) checkFounders(founders []core.Member) error {
	c := core.Configuration{Members: founders}
	for _, m := range founders {
		if err := checkAddress(m.Address, h.dialsTCP); err != nil {
			return err
		}
		c.Voters = append(c.Voters, m.ID)
	}
	err := c.Check()
	if len(founders) == 0 {
		err = confchange.ErrNoVoters
	} else if err == nil {
		err = membercheck.Founders(founders, h.dialsTCP)
	}
	if err != nil {
		return fmt.Errorf("%w: the hosts of a group: %w", ErrInvalid, err)
	}
	return nil
}

func (g *group) describe() description {
	d := description{Name: g.name, State: g.State, Cluster: g.Cluster, ID: g.ID, Failed: g.failure() != nil, Runs: g.runs(),
		Adopted: g.Adopted, Removed: g.removedClusters()}
	if d.Runs {
		v := g.run.seat.Replica.View()
		d.Leader, d.Term, d.Committed = v.Leader, v.Term, *v.Committed
	}
	if len(d.Committed.Members) == 0 {
		d.Hosts = g.Hosts
	}
	return d
}

func (g *group) describeWithVoters() description {
	d := g.describe()
	d.Voters = g.voters()
	return d
}

// hosts returns the addresses of a group's members, as far as this host knows them.
func (g *group) hosts() []string {
	if g.run != nil && !g.isTombstone() {
		if v := g.run.seat.Replica.View(); len(v.Latest.Members) > 0 {
			return union(addresses(v.Latest), addresses(v.Committed))
		}
	}
	return g.Hosts
}

// list describes the named groups, or all replicas, and returns the hosts that may know more.
func (h *Host) list(names []string) (groups []description, hosts []string) {
	slices.Sort(names)
	known := map[string]bool{}
	for _, g := range h.all() {
		_, named := slices.BinarySearch(names, g.name)
		if named {
			groups = append(groups, g.describeWithVoters())
		} else if len(names) == 0 && g.hasReplica() {
			groups = append(groups, g.describe())
		}
		if named || g.hasReplica() {
			for _, host := range g.hosts() {
				known[peerOf(host)] = true
			}
		}
	}
	return groups, slices.Sorted(maps.Keys(known))
}

// addresses returns those of the members, in the order of their IDs.
func addresses(c *core.Configuration) (all []string) {
	for _, m := range c.Members {
		if peerOf(m.Address) != "" {
			all = append(all, m.Address)
		}
	}
	return all
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// reply is the outcome of a call.
type reply struct {
	host string
	answer
	err error
}

// callAll executes a request at several hosts at once.
func (h *Host) callAll(ctx context.Context, hosts []string, request func(i int) *request) []reply {
	replies := make([]reply, len(hosts))
	var calls sync.WaitGroup
	for i, host := range hosts {
		calls.Go(func() {
			a, err := h.call(ctx, host, request(i))
			replies[i] = reply{peerOf(host), a, err}
		})
	}
	calls.Wait()
	h.noteContacts(replies)
	return replies
}

// noteContacts remembers the other hosts that have answered. It forgets one that has not, unless all are silent.
func (h *Host) noteContacts(replies []reply) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var answered, silent []string
	for _, r := range replies {
		if r.Address == "" {
			silent = append(silent, r.host)
		} else if r.host != peerOf(h.config.Address) {
			answered = append(answered, r.host)
		}
	}
	if len(answered) > 0 {
		h.contacts = slices.DeleteFunc(union(h.contacts, answered), func(host string) bool { return slices.Contains(silent, host) })
	}
}

// anyGroup reports whether a description in the replies satisfies f.
func anyGroup(replies []reply, f func(description) bool) bool {
	return slices.ContainsFunc(replies, func(r reply) bool { return slices.ContainsFunc(r.Groups, f) })
}

// survey asks this host, the given ones, and all that those know of, about the named groups or about all. A host
// without replicas knows no members, and asks its contacts instead.
func (h *Host) survey(ctx context.Context, names, hosts []string) (replies []reply) {
	h.mu.RLock()
	if h.replicas == 0 {
		hosts = slices.Concat(hosts, h.contacts)
	}
	h.mu.RUnlock()
	asked := map[string]bool{}
	for hosts = append([]string{h.config.Address}, hosts...); ctx.Err() == nil; {
		var next []string
		for _, host := range hosts {
			if host = peerOf(host); !asked[host] && len(asked) < surveyMax && checkAddress(host, h.dialsTCP) == nil {
				asked[host], next = true, append(next, host)
			}
		}
		if hosts = nil; len(next) == 0 {
			break
		}
		round, cancel := context.WithTimeout(ctx, surveyTimeout)
		for _, r := range h.callAll(round, next, func(int) *request { return &request{Kind: requestList, Groups: slices.Clone(names)} }) {
			replies, hosts = append(replies, r), append(hosts, r.Hosts...)
		}
		cancel()
	}
	return replies
}
