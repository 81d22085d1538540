package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"sort"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/netsim"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// A run is identified by the hash of its trace: a few fixed words for each thing that
// happens, folded in order. Text is made only for a listener. What follows from the rest,
// such as that a message left and was lost on its way, goes only to the listener, and is
// not in the hash.

// TraceKind says what happened, and what the four words of a TraceEvent mean.
type TraceKind uint8

const (
	TraceTick     TraceKind = iota // ticks delivered to a replica
	TraceDeliver                   // a message arrived
	TraceDamaged                   // a damaged packet arrived and was dropped
	TraceUnheard                   // a packet arrived at a replica that is down
	TraceSubmit                    // a write was appended
	TraceDurable                   // writes became durable
	TraceTask                      // the state machine did a piece of work
	TraceRole                      // role, term or leader changed
	TraceStart                     // a replica started
	TraceDown                      // a replica went down
	TracePause                     // a process stopped for a while, or went on
	TraceFault                     // a fault began
	TraceFaultEnd                  // a fault ended
	TraceCall                      // a client began an operation
	TraceAttempt                   // a client sent a request
	TraceRequest                   // a request arrived at a replica
	TraceAnswer                    // a replica answered
	TraceReturn                    // a client got an answer that ends the operation
	TraceGiveUp                    // a client gave up
	TraceCut                       // a client heard that its connection was cut
	TraceMembers                   // the latest configuration in a replica's log has changed
	TraceTold                      // a replica reported a core.Event, which an operator may want to know
	TraceAsk                       // a request of the operator arrived
	TraceAnswered                  // a replica answered a request of the operator
	TraceSettings                  // a replica was told new limits and timeouts
	TracePhase                     // the run entered its next phase
	TraceFailure                   // a violation was found
	TraceDirected                  // a step of the schedule was done, or ended

	// For the listener only, and not in the hash.
	TraceSend    // a message left, and will arrive
	TraceHeld    // a message left, and a clog holds it
	TraceRelease // a clog let go of a message
	TraceLost    // a message, request or answer will not arrive
	traceKinds
)

// traceFields names the words of each kind, as the JSON has them. An empty
// name is a word that is not used.
var traceFields = [traceKinds]struct {
	name   string
	fields [4]string
}{
	TraceTick:     {"tick", [4]string{"ticks", "jitter"}},
	TraceDeliver:  {"deliver", [4]string{"from"}},
	TraceDamaged:  {"damaged", [4]string{"from", "bytes"}},
	TraceUnheard:  {"unheard", [4]string{"from", "bytes"}},
	TraceSubmit:   {"submit", [4]string{"write", "entries", "last", "term"}},
	TraceDurable:  {"durable", [4]string{"write"}},
	TraceTask:     {"task", [4]string{"task", "index", "work", "digest"}},
	TraceRole:     {"role", [4]string{"role", "term", "leader", "commit"}},
	TraceStart:    {"start", [4]string{"boot", "last", "term", "snapshot"}},
	TraceDown:     {"down", [4]string{"why", "lost"}},
	TracePause:    {"pause", [4]string{"paused"}},
	TraceFault:    {"fault", [4]string{"fault", "slot", "", "nanos"}},
	TraceFaultEnd: {"fault-end", [4]string{"fault", "slot"}},
	TraceCall:     {"call", [4]string{"client", "operation", "read"}},
	TraceAttempt:  {"attempt", [4]string{"client", "operation", "attempt"}},
	TraceRequest:  {"request", [4]string{"client", "operation", "read"}},
	TraceAnswer:   {"answer", [4]string{"client", "operation", "answer", "index"}},
	TraceReturn:   {"return", [4]string{"client", "operation", "outcome", "index"}},
	TraceGiveUp:   {"give-up", [4]string{"client", "operation", "attempts"}},
	TraceCut:      {"cut", [4]string{"client", "operation"}},
	TraceMembers:  {"members", [4]string{"index", "voters", "outgoing", "learners"}},
	TraceTold:     {"told", [4]string{"event", "about"}},
	TraceAsk:      {"ask", [4]string{"request", "tag", "target"}},
	TraceAnswered: {"answered", [4]string{"request", "tag", "answer", "what"}},
	TraceSettings: {"settings", [4]string{"election", "heartbeat", "everywhere", "reads"}},
	TracePhase:    {"phase", [4]string{"phase"}},
	TraceFailure:  {"failure", [4]string{"verdict"}},
	TraceDirected: {"directed", [4]string{"line", "do", "replicas", "peers"}},
	TraceSend:     {"send", [4]string{"to"}},
	TraceHeld:     {"held", [4]string{"to"}},
	TraceRelease:  {"release", [4]string{"to"}},
	TraceLost:     {"lost", [4]string{"to"}},
}

