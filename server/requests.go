package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The errors of requests. Match them with errors.Is; a *RefusedError says more.
var (
	// ErrNotLeader: another replica leads, or none does. The request had no effect.
	ErrNotLeader = errors.New("server: this replica does not lead")
	// ErrBusy: too much is waiting already, perhaps for a disk, or an earlier change of members is. The request had no effect.
	ErrBusy = errors.New("server: busy")
	// ErrUnknown: the request may take effect, at most once, or may never do so.
	ErrUnknown = errors.New("server: outcome unknown")
	// ErrClosed: this server has been closed, or has failed.
	ErrClosed = errors.New("server: closed")
)

// RefusedError says that a request had no effect, and never will have.
type RefusedError struct {
	Reason core.RefusalReason
	// Leader is who may be asked instead, and Address where it is; zero and "": unknown.
	Leader  core.ReplicaID
	Address string
}

func (e *RefusedError) Error() string {
	if e.Leader == 0 {
		return fmt.Sprintf("server: refused: %v", e.Reason)
	}
	return fmt.Sprintf("server: refused: %v; replica %d leads, at %s", e.Reason, e.Leader, e.Address)
}

// Is makes errors.Is find ErrNotLeader and ErrBusy.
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

// Result is what the state machine replied.
type Result struct {
	Reply []byte
	// Index is that of the command's entry, or for a read that of the last entry in the state that answered it.
	Index core.Index
	// Level is how recent the state was that answered a read, and Age, for Stale, how long ago this replica has heard
	// from a leader: so old the state is at least.
	Level Level
	Age   time.Duration
	// Time is the log time by this replica's clock when it answered a read: later than that of the state if nothing was proposed
	// since. On a follower it may lag by the time that a message takes.
	Time uint64
	// Leader is the new leader after a transfer.
	Leader core.ReplicaID
	// Forwarded is the address of the leader that answered, if Submit forwarded the command to it.
	Forwarded string
}

// Level says how recent the state must be that answers a read.
type Level uint8

const (
	// Linearizable: it has everything that was acknowledged to anyone before the read.
	Linearizable Level = iota
	// Lease: the same, without asking other replicas, as long as no clock runs faster than another by more than
	// Config.LeaseDriftPPM. Where there is no lease, it is Linearizable.
	Lease
	// Stale: what this replica has, however old.
	Stale
)

var levelNames = [...]string{"linearizable", "lease", "stale"}

func (l Level) String() string {
	if int(l) < len(levelNames) {
		return levelNames[l]
	}
	return "invalid"
}

// ParseLevel returns the level with that name; "" is Linearizable.
func ParseLevel(name string) (Level, error) {
	for l, n := range levelNames {
		if n == name || name == "" {
			return Level(l), nil
		}
	}
	return 0, fmt.Errorf("no consistency %q: there are linearizable, lease and stale", name)
}

type requestKind uint8

const (
	// The values of the first three are part of protocol 2.
	requestPropose requestKind = iota
	requestChange
	requestTransfer
	requestResign
	// Those from here on change nothing.
	requestRead
	requestBarrier
	requestSnapshot
	requestLook
	requestState
)

// request is something asked of the replica.
type request struct {
	kind   requestKind
	level  Level
	age    time.Duration
	time   uint64 // Result.Time
	data   []byte
	change core.Change
	target core.ReplicaID
	term   core.Term  // of a forwarded request: the only one in which it may be accepted
	upto   core.Index // what a snapshot must have
	look   func(*replica.Replica)
	state  func(replica.StateMachine)
	// done is called once, by the loop or, if that has ended, by the one who asks, and must not wait for anything.
	done func(Result, error)
}

// changes reports whether the request may change anything.
func (r *request) changes() bool { return r.kind < requestRead }

// bytes is the size of the request, as the bounds on queues count it.
func (r *request) bytes() uint64 { return (&core.Entry{Data: r.data}).Bytes() }

// Propose replicates a command and returns the reply of this replica's state machine. Only the leader accepts it; see
// Submit. The command is copied. If ctx is done or leadership is lost first, Propose returns ErrUnknown: the command
// may still be applied.
func (s *Server) Propose(ctx context.Context, command []byte) (Result, error) {
	return s.ask(ctx, request{kind: requestPropose, data: bytes.Clone(command)})
}

