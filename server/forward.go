package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// Additional errors of Submit, SubmitChange and SubmitTransfer. In both cases the request had no effect.
var (
	// ErrCannotForward means that the leader runs a build that accepts no forwarded requests. The error also wraps a
	// *RefusedError with the leader's address.
	ErrCannotForward = errors.New("server: the leader's build accepts no forwarded requests")
	// ErrRemoved means that this replica is no longer a member, and knows no leader.
	ErrRemoved = errors.New("server: this replica was removed from the cluster")
)

// Submit replicates a command from any replica, and returns the reply of the leader's state machine. A follower
// forwards the command to the leader. While there is no leader, Submit waits for one. The command is copied.
//
// The command is applied at most once. If the leader fails before it answers, Submit sends the command to the next
// leader only after the log has proved that the first copy will never be committed.
//
// If the error is [ErrUnknown], the command may still be applied. After any other error it never will be. In
// particular, Submit returns [ErrNotLeader] if ctx is done while it waits for a leader, and [ErrBusy] under overload, as
// [Server.Propose] does.
func (s *Server) Submit(ctx context.Context, command []byte) (Result, error) {
	return s.submit(ctx, request{kind: requestPropose, data: command})
}

// SubmitChange is like [Server.Change], but works on any replica and has the errors of [Server.Submit]. If the leader
// has accepted or refused the change, SubmitChange also returns the leader's committed configuration; otherwise the
// configuration is zero.
func (s *Server) SubmitChange(ctx context.Context, change core.Change) (core.Configuration, error) {
	change.Operations = slices.Clone(change.Operations)
	r, err := s.submit(ctx, request{kind: requestChange, change: change})
	members, malformed := confchange.Decode(r.Reply)
	if malformed != nil {
		members = core.Configuration{}
	}
	if err == ErrAddress { // the leader's answer has no details
		err = cmp.Or(s.checkChange(&members, &change), err)
	}
	return members, err
}

// SubmitTransfer is like [Server.Transfer], but works on any replica and has the errors of [Server.Submit]. It returns
// the new leader.
func (s *Server) SubmitTransfer(ctx context.Context, target core.ReplicaID) (core.ReplicaID, error) {
	r, err := s.submit(ctx, request{kind: requestTransfer, target: target})
	return r.Leader, err
}

// submit executes a request at the leader, and retries as long as it provably had no effect.
func (s *Server) submit(ctx context.Context, r request) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	for {
		lead := s.leadership.Load()
		result, err := s.attempt(ctx, lead, r)
		refused, _ := errors.AsType[*RefusedError](err)
		opening := refused != nil && refused.Reason == core.RefusedTermNotOpen
		if (!errors.Is(err, ErrNotLeader) && !opening) || errors.Is(err, ErrCannotForward) {
			return result, err
		}
		if m := &s.membership.Load().latest; lead.leader == 0 && m.Retired(s.config.ID) {
			return Result{}, ErrRemoved
		}
		pause := time.NewTimer(2 * s.config.Tick) // a connection may come up, or a transfer may be aborted
		select {
		case <-lead.ended:
		case <-pause.C:
		case <-ctx.Done():
		}
		pause.Stop()
		if ctx.Err() != nil {
			return Result{}, err
		}
	}
}

