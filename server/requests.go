package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/backpressure"
)

// Errors of requests. Match them with errors.Is, and use errors.As with a *[RefusedError] for details.
var (
	// ErrNotLeader means that this replica is not the leader, or that there is no leader. The request had no effect.
	ErrNotLeader = errors.New("server: this replica is not the leader")
	// ErrBusy means that the cluster is overloaded, the disk has stalled, or an earlier membership change or the new
	// leader's first entry is not committed yet. The request had no effect; retry it later.
	ErrBusy = errors.New("server: busy")
	// ErrUnknown means that the outcome of the request is unknown. It may have taken effect, may take effect later, or
	// may never do so, but it takes effect at most once.
	ErrUnknown = errors.New("server: outcome unknown")
	// ErrClosed means that the server was closed or has failed. The request had no effect.
	ErrClosed = errors.New("server: closed")
)

// RefusedError reports that a request had no effect and never will. For some reasons, errors.Is matches it with
// [ErrNotLeader], [ErrBusy] or [ErrClosed]. For the others, such as core.RefusedTooLarge or an invalid membership
// change, inspect Reason.
type RefusedError struct {
	Reason core.RefusalReason
	// Leader and Address identify the leader, at which the request can be retried. They are zero if it is unknown.
	Leader  core.ReplicaID
	Address string
}

func (e *RefusedError) Error() string {
	if e.Leader == 0 {
		return fmt.Sprintf("server: refused: %v", e.Reason)
	}
	return fmt.Sprintf("server: refused: %v; replica %d leads, at %s", e.Reason, e.Leader, e.Address)
}

// Is reports whether Reason belongs to target, for errors.Is.
func (e *RefusedError) Is(target error) bool {
	switch e.Reason {
	case core.RefusedNotLeader, core.RefusedNoLeader, core.RefusedLeadershipLost, core.RefusedTransferring:
		return target == ErrNotLeader
	case core.RefusedUnappliedFull, core.RefusedReadsFull, core.RefusedDiskStalled, core.RefusedTermNotOpen, core.RefusedChangePending:
		return target == ErrBusy
	case core.RefusedHalted:
		return target == ErrClosed
	}
	return false
}

// Result is the outcome of a successful command or read.
type Result struct {
	// Reply is what the state machine returned.
	Reply []byte
	// Index is the index of the command's entry. For a read, it is the last index applied to the state that answered.
	Index core.Index
	// Level is the level at which a read was served, which can be stronger than the one requested. For a Stale read,
	// Age is an upper bound on the age of the state: it has every write that was acknowledged that long ago. It is
	// AgeUnknown if the replica has not been up to date since it started.
	Level Level
	Age   time.Duration
	// Time is this replica's estimate of the log time (see core.Entry.Time), in ticks, when it served a read. In an
	// idle cluster it is later than the time of the last entry. For a linearizable read it is at least what the leader's
	// clock showed when the read began.
	Time uint64
	// Leader is used internally for transfers. To learn the new leader, use Server.SubmitTransfer.
	Leader core.ReplicaID
	// Forwarded is the address of the leader that answered, if Submit forwarded the command to it.
	Forwarded string
}

// Level is the consistency level of a read.
type Level uint8

const (
	// Linearizable reads see every write that was acknowledged before the read began. They use ReadIndex, which costs
	// the leader a round trip to a quorum.
	Linearizable Level = iota
	// Lease reads give the same guarantee without that round trip, provided that no clock runs faster than another by
	// more than Config.LeaseDriftPPM. Where no lease is available, they fall back to Linearizable.
	Lease
	// Stale reads are served from this replica's current state, however old, and need no leader.
	Stale
)

var levelNames = [...]string{"linearizable", "lease", "stale"}

// String returns "linearizable", "lease" or "stale".
func (l Level) String() string {
	if int(l) < len(levelNames) {
		return levelNames[l]
	}
	return "invalid"
}

// ParseLevel is the inverse of [Level.String]. The empty name means Linearizable.
func ParseLevel(name string) (Level, error) {
	for l, n := range levelNames {
		if n == name || name == "" {
			return Level(l), nil
		}
	}
	return 0, fmt.Errorf("unknown consistency %q: want linearizable, lease or stale", name)
}

