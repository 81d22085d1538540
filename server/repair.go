package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/core/quorum"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// A follower that is being repaired drops all entries and asks the leader for a snapshot, once per heartbeat interval;
// see replica.Replica.Resync. To Raft that is only message loss, so the follower keeps its ID, its vote and every entry
// that it has acknowledged.

// ErrRepair means that [Server.Repair] was refused or has failed. The wrapping error gives the cause and the remedy.
var ErrRepair = errors.New("server: cannot repair this replica")

// Repair replaces this replica's state with a new snapshot from the leader, and returns once the state agrees with the
// others again; see [Divergence]. The replica keeps its ID and remains a member. It acknowledges no entries until the
// snapshot has arrived, so the other voters must form a quorum.
//
// If no majority decides, transfer leadership to the replica that you trust, and repair the others one by one. The
// leader itself cannot be repaired. If ctx is done first, the repair is abandoned, and may be started again.
func (s *Server) Repair(ctx context.Context) error {
	r := &repair{ctx: ctx, outcome: make(chan error, 1)}
	if !s.onLoop(func() {
		if c := &s.comparison; c.repair != nil && c.repair.ctx.Err() == nil {
			r.outcome <- fmt.Errorf("%w: a repair is in progress already", ErrRepair)
		} else {
			c.attempts++
			c.repair, r.attempt = r, s.process+c.attempts
		}
	}) && !isClosed(s.done) {
		return &RefusedError{Reason: core.RefusedReadsFull}
	}
	select {
	case err := <-r.outcome:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-s.done:
		return ErrClosed
	}
}

// repair is a call of Server.Repair.
type repair struct {
	ctx      context.Context
	outcome  chan error // capacity 1
	attempt  uint64
	asked    time.Duration
	frozen   bool       // the leader has been asked, and entries are dropped
	refused  bool       // by the leader
	restored core.Index // of the snapshot, once it has arrived
}

// repairRequest is what a leader knows about a follower's repair.
type repairRequest struct {
	id       core.ReplicaID
	attempt  uint64
	received time.Duration
	served   bool
}

// drops reports whether a repair keeps m from the replica. r may be nil.
func (r *repair) drops(m *core.Message) bool {
	return r != nil && r.frozen && m.Kind == core.KindAppendEntries && len(m.AppendEntries.Entries) > 0
}

// noteRestore records that a peer's snapshot replaces the state. r may be nil.
func (r *repair) noteRestore(index core.Index) {
	if r != nil {
		r.frozen, r.restored = false, index
	}
}

// advanceRepair continues this replica's repair, and reports its outcome.
func (l *loop) advanceRepair() {
	c := &l.s.comparison
	r := c.repair
	if r == nil {
		return
	}
	done, err := true, r.ctx.Err()
	if err == nil && r.restored == 0 {
		err = l.askForSnapshot(r)
		done = err != nil
	} else if err == nil {
		done, err = l.verifyRepair(r)
	}
	if done {
		c.repair = nil
		r.outcome <- err
	}
}

func (l *loop) askForSnapshot(r *repair) error {
	leader := l.replica.Leader()
	switch {
	case r.refused:
		return fmt.Errorf("%w: the other voters cannot commit without it; bring them back or add a voter, and "+
			"repair one replica at a time", ErrRepair)
	case leader == l.s.config.ID && !l.s.comparison.stopped():
		return fmt.Errorf("%w: it is the leader; transfer leadership to a replica whose state is right", ErrRepair)
	case leader == l.s.config.ID || leader == 0:
		r.frozen = false
	case l.now-r.asked >= l.heartbeatInterval():
		if c := l.connTo(leader); c != nil && c.Protocol < transport.ProtocolCompare {
			return fmt.Errorf("%w: the build of the leader, replica %d, is too old; upgrade it or transfer leadership",
				ErrRepair, leader)
		}
		r.asked, r.frozen = l.now, l.sendControl(leader, transport.FrameRepair, r.attempt)
	}
	return nil
}

// verifyRepair reports whether the restored state has been compared, and with what result.
func (l *loop) verifyRepair(r *repair) (done bool, err error) {
	c := &l.s.comparison
	if l.fitness.restores > 0 {
		return false, nil
	}
	leader := l.connTo(l.replica.Leader())
	if c.interval == 0 || (leader != nil && !l.s.comparable(leader)) { // nothing to compare with
		if c.stopped() {
			c.judge.Resume()
			l.announceResumed(r.restored)
		}
		return true, nil
	}
	var reference core.ReplicaID
	if leader != nil {
		reference = leader.Peer()
	}
	done, differs := c.judge.Repaired(r.restored, reference)
	if differs {
		return true, errDivergedAgain
	}
	return done, nil
}

var errDivergedAgain = fmt.Errorf("%w: its state differs again after the leader's snapshot; Apply is not deterministic, "+
	"or Digest depends on something that snapshots omit", ErrRepair)

func (s *Server) handleRepair(id core.ReplicaID, attempt uint64, refusal bool) {
	s.onLoop(func() {
		state := &s.comparison
		if r := state.repair; refusal && r != nil && r.attempt == attempt {
			r.refused = true
		}
		if refusal || !s.membership.Load().has(id) {
			return
		}
		request := repairRequest{id: id, attempt: attempt, received: state.now}
		if i := slices.IndexFunc(state.repairing, func(r repairRequest) bool { return r.id == id }); i >= 0 {
			state.repairing[i] = request
		} else {
			state.repairing = append(state.repairing, request)
		}
	})
}

// serveRepairs acts on the followers' latest requests, oldest repair first.
func (l *loop) serveRepairs() {
	c := &l.s.comparison
	if len(c.repairing) == 0 {
		return
	}
	accepted := c.repairing[:0]
	for _, r := range c.repairing {
		switch {
		case l.replica.Leader() != l.s.config.ID || c.stopped() || l.now-r.received > l.electionTimeout():
		case r.served:
			accepted = append(accepted, r)
		case !l.commitsWithout(r.id, accepted):
			l.sendControl(r.id, transport.FrameRepairRefusal, r.attempt)
		default:
			r.served = true
			accepted = append(accepted, r)
			l.replica.Resync(r.id)
		}
	}
	c.repairing = accepted
}

// commitsWithout reports whether the working voters form a quorum without id and the other repairs.
func (l *loop) commitsWithout(id core.ReplicaID, others []repairRequest) bool {
	present, timeout := []core.ReplicaID{l.s.config.ID}, l.replica.Settings().ElectionTicks
	c := l.replica.Core()
	c.Peers(func(p *progress.Progress) {
		repairing := p.ID == id || slices.ContainsFunc(others, func(r repairRequest) bool { return r.id == p.ID })
		if !repairing && !p.Lost && p.QuietTicks < timeout && !c.PeerStuck(p.ID) {
			present = append(present, p.ID)
		}
	})
	return l.s.membership.Load().latest.Joint().Tally(func(id core.ReplicaID) quorum.Ballot {
		if slices.Contains(present, id) {
			return quorum.BallotYes
		}
		return quorum.BallotNo
	}) == quorum.Won
}
