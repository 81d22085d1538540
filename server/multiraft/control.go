package multiraft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server/internal/catalog"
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
	requestList   requestKind = "list"   // describe Groups, or all replicas if that is empty; but see Since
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
	Committed core.Configuration `json:"committed,omitzero"`
	From      string             `json:"from,omitempty"`
	To        string             `json:"to,omitempty"`
	catalog.Origin

	// v0.3.0 ignores the following fields.

	// Facts are merged into the catalog before any request.
	Facts catalog.Facts `json:"facts,omitzero"`
	// Since makes requestList return the catalog's changes instead, and Reserve is applied before it.
	Since   *cursor      `json:"since,omitempty"`
	Reserve *reservation `json:"reserve,omitempty"`
	// Probe makes requestCheck verify a running replica.
	Probe bool `json:"probe,omitempty"`
	// Invited is set in a requestCreate from a group that has a quorum.
	Invited bool `json:"invited,omitempty"`
}

type answer struct {
	// Address is the host's Config.Address, and Hosts are the peer addresses of the members that it knows.
	Address string        `json:"address"`
	Hosts   []string      `json:"hosts,omitempty"`
	Groups  []description `json:"groups,omitempty"`
	// Error is empty after a success. Code names it if it is one of permanent.
	Error string `json:"error,omitempty"`
	Code  string `json:"code,omitempty"`

	// v0.3.0 sends none of the following fields.

	// Process is random for each start. Directory and Moved are ID and Moved of the host's identity.
	Process   uint64        `json:"process,omitempty"`
	Directory uint64        `json:"directory,omitempty"`
	Moved     int64         `json:"moved,omitempty"`
	Uptime    time.Duration `json:"uptime_ns,omitempty"`
	// Page has the changes after request.Since, or else the facts about the groups that the request names.
	catalog.Page
	// Heard has the Directory of each founder whose catalog this process has received.
	Heard map[string]uint64 `json:"heard,omitempty"`
	// Draining is set during a drain of the host, and Expects if a replica may be about to arrive.
	Draining bool `json:"draining,omitempty"`
	Expects  bool `json:"expects,omitempty"`
}

// isLegacy reports whether the answer is from a v0.3.0 host, which has no catalog.
func (a *answer) isLegacy() bool { return a.Process == 0 }