type requestKind uint8

const (
	// The first three have the values of transport.RequestKind.
	requestPropose requestKind = iota
	requestChange
	requestTransfer
	requestResign
	// The following kinds are read-only.
	requestRead
	requestBarrier
	requestSnapshot
	requestInspect
	requestState
)

// request is an operation for the loop to execute. The fields that proposals and reads use come first, and share a cache
// line.
type request struct {
	// done is called exactly once, normally by the loop. It must not block.
	done  func(Result, error)
	data  []byte
	term  core.Term     // for a forwarded request: the only term in which it may be accepted
	since time.Duration // when the loop took it up, for a linearizable read or a proposal that is held
	kind  requestKind
	level Level
	// unanswered is used only by the auditor.
	unanswered bool

	age      time.Duration // Result.Age as of queued
	queued   time.Time
	time     uint64       // the log time when the loop took up a read
	clock    *leaderClock // the latest reading at that moment
	change   core.Change
	target   core.ReplicaID
	snapshot replica.SnapshotRequest
	inspect  func(*replica.Replica)
	state    func(replica.StateMachine)
}

// reuse prepares an answered request for a proposal or a read, and touches only their fields.
func (r *request) reuse(kind requestKind, data []byte, level Level) {
	r.kind, r.data, r.level, r.term, r.since = kind, cloneLarge(data), level, 0, 0
}

// changes reports whether the request can modify state.
func (r *request) changes() bool { return r.kind < requestRead }

// bytes returns the size that the request counts for in queue limits.
func (r *request) bytes() uint64 { return (&core.Entry{Data: r.data}).Bytes() }

// queuedBytes returns roughly the memory that a request other than a proposal occupies while it waits.
func (r *request) queuedBytes() uint64 { return uint64(len(r.data)) + 512 }

// Propose replicates a command, waits until this replica has applied it, and returns the state machine's reply. The
// command is copied.
//
// Only the leader accepts proposals. Other replicas return [ErrNotLeader]; use [Server.Submit] to have them forward the
// command. Under overload, Propose waits for its turn, and returns [ErrBusy] if ctx is done first or too many bytes are
// waiting. If ctx is done or leadership is lost after the command was queued, Propose returns [ErrUnknown]: the command may
// still be applied. After any other error it never will be.
func (s *Server) Propose(ctx context.Context, command []byte) (Result, error) {
	return s.executeData(ctx, requestPropose, command, Linearizable)
}

// Read runs a query against this replica's state machine at the given consistency level. Followers serve reads too. The
// query is copied. Except at level Stale, Read returns [ErrNotLeader] while no leader is known. At a founder's first
// start, it does so at every level until the other founders have answered or about two seconds have passed, and likewise
// while a [replica.Persistent] state machine is ahead of the log.
func (s *Server) Read(ctx context.Context, query []byte, level Level) (Result, error) {
	return s.executeData(ctx, requestRead, query, level)
}

// Barrier waits until this replica's state machine has applied every write that was acknowledged, by any replica,
// before the call. It works on followers too, and appends nothing to the log. It does not wait for a leader: it returns
// [ErrNotLeader] while none is known.
func (s *Server) Barrier(ctx context.Context) error {
	_, err := s.execute(ctx, request{kind: requestBarrier})
	return err
}

// State calls f with exclusive access to the state machine. f must be fast, and must not modify the state.
//
// The state may be as old as that of a Stale read; call [Server.Barrier] first to make it current. If ctx is done
// first, State returns its error; f may be running then, but is not called later. State returns [ErrNotLeader] while a
// [replica.Persistent] state machine is ahead of the log, until a leader has supplied the missing entries.
func (s *Server) State(ctx context.Context, f func(replica.StateMachine)) error {
	// The request stays queued after its caller has given up, and must not keep alive what f refers to.
	wanted := new(atomic.Pointer[func(replica.StateMachine)])
	wanted.Store(&f)
	defer wanted.Store(nil)
	_, err := s.execute(ctx, request{kind: requestState, state: func(m replica.StateMachine) {
		if f := wanted.Load(); f != nil {
			(*f)(m)
		}
	}})
	return err
}

