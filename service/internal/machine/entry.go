package machine

import (
	"encoding/binary"
	"math/rand/v2"
	"time"
	"unsafe"

	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Entry is what an operation gets to know about its log entry; see service.Entry.
type Entry struct {
	Index   uint64
	Time    time.Duration
	Version uint32
	Date    time.Time
	Scope   *Scope
	// Decoded, if not nil, may change the argument before the operation gets it; see offsets.go.
	Decoded func(argument values.Pointer)
	// Returned, if not nil, gets the result of the operation before that is encoded. It is for package servicetest.
	Returned func(result values.Pointer)
}

// stamp is what the proposer of a command chooses for all replicas. The zero value stands for an entry without one.
type stamp struct {
	date int64 // Unix time in nanoseconds
	seed [2]uint64
}

const stampBytes = 1 + 3*8

func (s stamp) prepend(command []byte) []byte {
	b := append(make([]byte, 0, stampBytes+len(command)), kindStamp)
	for _, word := range [...]uint64{uint64(s.date), s.seed[0], s.seed[1]} {
		b = binary.LittleEndian.AppendUint64(b, word)
	}
	return append(b, command...)
}

// Stamp returns a command with this machine's date and a new seed. Propose it only once the library revision is in
// effect.
func Stamp(command []byte) []byte {
	return stamp{time.Now().UnixNano(), [2]uint64{rand.Uint64(), rand.Uint64()}}.prepend(command)
}

// StampWith is Stamp for a simulation.
func StampWith(date time.Time, seed uint64, command []byte) []byte {
	return stamp{date.UnixNano(), [2]uint64{seed}}.prepend(command)
}

// cutStamp separates a command from its stamp, if it has one.
func cutStamp(command []byte) (s stamp, rest []byte) {
	if len(command) < stampBytes || command[0] != kindStamp {
		return s, command
	}
	word := binary.LittleEndian.Uint64
	return stamp{int64(word(command[1:])), [2]uint64{word(command[9:]), word(command[17:])}}, command[stampBytes:]
}

// blankTimer is a TimerCommand that awaits its stamp.
var blankTimer = stamp{}.prepend(TimerCommand)

// StampDue is called by the leader's replica when it proposes the command from Due. It does not use the state.
func (*Machine) StampDue(command []byte) []byte {
	if _, rest := cutStamp(command); len(rest) < len(command) {
		return Stamp(rest)
	}
	return command
}

// calendar is the date of the last entry, and that entry's log time. It is replicated.
type calendar struct {
	date int64 // zero: no entry has had a stamp
	time time.Duration
}

// setBackMin is how far a stamp must lie in the past to take the date back. Smaller steps come from commands that overtake
// each other. Without the larger ones, a single command from a replica with a wrong year would stop the date permanently.
const setBackMin = time.Hour

// advance moves to the next entry. One without a stamp is dated by the log time that has passed.
func (c *calendar) advance(s stamp, now time.Duration) {
	switch {
	case s.date == 0 && c.date == 0:
		return
	case s.date == 0:
		c.date += int64(max(now-c.time, 0))
	case s.date > c.date || s.date < c.date-int64(setBackMin):
		c.date = s.date
	}
	c.time = now
}

// Scope is what the code of a service can use while one entry is being applied: its random numbers and its events. An
// Entry that was kept beyond that behaves like one without a scope, as it does after a restore.
type Scope struct {
	mark   byte // must be first; see ScopeRef
	index  uint64
	seed   [3]uint64
	random *rand.Rand // nil until it is used
	events []Event
}

// ScopeRef refers to a Scope from a service.Entry. A command may print its entry into the state, and package fmt would
// print a pointer as an address, which differs between replicas. So the reference is a string whose only byte is the
// scope's mark. The empty string refers to no scope; any other must come from Ref.
type ScopeRef string

// Ref returns a reference to s, which may be nil.
func (s *Scope) Ref() ScopeRef {
	if s == nil {
		return ""
	}
	return ScopeRef(unsafe.String(&s.mark, 1))
}

// Scope is the inverse of Ref.
func (r ScopeRef) Scope() *Scope {
	if r == "" {
		return nil
	}
	return (*Scope)(unsafe.Pointer(unsafe.StringData(string(r))))
}

// Rand returns the random numbers of the entry at index. s may be nil.
func (s *Scope) Rand(index uint64) *rand.Rand {
	if s == nil || s.index != index {
		s = &Scope{index: index}
	}
	if s.random == nil {
		var key [32]byte
		for i, word := range [...]uint64{index, s.seed[0], s.seed[1], s.seed[2]} {
			binary.LittleEndian.PutUint64(key[8*i:], word)
		}
		s.random = rand.New(rand.NewChaCha8(key))
	}
	return s.random
}

// Emit adds an event to the entry at index. s may be nil.
func (s *Scope) Emit(index uint64, e Event) {
	if s != nil && s.index == index {
		s.events = append(s.events, e)
	}
}

// begin returns the Entry of a command, and the command without its stamp.
func (m *Machine) begin(index, now uint64, command []byte) (Entry, []byte) {
	var s stamp
	if m.Revised() || m.RevisionOf(command) != 0 { // before that, a stamp is as malformed as it is to older builds
		s, command = cutStamp(command)
	}
	m.scope = Scope{mark: '-', index: index, seed: [3]uint64{s.seed[0], s.seed[1], m.HistoryID}}
	e := Entry{Index: index, Time: time.Duration(now) * m.tick, Scope: &m.scope, Decoded: m.afterDecoding()}
	e.Version, _ = m.Versions()
	m.feed.calendar.advance(s, e.Time)
	if m.feed.calendar.date != 0 {
		e.Date = time.Unix(0, m.feed.calendar.date).UTC()
	} else if !m.Founded.IsZero() {
		e.Date = m.Founded.Add(e.Time)
	}
	return e, command
}

// end publishes the events of the entry, and wakes the waiting queries.
func (m *Machine) end() {
	if m.unexecuted != nil || (len(m.scope.events) > 0 && m.Err() != nil) { // the replica halts, and what it has done may be wrong
		return
	}
	for _, e := range m.scope.events {
		if e.Err != nil {
			m.Logger.Error(LostEvent, "stream", e.Stream, "index", m.scope.index, "error", e.Err)
		}
	}
	m.feed.publish(m.scope.index, m.scope.events)
}

// LostEvent describes the mistake that Event.Err reports.
const LostEvent = "an event cannot be encoded, so the watchers of its stream are told that it was compacted"

// Emitted returns the events of the last Apply.
func (m *Machine) Emitted() []Event { return m.scope.events }

// Feed returns what waiting clients observe. It may be used concurrently with the machine.
func (m *Machine) Feed() *Feed { return m.feed }
