package audit

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// An Observer checks what a replica claims against the world around it. The replica calls it on its event loop, before
// the claim has any effect.
type Observer interface {
	// Sending announces a message. acknowledged is the last entry that it declares durable, or zero. The term of that
	// entry is zero if the entry has been compacted.
	Sending(m *core.Message, acknowledged core.EntryID)
	// Persisted reports that the replica, in a term, counts its log as durable up to an entry.
	Persisted(term core.Term, last core.EntryID)
	// Replying announces the reply to a command, which a majority of these voters must have made durable.
	Replying(entry core.EntryID, voters []core.ReplicaID)
	// Answered passes the error of a request that the replica had queued, or nil, and how long the answer has taken. Any
	// goroutine may call it.
	Answered(err error, took time.Duration)
	// Reported passes the status at the end of each iteration, once its events have been sent. It must not keep st.
	Reported(st *core.Status)
	// Configured passes the latest configuration at the end of each iteration, and whether the state machine has a snapshot
	// to restore. At a leader, silent has the peers that it has excluded, or has not heard from for an election timeout. It
	// must not modify c.
	Configured(c *core.Configuration, restoring bool, silent []core.ReplicaID)
	// Restoring announces that the state machine restores a snapshot. It is called on the state machine's goroutine, and may
	// take a while.
	Restoring()
	// Applied reports that the state machine has applied the entries up to index, or has restored a snapshot of them. It
	// is called on the state machine's goroutine.
	Applied(index core.Index)
	// Saved passes a snapshot with data that the replica has saved. It is called on the goroutine that saves it.
	Saved(index core.Index, data []byte)
	// Stopping announces that the loop has run for the last time. It may take a while, in which inputs still arrive.
	Stopping()
	// Malformed reports a frame from a peer that cannot be decoded. It is called on the connection's goroutine.
	Malformed(from core.ReplicaID, err error)
	// Broken reports a violation. Any goroutine may call it.
	Broken(rule Rule, detail string)
}

// A Rule is something that a replica checks by itself while it is audited.
type Rule int

const (
	// OneAnswer requires exactly one answer to every request that the replica has accepted, and in the term that
	// a forwarded one names.
	OneAnswer Rule = iota
	// Accounting requires that counters match the content of their queues, and stay within their bounds.
	Accounting
)

// Trail is the audit of one start of a replica. It is safe for concurrent use.
type Trail struct {
	Observer
	// Overlooked returns the work that no goroutine is going to do, or "". It may be called only while all goroutines
	// are blocked. The replica sets it when it starts.
	Overlooked func() string
	// Applying, if not nil, gets each batch of entries before the state machine does, on the state machine's goroutine.
	Applying func(entries []core.Entry)
	// TimersPaused, if not nil, is true while the timer of a replica.Timed state machine must come to rest.
	TimersPaused *atomic.Bool
	// TimeRecordsPaused, if not nil, is true while a leader must not record the log time.
	TimeRecordsPaused *atomic.Bool

	mu      sync.Mutex
	gauges  Gauges
	budgets []budget
	tickets Ticket
	open    map[Ticket]accepted
}

// A Ticket identifies an accepted request.
type Ticket uint64

type accepted struct {
	what string
	at   time.Time
}

// NewTrail returns the audit for one start of a replica.
func NewTrail(o Observer) *Trail {
	return &Trail{Observer: o, open: map[Ticket]accepted{}}
}

// Require reports a violation of a rule unless ok is true. want says what should hold.
func (t *Trail) Require(rule Rule, ok bool, want string) {
	if !ok {
		t.Broken(rule, "it is not true that "+want)
	}
}

// Accept records a request.
func (t *Trail) Accept(what string) Ticket {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tickets++
	t.open[t.tickets] = accepted{what, time.Now()}
	return t.tickets
}

// Answer records the answer to a request, and reports a violation if it is not the first.
func (t *Trail) Answer(ticket Ticket, err error) {
	t.mu.Lock()
	request, first := t.open[ticket]
	delete(t.open, ticket)
	t.mu.Unlock()
	t.Require(OneAnswer, first, "a request is answered only once")
	if first {
		t.Answered(err, time.Since(request.at))
	}
}

// Unanswered returns an error about the oldest request that has waited for at least age, or nil.
func (t *Trail) Unanswered(age time.Duration) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.open) == 0 {
		return nil
	}
	if r := t.open[slices.Min(slices.Collect(maps.Keys(t.open)))]; time.Since(r.at) >= age {
		return fmt.Errorf("%s was accepted %v ago, and is the oldest of %d without an answer", r.what, time.Since(r.at), len(t.open))
	}
	return nil
}
