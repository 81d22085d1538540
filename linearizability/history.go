package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
)

// Outcome is what the client of an operation knows about it.
type Outcome uint8

const (
	// OutcomeUnknown: no answer came. The operation may take effect at any time
	// after its call, also long after the client has given up, or never.
	OutcomeUnknown Outcome = iota
	// OutcomeKnown: Output is the answer. The operation took effect between call
	// and return.
	OutcomeKnown
	// OutcomeRefused: the client received an answer saying that the operation did not take effect and never will.
	OutcomeRefused

	outcomeEnd
)

var outcomeNames = [...]string{"unknown", "known", "refused"}

func (o Outcome) String() string {
	if o < outcomeEnd {
		return outcomeNames[o]
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}

// Moment is the time of a call or a return. Event defines the order: it is the unique position, from 1, among all calls
// and returns of a history. Nanos is only for display, and several moments may share it. The zero Moment means never.
type Moment struct {
	Nanos uint64 // virtual time
	Event uint64
}

// PointKind says how an operation is tied to the log.
type PointKind uint8

const (
	// PointNone: the operation is not known to have taken effect.
	PointNone PointKind = iota
	// PointWrite: the operation is the entry at Index.
	PointWrite
	// PointRead: the operation has no entry, and was answered from the state after the
	// entry at Index and before the next.
	PointRead
)

// Point is where in the log an operation took effect. The client cannot know it, but the
// simulator does.
type Point struct {
	Kind  PointKind
	Index uint64
	// Time is the log time of the state at Index, in ticks. It is 0 unless History.Passed recorded one.
	Time uint64
}

// Operation is one request of a client and its result. Retries within a session are one
// operation, called at the first try; a retry without a session is another operation, since
// it may take effect a second time.
type Operation struct {
	Client  int
	Outcome Outcome
	Point   Point
	// Again is the index at which the operation took effect a second time, which
	// it never should; 0 if it did not.
	Again uint64
	Call  Moment
	// Return is when the client got its answer or gave up waiting, which says
	// nothing about when an operation of unknown outcome takes effect.
	Return Moment
	Input  []byte
	Output []byte // not nil if and only if the outcome is known
}

// OpID identifies an operation of a history by its position in the order of the calls.
type OpID int

// History records operations in the order of their calls. It only grows, and keeps its own
// copies of inputs and outputs. The zero History is empty and ready to use.
//
// Its methods are safe for concurrent use. The order of the method calls defines the order of events. If a client calls
// Call before it sends anything, and Return after the answer has arrived, no operation looks shorter than it was. Times
// are only for display. A time earlier than the latest so far, as can happen when two goroutines read one clock, is
// replaced by the latest.
//
// Op, Operations, the checks and the pictures read the operations in place: use them only
// after the recording has ended. Write and Len may be used at any time.
type History struct {
	mu     sync.Mutex
	ops    []Operation
	events uint64
	nanos  uint64
	bytes  []byte // inputs and outputs; older slices may point into earlier arrays
	points bool
	passed []passed
}

// passed records that the entry at index advanced the log time to time.
type passed struct{ index, time uint64 }

// Grow preallocates capacity for n more operations.
func (h *History) Grow(n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = slices.Grow(h.ops, n)
}

// Call records that client, any small number, sends input at the time nanos. The outcome is
// unknown until something else is recorded about the operation.
func (h *History) Call(client int, nanos uint64, input []byte) OpID {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, Operation{Client: client, Call: h.moment(nanos), Input: h.keep(input)})
	return OpID(len(h.ops) - 1)
}

// Return records the answer. If an answer leaves open whether the operation took effect,
// call GiveUp instead.
func (h *History) Return(id OpID, nanos uint64, output []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	op := h.close(id, nanos)
	op.Outcome = OutcomeKnown
	op.Output = h.keep(output)
}

// Refuse records a definite refusal: the operation did not take effect and never will.
func (h *History) Refuse(id OpID, nanos uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.close(id, nanos).Outcome = OutcomeRefused
}

// GiveUp records that the client no longer waits. The outcome stays unknown.
func (h *History) GiveUp(id OpID, nanos uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.close(id, nanos)
}

// Wrote records that the operation is the entry at index and was applied there. Do not
// record an entry that the session table kept from being applied. Recording the same
// index again, as each replica applies it, is harmless; another index is a violation that
// Points reports.
func (h *History) Wrote(id OpID, index uint64) { h.point(id, Point{Kind: PointWrite, Index: index}) }

// Read records that the operation was answered from the state after the entry
// at index, without an entry of its own.
func (h *History) Read(id OpID, index uint64) { h.point(id, Point{Kind: PointRead, Index: index}) }

// Passed records that the entry at index advanced the state machine's log time to time, whether or not a client
// proposed that entry. Indexes and times must increase from call to call. Points recorded later at or after this index
// carry that time, which a Timed model needs.
func (h *History) Passed(index, time uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.passed = append(h.passed, passed{index, time})
}

// timeAt returns the log time of the state after the entry at index.
func (h *History) timeAt(index uint64) uint64 {
	if n := len(h.passed); n > 0 && h.passed[n-1].index <= index { // nearly always
		return h.passed[n-1].time
	}
	i, found := slices.BinarySearchFunc(h.passed, index, func(p passed, index uint64) int { return cmp.Compare(p.index, index) })
	switch {
	case found:
		return h.passed[i].time
	case i > 0:
		return h.passed[i-1].time
	}
	return 0
}

// HasPoints reports whether any operation has a point, so that Points can check the history.
func (h *History) HasPoints() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.points
}

// Len returns the number of operations.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.ops)
}

// Op returns an operation. It is valid until the history next changes.
func (h *History) Op(id OpID) *Operation { return &h.ops[id] }

// Operations returns all operations, by OpID. They are valid until the history
// next changes.
func (h *History) Operations() []Operation { return h.ops }

func (h *History) moment(nanos uint64) Moment {
	h.nanos = max(h.nanos, nanos)
	h.events++
	return Moment{Nanos: h.nanos, Event: h.events}
}

func (h *History) close(id OpID, nanos uint64) *Operation {
	op := &h.ops[id]
	if op.Return.Event != 0 {
		panic(fmt.Sprintf("linearizability: operation %d of c%d ends twice", id, op.Client))
	}
	op.Return = h.moment(nanos)
	return op
}

func (h *History) point(id OpID, p Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.points = true
	p.Time = h.timeAt(p.Index)
	op := &h.ops[id]
	switch {
	case op.Point.Kind == PointNone:
		op.Point = p
	case op.Point != p && op.Again == 0:
		op.Again = p.Index
	}
}

// keep allocates memory in blocks that grow by the factor keepGrowth, so that a file with many keys does not need a full
// block for each.
const (
	keepBytesMin = 64
	keepBytesMax = 64 << 10
	keepGrowth   = 4
)

// keep copies b. The result is never nil.
func (h *History) keep(b []byte) []byte {
	if cap(h.bytes)-len(h.bytes) < len(b) || h.bytes == nil {
		block := min(keepGrowth*cap(h.bytes), keepBytesMax)
		h.bytes = make([]byte, 0, max(block, keepBytesMin, len(b)))
	}
	n := len(h.bytes)
	h.bytes = append(h.bytes, b...)
	return h.bytes[n:len(h.bytes):len(h.bytes)]
}