// attempt sends a request to the leader once.
func (s *Server) attempt(ctx context.Context, lead *leadership, r request) (Result, error) {
	if isClosed(s.done) {
		return Result{}, ErrClosed
	}
	switch lead.leader {
	case 0: // a request that waited in the loop's queue when ctx ended would have an unknown outcome
		return Result{}, &RefusedError{Reason: core.RefusedNotLeader}
	case s.config.ID:
		return s.execute(ctx, r)
	}
	slot, err := s.awaitSlot(ctx, lead, &r)
	if err != nil {
		return Result{}, err
	}
	defer slot.Release(false)
	c := s.peers.Link(lead.leader).Conn()
	switch {
	case c == nil || isClosed(c.Done()):
		return Result{}, s.refusal(core.RefusedNotLeader, lead.leader)
	case c.Protocol < transport.ProtocolIntroduced:
		return Result{}, fmt.Errorf("%w: %w", ErrCannotForward, s.refusal(core.RefusedNotLeader, lead.leader))
	case len(r.data) > core.LimitBytesMax:
		return Result{}, &RefusedError{Reason: core.RefusedTooLarge}
	case len(r.change.Operations) > transport.OperationsMax:
		return Result{}, &RefusedError{Reason: core.RefusedTooManyMembers}
	}
	forwarded := r // only this copy escapes to the heap
	forwarded.term = lead.term
	return s.forward(ctx, c, lead, &forwarded, &slot)
}

func (s *Server) refusal(reason core.RefusalReason, leader core.ReplicaID) *RefusedError {
	return &RefusedError{Reason: reason, Leader: leader, Address: s.membership.Load().address(leader)}
}

