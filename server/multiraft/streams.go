package multiraft

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/exchange"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/records"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/trunk"
)

// hostPatience is how long a replica waits for an unreachable host before it tries another address.
const hostPatience = time.Second

// dial opens a replica's stream to a host. A leader first invites a member that has no replica yet.
func (l *launcher) dial(ctx context.Context, r *run, address string) (net.Conn, error) {
	if r.Server == nil {
		return nil, server.ErrClosed
	}
	var s *trunk.Stream
	err := l.copies.checkMoved(ctx, r, address)
	if err == nil {
		s, err = l.mux.Open(ctx, address, r.name, hostPatience)
	}
	if errors.Is(err, trunk.RefusedAbsent) || errors.Is(err, trunk.RefusedRemoved) {
		if errors.Is(err, trunk.RefusedRemoved) {
			r.seat.Doubted.Store(true)
		}
		if r.seat.Replica.View().Leader == r.id {
			if failed := l.invite(ctx, r, address); failed != nil {
				err = failed
			} else {
				s, err = l.mux.Open(ctx, address, r.name, hostPatience)
			}
		}
	}
	r.mu.Lock()
	refusals := r.refusals[address]
	r.refusals[address]++
	if err == nil {
		delete(r.refusals, address)
	}
	r.mu.Unlock()
	if err != nil {
		// A thousand groups must not ask a host several times a second for replicas that it lacks.
		ctxtime.Sleep(ctx, min(time.Duration(refusals)*50*time.Millisecond, hostPatience))
		return nil, err
	}
	return s, nil
}

// accept implements trunk.Config.Accept.
func (l *launcher) accept(name string, s *trunk.Stream) trunk.Refusal {
	if name == exchange.ControlStream {
		return l.peers.Accept(s)
	}
	switch g := l.table.group(name); {
	case g.runs():
		if !g.run.seat.Replica.Take(s) {
			return trunk.RefusedBusy
		}
		return 0
	case g.State == records.Removed:
		return trunk.RefusedRemoved
	case g.HasReplica() && g.failure() == nil:
		return trunk.RefusedStopped
	}
	return trunk.RefusedAbsent
}

// hasRun reports whether a member of a replica's group has ever run.
func (l *launcher) hasRun(r *run, id core.ReplicaID) bool {
	return r.seat.Replica.HasMet(id) || l.incarnationOf(r).HasJoined(id)
}

// invite creates the replica of the latest member at a host, unless that member has run before. An empty replica must
// never take the ID of one that has voted.
func (l *launcher) invite(ctx context.Context, r *run, host string) error {
	var id core.ReplicaID
	for _, confirmed := range []bool{false, true} {
		// A replica that was cut off may not know whom the others have met.
		if confirmed {
			if err := r.Barrier(ctx); err != nil {
				return err
			}
		}
		at := l.membersOn(l.catalog.PlaceAt(host), r, r.seat.Replica.View().Latest)
		if len(at) == 0 {
			return fmt.Errorf("%s is not a member", host)
		}
		id = at[len(at)-1]
		if l.hasRun(r, id) {
			return fmt.Errorf("replica %d has failed or is lost; call Resume at its host, or rebuild it with Move", id)
		}
	}
	v := r.seat.Replica.View()
	if !v.Committed.Has(id) { // if the entry were lost, no membership would retire the replica
		return fmt.Errorf("replica %d is not a committed member yet", id)
	}
	l.catalog.Note(r.name, catalog.Incarnation{Cluster: r.Cluster(), Committed: *v.Committed})
	known := l.incarnationOf(r)
	create := exchange.Request{Kind: exchange.Create, Group: r.name, Cluster: r.Cluster(), ID: id,
		Hosts: addrs.Of(v.Latest), Voters: records.VotersOf(v.Committed, v.Latest), Origin: known.Origin, Invited: true,
		Facts: l.catalog.FactsOf(r.name)}
	if v.Committed.Index == 0 && v.Committed.Votes(id) { // the log does not tell a late founder who the members are
		create.Founding = v.Committed.Members
	}
	_, err := l.peers.Call(ctx, host, &create)
	return err
}