// description is what a host has of one group.
type description struct {
	Name    string         `json:"name"`
	State   state          `json:"state"`
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	Failed  bool           `json:"failed,omitempty"`
	Cause   string         `json:"cause,omitempty"` // of the failure
	catalog.Origin
	// Removed lists the groups of this name that were removed, including this one if it was.
	Removed []core.ClusterID `json:"removed,omitempty"`
	// Voters is left out of a list of all groups.
	Voters voters `json:"voters,omitzero"`
	// Hosts is that of the record, unless Committed has members.
	Hosts []string `json:"hosts,omitempty"`
	// Grow is that of the record.
	Grow []string `json:"grow,omitempty"`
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

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Is(target error) bool {
	if target == errDraining {
		return strings.Contains(e.text, errDraining.Error())
	}
	return e.code != "" && e.code == codeOf(target)
}

// call executes a request at a host, which may be this one, and adds what the answer shows to the catalog. An answer can
// accompany an error.
func (h *Host) call(ctx context.Context, host string, r *request) (a answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if peerOf(host) == h.address {
		a, err = h.execute(ctx, r)
	} else {
		a, err = h.send(ctx, peerOf(host), r)
	}

	h.learn(a.Facts)
	for _, d := range a.Groups {
		h.observe(d)
	}
	return a, err
}

func (h *Host) send(ctx context.Context, host string, r *request) (a answer, err error) {
	s, err := h.mux.Open(ctx, host, controlStream, requestPatience)
	for errors.Is(err, trunk.RefusedBusy) && sleep(ctx, retryInterval) { // a busy host must not pass for a dead one
		s, err = h.mux.Open(ctx, host, controlStream, requestPatience)
	}
	if err == nil {
		a, err = roundTrip(ctx, s, r)
	}

	if err != nil {
		return answer{}, fmt.Errorf("no answer from host %s: %w", host, err)
	}
	if a.Error != "" {
		return a, &remoteError{a.Error, a.Code}
	}
	return a, nil
}

// roundTrip sends a request on a stream, reads the answer, and closes the stream.
func roundTrip(ctx context.Context, s *trunk.Stream, r *request) (a answer, err error) {
	defer s.Close()
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := json.NewEncoder(s).Encode(r); err != nil {
		return answer{}, err
	}
	err = json.NewDecoder(io.LimitReader(s, answerBytesMax)).Decode(&a)
	return a, err
}

func (h *Host) acceptRequest(s *trunk.Stream) trunk.Refusal {
	select {
	case h.serving <- struct{}{}:
	default:
		return trunk.RefusedBusy
	}
	started := h.spawn(func() {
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
	if !started { // the host is closed, and so is the stream
		<-h.serving
	}
	return 0
}

func (h *Host) execute(ctx context.Context, r *request) (a answer, err error) {
	a = answer{Address: h.config.Address, Process: h.process, Directory: h.identity.ID, Moved: h.moved.Load(),
		Uptime: time.Since(h.epoch)}
	h.learn(r.Facts)
	if r.Kind == requestList {
		err = h.executeList(r, &a)
		return a, err
	}
	if err := h.checkRequest(r); err != nil {
		return a, err
	}

	switch r.Kind {
	case requestCheck:
		err = h.check(ctx, r)
		a.Heard = map[string]uint64{}
		for address, c := range h.contacts() {
			if hasHost(r.Hosts, address) {
				a.Heard[address] = c.directory
			}
		}
	case requestCreate:
		err = h.exclusively(ctx, r.Group, func(g group) error { return h.create(g, r) })
	case requestRemove:
		err = h.remove(ctx, r)
	case requestRetire:
		if g := h.group(r.Group); g.Cluster == r.Cluster {
			h.note(r.Group, catalog.Incarnation{Cluster: r.Cluster, Origin: g.Origin, Elected: true, Committed: r.Committed})
			err = h.exclusively(ctx, r.Group, func(g group) error { return h.eraseIfObsolete(&g) })
		}
	case requestMove:
		err = h.advanceMove(ctx, r)
	default:
		err = fmt.Errorf("%w: the build at %s knows no request %.40q; upgrade it", ErrInvalid, a.Address, r.Kind)
	}

	if g := h.group(r.Group); g.State != "" {
		a.Groups = []description{g.describeWithVoters()}
	}
	a.Facts = h.factsOf(r.Group)
	return a, err
}

func (h *Host) executeList(r *request, a *answer) error {
	if r.Since != nil {
		var version uint64
		if r.Since.Process == h.process {
			version = r.Since.Version
		}
		a.Page = h.catalog.Since(version, pageBytes)
		return nil
	}
	if r.Reserve != nil {
		if err := h.reservations.apply(*r.Reserve); err != nil {
			return err
		}
	}

	// A replica that arrives now is either still expected, or already listed.
	a.Draining, a.Expects = h.reservations.state()
	a.Groups, a.Hosts = h.list(r.Groups)
	a.Hosts = union(a.Hosts, h.catalog.Holders())
	a.Facts = h.factsOf(r.Groups...)
	return nil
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
	d := description{Name: g.name, State: g.State, Cluster: g.Cluster, ID: g.ID, Runs: g.runs(), Origin: g.Origin,
		Removed: g.removedClusters(), Grow: g.Grow}
	if err := g.failure(); err != nil {
		d.Failed = true
		d.Cause = fmt.Sprintf("%.1000v", err)
	}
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

// list describes the named groups, or all replicas, and returns the peer addresses of their members.
func (h *Host) list(names []string) (groups []description, hosts []string) {
	known := map[string]bool{}
	add := func(g *group, d description) {
		groups = append(groups, d)
		for _, host := range g.hosts() {
			known[peerOf(host)] = true
		}
	}

	for _, name := range union(names, nil) {
		if g := h.group(name); g.State != "" {
			add(&g, g.describeWithVoters())
		}
	}
	if len(names) == 0 {
		for _, g := range h.all() {
			if g.hasReplica() {
				add(&g, g.describe())
			}
		}
	}
	return groups, slices.Sorted(maps.Keys(known))
}
