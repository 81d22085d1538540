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
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// A run is identified by its trace hash, into which each event folds a few fixed words. Text is produced only for
// Options.Trace. Events that follow from others, such as the loss of a message in flight, go only to Options.Trace and
// are not hashed.

// A TraceKind says what happened, and thereby what the four words of a [TraceEvent] mean.
type TraceKind uint8

const (
	TraceTick     TraceKind = iota // a replica received ticks
	TraceDeliver                   // a message arrived
	TraceDamaged                   // a corrupt packet arrived and was dropped
	TraceUnheard                   // a packet arrived at a replica that is down
	TraceSubmit                    // a write was appended
	TraceDurable                   // writes became durable
	TraceTask                      // the state machine finished a task
	TraceRole                      // a replica's role, term or leader changed
	TraceStart                     // a replica started
	TraceDown                      // a replica went down
	TracePause                     // a process was paused or resumed
	TraceFault                     // a fault began
	TraceFaultEnd                  // a fault ended
	TraceCall                      // a client began an operation
	TraceAttempt                   // a client sent a request
	TraceRequest                   // a request arrived at a replica
	TraceAnswer                    // a replica answered
	TraceReturn                    // a client's operation ended
	TraceGiveUp                    // a client gave up on an attempt
	TraceCut                       // a client learned that its connection was cut
	TraceMembers                   // the latest configuration in a replica's log changed
	TraceTold                      // a replica reported a core.Event
	TraceAsk                       // an administrative request arrived
	TraceAnswered                  // a replica answered an administrative request
	TraceSettings                  // a replica received new limits and timeouts
	TracePhase                     // the run entered its next phase
	TraceFailure                   // a violation was found
	TraceDirected                  // a step of the schedule began or ended

	// The following kinds are not part of the trace hash.
	TraceSend     // a message was sent, and will arrive
	TraceHeld     // a message was sent, and a clogged link holds it
	TraceRelease  // a clogged link released a message
	TraceLost     // a message, request or answer was lost
	TraceBatch    // the commands that a host has gathered go to its replica
	TraceHostCall // a host made a call of its replica or its log at an arbitrary moment
	traceKinds
)

// traceFields gives the JSON names of each kind and of its words. An unused word has an empty name.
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
	TraceBatch:    {"batch", [4]string{"commands"}},
	TraceHostCall: {"host-call", [4]string{"call", "peer"}},
}

// forProgramsOnly reports whether a field appears only in JSON, and not in text.
func forProgramsOnly(field string) bool { return field == "slot" || field == "tag" || field == "nanos" }

func (k TraceKind) String() string {
	if k < traceKinds {
		return traceFields[k].name
	}
	return "unknown"
}