// forProgramsOnly reports whether a field tells a person nothing: JSON has it, and text
// does not.
func forProgramsOnly(field string) bool { return field == "slot" || field == "tag" || field == "nanos" }

func (k TraceKind) String() string {
	if k < traceKinds {
		return traceFields[k].name
	}
	return "unknown"
}

// TraceEvent is one thing that happened.
type TraceEvent struct {
	Step    uint64 // the number of the event in which it happened
	At      uint64 // virtual time, nanoseconds
	Tick    uint64 // ticks by the clock of the replica
	Replica int    // position, from 0; -1: none
	Kind    TraceKind
	Words   [4]uint64
	// Lasts reports whether a fault goes on until its TraceFaultEnd.
	Lasts bool
	// Message is the message that was sent, held, released, lost, delivered or unheard,
	// or nil. It is valid only during the call.
	Message *core.Message
	// Detail says what the words do not: which replicas a fault hits and how, what a
	// client asks for, when a message arrives or why it is lost.
	Detail string
	// Core is the core of the replica, or nil if its process does not run. It is only to be
	// looked at, and goes on changing after the call.
	Core *core.Raft
}

// Field returns the word that has this name in JSON. It panics if the kind has no such
// field.
func (e *TraceEvent) Field(name string) uint64 {
	i := slices.Index(traceFields[e.Kind].fields[:], name)
	if i < 0 {
		panic(fmt.Sprintf("sim: an event of kind %v has no field %q", e.Kind, name))
	}
	return e.Words[i]
}

// emit adds what happened to the hash, and passes it to the listener.
func (w *world) emit(kind TraceKind, replica int, a, b, c, d uint64) {
	w.fold(kind, replica, a, b, c, d)
	if w.sink != nil || inTimeline(kind, a) {
		w.publish(TraceEvent{Kind: kind, Replica: replica, Words: [4]uint64{a, b, c, d}})
	}
}

// emitWith is emit with a Detail, which is made only if it is needed.
func (w *world) emitWith(kind TraceKind, replica int, a, b, c, d uint64, detail func() string) {
	w.fold(kind, replica, a, b, c, d)
	if w.sink != nil || inTimeline(kind, a) {
		w.publish(TraceEvent{Kind: kind, Replica: replica, Words: [4]uint64{a, b, c, d}, Detail: detail()})
	}
}

// emitFault is emit for a fault. lasts is TraceEvent.Lasts.
func (w *world) emitFault(replica int, a, b, c, d uint64, lasts bool, what string) {
	w.fold(TraceFault, replica, a, b, c, d)
	w.publish(TraceEvent{Kind: TraceFault, Replica: replica, Words: [4]uint64{a, b, c, d}, Lasts: lasts, Detail: what})
}

func (w *world) fold(kind TraceKind, replica int, a, b, c, d uint64) {
	h := digest.Word(w.hash, uint64(kind)|uint64(uint8(replica))<<8|w.now<<16)
	h = digest.Word(h, a)
	h = digest.Word(h, b)
	h = digest.Word(h, c)
	w.hash = digest.Word(h, d)
}

// tell passes an event to the listener, and keeps it if it belongs to the story.
func (w *world) publish(e TraceEvent) {
	e.Step, e.At = w.steps, w.now
	if e.Replica >= 0 {
		e.Tick = w.hosts[e.Replica].clock.Delivered
	}
	if inTimeline(e.Kind, e.Words[0]) {
		w.timeline.add(&e)
	}
	if w.sink != nil {
		w.published = e
		if e.Replica >= 0 && w.hosts[e.Replica].replica != nil {
			w.published.Core = w.hosts[e.Replica].replica.Core()
		}
		w.sink(&w.published)
	}
}