// Change changes the membership; see [core.Change]. Only the leader accepts it. The errors are those of
// [Server.Propose], [ErrAddress], and a *[RefusedError] if the change is invalid or unsafe. Replicas may be added in any
// order, but a new ID must be above those of all removed members.
//
// A change can take several configuration entries: a new voter, for example, first catches up as a learner. Change
// returns once the first of them is committed. Use [Server.Status] to follow the rest. A learner that does not catch up
// delays the promotion of others by only a few election timeouts, unless they are to replace voters together.
func (s *Server) Change(ctx context.Context, change core.Change) error {
	change.Operations = slices.Clone(change.Operations)
	_, err := s.execute(ctx, request{kind: requestChange, change: change})
	return err
}

// Transfer transfers leadership to target or, if target is zero, to the most up-to-date voter. It returns once that
// replica is the leader. Only the leader accepts it. The errors are those of [Server.Propose], and a *[RefusedError] if
// no target can take over or the transfer is aborted.
func (s *Server) Transfer(ctx context.Context, target core.ReplicaID) error {
	_, err := s.execute(ctx, request{kind: requestTransfer, target: target})
	return err
}

// Configure changes this replica's limits and timeouts while it runs. The change is not persisted. See [core.Settings]
// for how to change the timeouts of a whole cluster safely.
func (s *Server) Configure(ctx context.Context, settings core.Settings) error {
	refused, err := inspect(ctx, s, func(r *replica.Replica) error { return r.Configure(settings) })
	return errors.Join(err, refused)
}

// Settings returns the current values of the settings that [Server.Configure] can change.
func (s *Server) Settings(ctx context.Context) (core.Settings, error) {
	return inspect(ctx, s, (*replica.Replica).Settings)
}

// inspect runs f on the loop, and returns its result. If ctx is done first, f may still be called later.
func inspect[T any](ctx context.Context, s *Server, f func(*replica.Replica) T) (found T, err error) {
	out := make(chan T, 1)
	if _, err = s.execute(ctx, request{kind: requestInspect, inspect: func(r *replica.Replica) { out <- f(r) }}); err == nil {
		found = <-out
	}
	return found, err
}

// call is a synchronous request. The loop owns it until the outcome is delivered; then it is reused.
type call struct {
	result   Result
	err      error
	answered chan struct{} // capacity 1
	slot     backpressure.Slot
	request  request
}

// takeCall returns an unused call. Each server has its own pool, because a channel must not leave its testing/synctest
// bubble.
func (s *Server) takeCall() *call {
	if c, ok := s.calls.Get().(*call); ok {
		return c
	}
	c := &call{answered: make(chan struct{}, 1)}
	c.request.done = func(result Result, err error) {
		s.inbox.auditor.deliver(&c.request)
		c.slot.Release(err == nil)
		c.result, c.err = result, err
		c.result.Reply = bytes.Clone(result.Reply)
		c.answered <- struct{}{}
	}
	return c
}

// execute queues a request, and waits for its outcome. It copies r.data, and sets r.done.
func (s *Server) execute(ctx context.Context, r request) (Result, error) {
	c := s.takeCall()
	r.data, r.done = cloneLarge(r.data), c.request.done
	c.request = r
	return s.await(ctx, c)
}

// executeData is like execute, but cheaper, for a proposal or a read.
func (s *Server) executeData(ctx context.Context, kind requestKind, data []byte, level Level) (Result, error) {
	c := s.takeCall()
	c.request.reuse(kind, data, level)
	return s.await(ctx, c)
}

// await queues the call's request, and waits for its outcome.
func (s *Server) await(ctx context.Context, c *call) (result Result, err error) {
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	changes := c.request.changes()
	c.slot, err = s.awaitOwnSlot(ctx, &c.request)
	if err != nil {
		return Result{}, err
	}
	if err := s.inbox.add(&c.request); err != nil {
		c.slot.Release(false)
		return Result{}, err
	}
	select {
	case <-c.answered:
		result, err = c.result, c.err
		c.result.Reply, c.request.data = nil, nil
		if c.request.kind > requestBarrier { // let go of its function
			c.request = request{done: c.request.done}
		}
		s.calls.Put(c)
		return result, err
	case <-ctx.Done():
		if changes {
			return Result{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		}
		return Result{}, ctx.Err()
	}
}