// A TraceEvent is one thing that happened in a run.
type TraceEvent struct {
	Step    uint64 // the number of the simulator step in which it happened
	At      uint64 // virtual time in nanoseconds
	Tick    uint64 // the time on the replica's clock
	Replica int    // the replica's position (its ID minus 1), or -1
	Kind    TraceKind
	Words   [4]uint64
	// Lasts reports whether a fault lasts until its TraceFaultEnd. It is false for a fault that begins while 256 others last.
	Lasts bool
	// Message is the message that was sent, held, released, lost or delivered, or that reached a replica that is down.
	// It may be nil, and is valid only during the call.
	Message *core.Message
	// Detail adds text for people: which replicas a fault hits and how, what a client asks for, when a message arrives
	// or why it is lost.
	Detail string
	// Core is the replica's core, or nil if its process is down. It must not be modified, and it keeps changing after
	// the call.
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

// emit folds an event into the trace hash, and publishes it.
func (w *world) emit(kind TraceKind, replica int, a, b, c, d uint64) {
	w.fold(kind, replica, a, b, c, d)
	if w.sink != nil || inTimeline(kind, a) {
		w.publish(TraceEvent{Kind: kind, Replica: replica, Words: [4]uint64{a, b, c, d}})
	}
}

// emitWith is like emit, with a Detail that is computed only if it is needed.
func (w *world) emitWith(kind TraceKind, replica int, a, b, c, d uint64, detail func() string) {
	w.fold(kind, replica, a, b, c, d)
	if w.sink != nil || inTimeline(kind, a) {
		w.publish(TraceEvent{Kind: kind, Replica: replica, Words: [4]uint64{a, b, c, d}, Detail: detail()})
	}
}

// emitFault emits the TraceFault of a fault that takes no time, or never ends. See emitLasting for the others.
func (w *world) emitFault(replica int, a, b, c, d uint64, what string) {
	w.fold(TraceFault, replica, a, b, c, d)
	w.publish(TraceEvent{Kind: TraceFault, Replica: replica, Words: [4]uint64{a, b, c, d}, Detail: what})
}

// emitStart emits a TraceStart. The hash covers the host's incarnation in place of the boot number, because that is what
// the hashes of saved failures contain.
func (h *host) emitStart(s *core.Status) {
	last, term, snapshot := uint64(s.Last.Index), uint64(s.Term), uint64(s.Snapshot.Index)
	h.w.fold(TraceStart, h.index, uint64(h.incarnation), last, term, snapshot)
	h.w.publish(TraceEvent{Kind: TraceStart, Replica: h.index, Words: [4]uint64{uint64(h.disk.boot), last, term, snapshot}})
}

func (w *world) emitSubmit(at int, wr *replica.Write) {
	last := uint64(0)
	if n := len(wr.Entries); n > 0 {
		last = uint64(wr.Entries[n-1].Index)
	}
	w.emitWith(TraceSubmit, at, wr.Seq, uint64(len(wr.Entries)), last, uint64(wr.HardState.Term),
		func() string { return show.Write(wr) })
}

// emitTask emits a TraceTask. state is the digest of the state machine.
func (w *world) emitTask(at int, t *replica.Task, state uint64) {
	work := uint64(len(t.Entries))
	if t.Kind == replica.TaskQuery {
		work = uint64(t.Queries())
	}
	w.emit(TraceTask, at, uint64(t.Kind), uint64(t.Index), work, state)
}

func (w *world) emitMembers(at int, c *core.Configuration) {
	w.emit(TraceMembers, at, uint64(c.Index), bitsOf(c.Voters), bitsOf(c.Outgoing), bitsOf(c.Learners))
}

// emitAnswered emits the answer to an administrative request.
func (w *world) emitAnswered(at int, request plan.Request, a *replica.Answer) {
	what := uint64(a.Index)
	switch {
	case a.Kind == replica.AnswerRefused:
		what = uint64(a.Reason)
	case request >= plan.OpTransfer:
		what = uint64(a.Leader)
	}
	w.emit(TraceAnswered, at, uint64(request), a.Tag, uint64(a.Kind), what)
}

func (w *world) fold(kind TraceKind, replica int, a, b, c, d uint64) {
	h := digest.Word(w.hash, uint64(kind)|uint64(uint8(replica))<<8|w.now<<16)
	h = digest.Word(h, a)
	h = digest.Word(h, b)
	h = digest.Word(h, c)
	w.hash = digest.Word(h, d)
}

// publish passes an event to Options.Trace, and keeps it if it belongs in the timeline. It does not affect the hash.
func (w *world) publish(e TraceEvent) { w.publishAt(w.now, e) }

// publishAt is like publish, for an event at a time between the current step and the next.
func (w *world) publishAt(at uint64, e TraceEvent) {
	e.Step, e.At = w.steps, at
	var running *replica.Replica
	if e.Replica >= 0 {
		running, e.Tick = w.replicaAt(e.Replica)
	}
	if inTimeline(e.Kind, e.Words[0]) {
		w.timeline.add(&e)
	}
	if w.sink != nil {
		w.published = e
		if running != nil {
			w.published.Core = running.Core()
		}
		w.sink(&w.published)
	}
}

// traceSent publishes the fate of a message that was just sent: it will arrive, is held back, or is lost.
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

// traceReleased publishes that a clogged link has released a packet.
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

// dropInFlight loses the message in a packet that is on its way to the replica at position to.
func (w *world) dropInFlight(slot uint32, to int, why string) {
	p := &w.packets.slots[slot]
	if w.sink != nil && wire.DecodeMessage(p.bytes, &w.shown) == nil {
		w.publish(TraceEvent{Kind: TraceLost, Replica: int(p.from), Words: [4]uint64{uint64(to) + 1}, Message: &w.shown,
			Detail: "in flight, " + why})
	}
	w.packets.release(slot)
}

// emitUnheard emits the arrival of a packet at a replica that is down.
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

// traceLost publishes the loss of a request or an answer between a client and a replica.
func (w *world) traceLost(at int, what string) {
	w.publish(TraceEvent{Kind: TraceLost, Replica: at, Detail: what})
}

// word returns the value of field i in readable form.
func (e *TraceEvent) word(i int) any {
	v := e.Words[i]
	switch traceFields[e.Kind].fields[i] {
	case "from", "to", "leader", "target", "about":
		return show.Replica(v)
	case "do":
		return show.Name(scenario.Actions[:], v)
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
		return show.Name(scenario.FaultNames[:], v)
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

// whatAnswered returns the content of an administrative answer: the reason for a refusal, the leader, or the index of
// the configuration.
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

// has reports whether field i, with the given name, has a value. Only "to" may lack one, in a lost request or answer of
// a client.
func (e *TraceEvent) has(name string, i int) bool {
	return name != "" && (name != "to" || e.Words[i] != 0)
}

// Text is like Render, without the step, the time and the replica.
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

// MarshalJSON encodes the event as one object, with each word under its field name.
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

// A timeline keeps the events that are most useful for explaining a failure: faults, restarts, restores and elections.
// It keeps the last timelineMax of them.
type timeline struct {
	events []TraceEvent
	next   int // counts all events added
}

const (
	timelineMax   = 4096
	timelineKinds = 1<<TraceRole | 1<<TraceStart | 1<<TraceDown | 1<<TracePause |
		1<<TraceFault | 1<<TraceFaultEnd | 1<<TraceMembers | 1<<TraceTold | 1<<TraceAsk | 1<<TraceAnswered | 1<<TraceSettings |
		1<<TracePhase | 1<<TraceFailure | 1<<TraceDirected

	// The number of events shown before and after the failure.
	timelineBefore = 48
	timelineAfter  = 16
)

// inTimeline reports whether an event with the given first word belongs in the timeline. Restores are the only tasks
// that do, because a wrong state often begins with one.
func inTimeline(kind TraceKind, first uint64) bool {
	return timelineKinds>>kind&1 != 0 || (kind == TraceTask && first == uint64(replica.TaskRestore))
}

func (s *timeline) add(e *TraceEvent) {
	if len(s.events) < timelineMax {
		s.events = append(s.events, *e)
	} else {
		s.events[s.next%timelineMax] = *e
	}
	s.next++
}

// lines renders the last events up to the time at and the first ones after it, in order.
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
