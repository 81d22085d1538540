package multiraft

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/cause"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/rules"
)

// This file has the state of one group on this host.

// group is what a host has of one group. An operation changes a copy, and publishes it; see table.exclusively.
type group struct {
	name string
	records.Record
	run     *run  // or nil
	err     error // why the replica has failed, once run is nil
	retired bool  // see isLeaving, once run is nil

	refused     error // why the directory of a group without a replica is not taken in
	starting    bool  // Start has not reached it yet
	unjournaled bool  // see separateCopies
	// createdAt is when a replica was last created here. If that fails, the next one waits for backoff.
	createdAt time.Time
	backoff   time.Duration
}

func (g *group) runs() bool {
	return g.run != nil && !g.IsTombstone() && !g.run.closing.Load() && !isClosed(g.run.Done())
}

// failure returns why a replica that should run does not, or nil.
func (g *group) failure() error {
	if g.run == nil {
		return g.err
	}
	if why := g.run.aborted.Load(); why != nil {
		return *why
	}
	return g.run.Err()
}

// isLeaving reports whether the replica has heard that it is no longer a member. The catalog has to confirm that.
func (g *group) isLeaving() bool {
	if g.run == nil {
		return g.retired
	}
	v := g.run.seat.Replica.View()
	return v.Committed.Retired(g.ID) || (g.run.seat.Retired.Load() && (v.Leader == 0 || !g.runs()))
}

// noteMembers brings the record up to date with the replica.
func (g *group) noteMembers() { g.Hosts, g.Voters = g.hosts(), g.voters() }

func (g *group) whyNotRunning() error {
	switch {
	case g.State == records.Removed:
		return ErrRemoved
	case !g.HasReplica() || g.isLeaving():
		return errors.New("Placement tells which hosts have one")
	case g.failure() != nil:
		return cause.ReplicaFailed.Mark(g.failure())
	}
	return errors.New("it is stopped, or still starting")
}

// voters returns what this host knows of a group's voters.
func (g *group) voters() records.Voters {
	if g.run == nil {
		return g.Voters
	}
	v := g.run.seat.Replica.View()
	return g.Voters.Merge(records.VotersOf(v.Committed, v.Latest))
}

// isUnreadable reports whether reading the record has failed for a reason that may pass.
func (g *group) isUnreadable() bool {
	return g.State == records.Damaged && !errors.Is(g.err, server.ErrDirectory)
}

// facts returns what the rules need to know of a replica.
func (g *group) facts(directory uint64) rules.Replica {
	r := rules.Replica{Cluster: g.Cluster, ID: g.ID, Origin: g.Origin, Committed: g.Voters.Committed, Directory: directory}
	if g.run != nil {
		v := g.run.seat.Replica.View()
		r.Committed = max(r.Committed, v.Committed.Index)
		r.Unused = v.Term == 0 && g.Home == directory
	}
	return r
}

func (g *group) describe() exchange.Description {
	d := exchange.Description{Name: g.name, State: g.State, Cluster: g.Cluster, ID: g.ID, Runs: g.runs(),
		Origin: g.Origin, Removed: g.RemovedClusters(), Grow: g.Grow}
	if err := g.failure(); err != nil {
		d.Failed = true
		d.Cause = fmt.Sprintf("%.1000v", err)
	}
	if d.Runs {
		v := g.run.seat.Replica.View()
		d.Leader, d.Term, d.Committed = v.Leader, v.Term, *v.Committed
		d.Joining = v.Joining
	}
	if len(d.Committed.Members) == 0 {
		d.Hosts = g.Hosts
	}
	return d
}

func (g *group) describeWithVoters() exchange.Description {
	d := g.describe()
	d.Voters = g.voters()
	d.Stale = g.Stale
	return d
}

// hosts returns the addresses of a group's members, as far as this host knows them.
func (g *group) hosts() []string {
	if g.run != nil && !g.IsTombstone() {
		if v := g.run.seat.Replica.View(); len(v.Latest.Members) > 0 {
			return addrs.Union(addrs.Of(v.Latest), addrs.Of(v.Committed))
		}
	}
	return g.Hosts
}

// run is a replica from its start until it is closed.
type run struct {
	*server.Server
	name    string
	id      core.ReplicaID
	seat    serverenv.Seat
	machine io.Closer // or nil

	closing  atomic.Bool
	aborted  atomic.Pointer[error] // why the host has failed it
	closed   chan struct{}         // closed once the server and the state machine are
	closeErr error                 // valid from then on

	mu       sync.Mutex
	samples  [2]sample      // of the last two examinations, the older first
	refusals map[string]int // by a host, since it last accepted a stream
}

// beginClose closes the replica in the background. table.stop waits for that.
func (r *run) beginClose() {
	if r.closing.Swap(true) {
		return
	}
	go func() {
		defer close(r.closed)
		r.closeErr = r.Close()
		if r.machine != nil {
			r.closeErr = errors.Join(r.closeErr, r.machine.Close())
		}
	}()
}

// abort makes the replica fail.
func (r *run) abort(why error) {
	r.aborted.CompareAndSwap(nil, &why)
	r.beginClose()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