// tellSent reports what becomes of a message that a replica has just sent: when it
// arrives, or that the network holds it or has lost it.
func (w *world) traceSent(from int, m *core.Message, arrivals []netsim.Delivery) {
	e := TraceEvent{Kind: TraceSend, Replica: from, Words: [4]uint64{uint64(m.To)}, Message: m}
	switch {
	case len(arrivals) > 0:
		e.Detail = show.Arrivals(arrivals)
	case w.network.Holds():
		e.Kind = TraceHeld
	default:
		e.Kind, e.Detail = TraceLost, w.network.Lost().String()
	}
	w.publish(e)
}

// tellReleased reports that a clog let go of a packet.
func (w *world) traceReleased(r *netsim.Released) {
	p := &w.packets.slots[r.Handle]
	e := TraceEvent{
		Kind: TraceRelease, Replica: int(p.from), Words: [4]uint64{uint64(r.To) + 1},
		Detail: show.Arrivals([]netsim.Delivery{r.Delivery}),
	}
	if wire.DecodeMessage(p.bytes, &w.shown) == nil {
		e.Message = &w.shown
	}
	w.publish(e)
}

// emitUnheard is emit for a packet that arrives at a replica that is down.
func (w *world) emitUnheard(at int, p *packet) {
	w.fold(TraceUnheard, at, uint64(p.from)+1, uint64(len(p.bytes)), 0, 0)
	if w.sink == nil {
		return
	}
	if p.kind == packetRequest {
		w.traceLost(at, fmt.Sprintf("request of c%d: the replica is down", p.from))
		return
	}
	e := TraceEvent{Kind: TraceUnheard, Replica: at, Words: [4]uint64{uint64(p.from) + 1, uint64(len(p.bytes))}}
	if wire.DecodeMessage(p.bytes, &w.shown) == nil {
		e.Message = &w.shown
	}
	w.publish(e)
}

// tellLost reports that a request or an answer between a client and a replica is lost.
func (w *world) traceLost(at int, what string) {
	w.publish(TraceEvent{Kind: TraceLost, Replica: at, Detail: what})
}

// word returns the value of field i, for people.
func (e *TraceEvent) word(i int) any {
	v := e.Words[i]
	switch traceFields[e.Kind].fields[i] {
	case "from", "to", "leader", "target", "about":
		return show.Replica(v)
	case "do":
		return show.Name(Actions[:], v)
	case "voters", "outgoing", "learners", "replicas", "peers":
		return show.Set(v)
	case "event":
		return core.EventKind(v).String()
	case "request":
		return plan.Request(v).String()
	case "client":
		return fmt.Sprintf("c%d", v)
	case "what":
		return e.whatAnswered()
	case "task":
		return replica.TaskKind(v).String()
	case "role":
		return core.Role(v).String()
	case "answer":
		return replica.AnswerKind(v).String()
	case "outcome":
		return linearizability.Outcome(v).String()
	case "fault":
		return show.Name(FaultNames[:], v)
	case "why":
		return show.Name(downNames[:], v)
	case "phase":
		return phase(v).String()
	case "verdict":
		return Verdict(v).String()
	case "read", "paused":
		return v != 0
	case "digest":
		return fmt.Sprintf("%016x", v)
	}
	return v
}

// whatAnswered returns what the operator was answered: the reason for a refusal, the
// leader, or the index of the configuration.
func (e *TraceEvent) whatAnswered() any {
	v := e.Words[3]
	switch {
	case replica.AnswerKind(e.Words[2]) == replica.AnswerUnknown:
		return "none"
	case replica.AnswerKind(e.Words[2]) == replica.AnswerRefused:
		return core.RefusalReason(v).String()
	case plan.Request(e.Words[0]) >= plan.OpTransfer:
		return show.Replica(v)
	}
	return v
}

// Render returns the event as one line of text.
func (e *TraceEvent) Render() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%8d %3d.%09d ", e.Step, e.At/1e9, e.At%1e9)
	if e.Replica >= 0 {
		fmt.Fprintf(&b, "r%d @%-6d", e.Replica+1, e.Tick)
	} else {
		b.WriteString("          ")
	}
	b.WriteByte(' ')
	b.WriteString(e.Text())
	return b.String()
}