// ProposeAsync is Propose for callers who do not wait: done gets the outcome, unless the returned error says that there
// is none to come. It is called on the goroutine that drives the replica: it must be quick and wait for nothing. The reply
// is borrowed for the call.
func (s *Server) ProposeAsync(command []byte, done func(Result, error)) error {
	return s.inbox.add(&request{kind: requestPropose, data: bytes.Clone(command), done: done})
}

// Read asks the state machine a question. Every replica answers, whether it leads or not.
func (s *Server) Read(ctx context.Context, query []byte, level Level) (Result, error) {
	return s.ask(ctx, request{kind: requestRead, data: bytes.Clone(query), level: level})
}

// Barrier returns when this replica's state machine has applied everything that was acknowledged to anyone before.
func (s *Server) Barrier(ctx context.Context) error {
	_, err := s.ask(ctx, request{kind: requestBarrier})
	return err
}

// State calls f with the state machine, while nobody else uses it: f must be quick, and change nothing. The state may be as old as with
// Stale; after a Barrier it has everything that was acknowledged before that. If ctx ends first, f may still be called later.
func (s *Server) State(ctx context.Context, f func(replica.StateMachine)) error {
	_, err := s.ask(ctx, request{kind: requestState, state: f})
	return err
}

// Change changes the members, as core.Change says. It returns when the first of the configurations that it needs is
// committed; Status shows the rest.
func (s *Server) Change(ctx context.Context, change core.Change) error {
	change.Operations = slices.Clone(change.Operations)
	_, err := s.ask(ctx, request{kind: requestChange, change: change})
	return err
}

// Transfer hands leadership to target or, if target is zero, to the voter that is most up to date. It returns when that
// one leads.
func (s *Server) Transfer(ctx context.Context, target core.ReplicaID) error {
	_, err := s.ask(ctx, request{kind: requestTransfer, target: target})
	return err
}

// Configure changes what may be changed while the replica runs; core.Settings says how to change the ticks of a whole
// cluster.
func (s *Server) Configure(ctx context.Context, settings core.Settings) error {
	refused, err := look(ctx, s, func(r *replica.Replica) error { return r.Configure(settings) })
	return errors.Join(err, refused)
}

// Settings returns what Configure may change, as it is.
func (s *Server) Settings(ctx context.Context) (core.Settings, error) {
	return look(ctx, s, (*replica.Replica).Settings)
}

// look returns what f finds while nothing else uses the replica. If ctx ends first, f may still be called later.
func look[T any](ctx context.Context, s *Server, f func(*replica.Replica) T) (found T, err error) {
	told := make(chan T, 1)
	if _, err = s.ask(ctx, request{kind: requestLook, look: func(r *replica.Replica) { told <- f(r) }}); err == nil {
		found = <-told
	}
	return found, err
}

// call is a request whose caller waits. It is used again once the outcome is there; until then the loop has it.
type call struct {
	request request
	told    chan outcome // has room for one
}

type outcome struct {
	result Result
	err    error
}

// takeCall returns one that nobody uses. Each server has its own: a channel must not leave the bubble of a test (testing/synctest).
func (s *Server) takeCall() *call {
	if c, ok := s.calls.Get().(*call); ok {
		return c
	}
	c := &call{told: make(chan outcome, 1)}
	c.request.done = func(result Result, err error) {
		result.Reply = bytes.Clone(result.Reply)
		c.told <- outcome{result, err}
	}
	return c
}

// ask waits for the outcome of a request, which has no done of its own.
func (s *Server) ask(ctx context.Context, r request) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	c := s.takeCall()
	r.done = c.request.done
	c.request = r
	if err := s.inbox.add(&c.request); err != nil {
		s.calls.Put(c)
		return Result{}, err
	}
	select {
	case o := <-c.told:
		c.request = request{done: r.done}
		s.calls.Put(c)
		return o.result, o.err
	case <-ctx.Done():
		if r.changes() {
			return Result{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
		}
		return Result{}, ctx.Err()
	}
}