// forward sends a request to the leader, which accepts it only in r.term, and waits for the outcome.
func (s *Server) forward(ctx context.Context, c *transport.Conn, lead *leadership, r *request,
	slot *backpressure.Slot) (Result, error) {
	committed := core.Index(s.committed.Load()) // the request's entry, if any, comes later
	call := c.Forward(&transport.Request{Term: r.term, Kind: transport.RequestKind(r.kind), Data: r.data, Change: r.change,
		Target: r.target}, s.config.Limits.UnappliedBytes)
	if call == nil {
		return Result{}, &RefusedError{Reason: core.RefusedUnappliedFull}
	}
	abandoned := false
	defer func() {
		if !abandoned {
			c.Forget(call)
		}
	}()
	answers := call.Answer
	select {
	case a := <-answers:
		if a.Outcome != replica.AnswerUnknown {
			slot.Release(a.Outcome == replica.AnswerApplied)
			return s.outcomeOf(&a, lead)
		}
		answers = nil
	case <-c.Done():
	case <-lead.ended:
	case <-ctx.Done():
		abandoned = r.kind == requestPropose
		if abandoned {
			go releaseWhenAnswered(c, call, lead, *slot)
			*slot = backpressure.Slot{}
		}
		return Result{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}

	// The leader or its connection is gone. Its answer may still arrive, or the next leader's log may resolve it.
	grace := 2 * time.Duration(s.config.HeartbeatTicks) * s.config.Tick
	limit := resolveElections * time.Duration(s.config.ElectionTicks) * s.config.Tick
	sent := *r // the loop may look at it after this call has returned
	sent.data, sent.change.Operations = bytes.Clone(r.data), slices.Clone(r.change.Operations)
	poll := time.NewTicker(s.config.Tick)
	defer poll.Stop()
	for begin, known := time.Now(), unresolved; time.Since(begin) < limit; {
		select {
		case a := <-answers:
			if a.Outcome != replica.AnswerUnknown {
				return s.outcomeOf(&a, lead)
			}
			answers = nil
		case <-poll.C:
		case <-ctx.Done():
			return Result{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		}
		if known != unresolved {
			continue
		}
		found := make(chan resolution, 1)
		seen, err := s.execute(ctx, request{kind: requestInspect,
			inspect: func(p *replica.Replica) { found <- resolve(p.Core(), &sent, committed) }})
		if err == nil {
			known = <-found
		} else if ctx.Err() != nil {
			return Result{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		}
		waited := time.Since(begin)
		switch {
		case err != nil, !isClosed(lead.ended) && waited-seen.Age > grace: // the same leader continues
			return Result{}, ErrUnknown
		case known == resolvedLost:
			return Result{}, &RefusedError{Reason: core.RefusedLeadershipLost}
		case known == resolvedUnknown:
			limit = min(limit, waited+grace)
		}
	}
	return Result{}, ErrUnknown
}

// releaseWhenAnswered keeps the slot of a command whose caller has given up, because the leader still has its work to do.
func releaseWhenAnswered(c *transport.Conn, call *transport.Call, lead *leadership, slot backpressure.Slot) {
	applied := false
	select {
	case a := <-call.Answer:
		applied = a.Outcome == replica.AnswerApplied
	case <-c.Done():
	case <-lead.ended:
	}
	c.Forget(call)
	slot.Release(applied)
}

func (s *Server) outcomeOf(a *transport.Answer, lead *leadership) (Result, error) {
	if a.Outcome == replica.AnswerRefused {
		if a.Reason == core.RefusedHalted { // the leader has stopped, not this replica
			return Result{}, &RefusedError{Reason: core.RefusedNoLeader}
		}
		if a.Reason == refusedAddress {
			return Result{Reply: a.Reply}, ErrAddress
		}
		return Result{Reply: a.Reply}, s.refusal(a.Reason, a.Leader)
	}
	return Result{Reply: a.Reply, Index: a.Index, Time: a.Time, Leader: a.Leader,
		Forwarded: s.membership.Load().address(lead.leader)}, nil
}

// refusedAddress stands for ErrAddress in the answer to a forwarded change. The core does not use this value.
const refusedAddress core.RefusalReason = 0x80

// handleRequest gives a follower's request to the loop.
func (s *Server) handleRequest(c *transport.Conn, frame []byte) error {
	id, f, err := transport.DecodeRequest(frame)
	if err != nil {
		return err
	}
	r := &request{term: f.Term, kind: requestKind(f.Kind), data: f.Data, change: f.Change, target: f.Target}
	r.done = func(result Result, err error) { c.Answer(answerOf(id, &result, err)) }
	if err := s.inbox.addFromPeer(r); err != nil {
		r.done(Result{}, err)
	}
	return nil
}

// answerOf is the inverse of outcomeOf.
func answerOf(id uint64, result *Result, err error) transport.Answer {
	a := transport.Answer{ID: id, Outcome: replica.AnswerApplied, Leader: result.Leader, Index: result.Index, Time: result.Time,
		Reply: result.Reply}
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		a.Outcome, a.Reason, a.Leader = replica.AnswerRefused, refused.Reason, refused.Leader
	} else if errors.Is(err, ErrAddress) {
		a.Outcome, a.Reason = replica.AnswerRefused, refusedAddress
	} else if errors.Is(err, ErrClosed) {
		a.Outcome, a.Reason = replica.AnswerRefused, core.RefusedHalted
	} else if err != nil {
		a.Outcome = replica.AnswerUnknown
	}
	return a
}

const (
	// resolveElections is how many election timeouts a request waits for the next leader's log to resolve it.
	resolveElections = 6
	// resolveEntriesMax bounds the entries that the loop inspects for one request.
	resolveEntriesMax = 1 << 16
)

// resolution is what the log shows about a request that was sent to a leader.
type resolution uint8

const (
	unresolved      resolution = iota // no entry of a later term is committed yet
	resolvedLost                      // it was not committed, and never will be
	resolvedUnknown                   // it, or an identical request, may have been
)

// resolve looks for r among the entries after index from. A committed entry of a later term closes r.term: any entry of
// r.term that does not precede it will never be committed.
func resolve(c *core.Raft, r *request, from core.Index) resolution {
	commit := c.Status().Commit
	if term, _, _ := c.Position(commit); term <= r.term {
		return unresolved
	}
	for i := from + 1; i <= min(commit, from+resolveEntriesMax) && r.kind != requestTransfer; i++ {
		e, ok := c.Entry(i)
		switch {
		case !ok:
			return resolvedUnknown
		case e.Term > r.term:
			return resolvedLost
		case e.Term < r.term:
		case r.kind == requestChange && e.Kind == core.EntryConfiguration,
			r.kind == requestPropose && e.Kind == core.EntryCommand && bytes.Equal(e.Data, r.data):
			return resolvedUnknown
		}
	}
	return resolvedUnknown
}