// has reports whether field i, which has that name, has a value. Only "to" may have none:
// a lost request or answer of a client goes to no replica.
func (e *TraceEvent) has(name string, i int) bool {
	return name != "" && (name != "to" || e.Words[i] != 0)
}

// Text is Render without the step, the time and the replica.
func (e *TraceEvent) Text() string {
	b := []byte(e.Kind.String())
	for i, f := range traceFields[e.Kind].fields {
		if e.has(f, i) && !forProgramsOnly(f) {
			b = fmt.Appendf(b, " %s=%v", f, e.word(i))
		}
	}
	if e.Message != nil {
		b = e.Message.Append(append(b, ' '))
	}
	if e.Detail != "" {
		b = append(append(b, ": "...), strings.ReplaceAll(e.Detail, "\n", "; ")...)
	}
	return string(b)
}

// MarshalJSON writes the event as one object, with its words under their names.
func (e *TraceEvent) MarshalJSON() ([]byte, error) {
	b := fmt.Appendf(nil, `{"step":%d,"at_nanos":%d`, e.Step, e.At)
	if e.Replica >= 0 {
		b = fmt.Appendf(b, `,"tick":%d,"replica":%d`, e.Tick, e.Replica+1)
	}
	b = fmt.Appendf(b, `,"kind":%q`, e.Kind.String())
	for i, f := range traceFields[e.Kind].fields {
		if !e.has(f, i) {
			continue
		}
		v, err := json.Marshal(e.word(i))
		if err != nil {
			return nil, err
		}
		b = fmt.Appendf(b, `,%q:%s`, f, v)
	}
	for _, text := range []struct {
		name  string
		value string
	}{{"message", e.messageName()}, {"text", e.messageText()}, {"detail", e.Detail}} {
		if text.value == "" {
			continue
		}
		v, err := json.Marshal(text.value)
		if err != nil {
			return nil, err
		}
		b = fmt.Appendf(b, `,%q:%s`, text.name, v)
	}
	return append(b, '}'), nil
}

func (e *TraceEvent) messageName() string {
	if e.Message == nil {
		return ""
	}
	return e.Message.Name()
}

func (e *TraceEvent) messageText() string {
	if e.Message == nil {
		return ""
	}
	return e.Message.String()
}

// story keeps the events that people ask about first: faults, restarts, restores,
// elections. If there are more than storyMax of them, it keeps the last.
type timeline struct {
	events []TraceEvent
	next   int // the number of all so far
}

const (
	timelineMax   = 4096
	timelineKinds = 1<<TraceRole | 1<<TraceStart | 1<<TraceDown | 1<<TracePause |
		1<<TraceFault | 1<<TraceFaultEnd | 1<<TraceMembers | 1<<TraceTold | 1<<TraceAsk | 1<<TraceAnswered | 1<<TraceSettings |
		1<<TracePhase | 1<<TraceFailure | 1<<TraceDirected

	// How many events are shown up to the failure, and after it.
	timelineBefore = 48
	timelineAfter  = 16
)

// inStory reports whether an event with that first word belongs to the story. Of the work
// of state machines only restores do: a state machine may be wrong after one.
func inTimeline(kind TraceKind, first uint64) bool {
	return timelineKinds>>kind&1 != 0 || kind == TraceTask && first == uint64(replica.TaskRestore)
}

func (s *timeline) add(e *TraceEvent) {
	if len(s.events) < timelineMax {
		s.events = append(s.events, *e)
	} else {
		s.events[s.next%timelineMax] = *e
	}
	s.next++
}

// lines returns the last events up to the time at and the first after it, in their order,
// as text.
func (s *timeline) lines(at uint64) []string {
	first := max(0, s.next-timelineMax)
	event := func(i int) *TraceEvent { return &s.events[i%timelineMax] }
	after := first + sort.Search(s.next-first, func(i int) bool { return event(first+i).At > at })
	var out []string
	for i := max(first, after-timelineBefore); i < min(s.next, after+timelineAfter); i++ {
		out = append(out, event(i).Render())
	}
	return out
}

func flag(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}
