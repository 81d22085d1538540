package story

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A Recorder keeps the latest turnsKept to twice as many turns and losses, and up to landmarksKept earlier elections,
// restarts and the like, and as many faults. That takes a few tens of megabytes at most.
const (
	turnsKept     = 10_000
	landmarksKept = 1_000
)

// A Recorder collects from the trace of a run what its story may need.
type Recorder struct {
	history
	failure *sim.Failure
	verdict sim.Verdict
	serial  int
	// failedAt is the serial of the last event before the violation was found, or zero.
	failedAt int

	replicas []observed
	sent     map[messageKey][]*message
	calls    map[uint64]*call // the latest, by operation
	returned request          // the last operation that has returned
	progress string           // the view of a leader at fault
}

// observed is what is known of a replica.
type observed struct {
	core     *core.Raft // nil while its process is down
	state    state      // at its last event
	open     *turn      // its latest turn, which may have more effects
	unsynced []write
}

// A messageKey is equal for messages that cannot be told apart.
type messageKey struct {
	from, to core.ReplicaID
	text     string
	sent     uint64
}

// callsKept is how many operations are remembered, because a request may arrive after its client has moved on.
const callsKept = 1 << 12

// A call is an operation of a client.
type call struct {
	text  string
	reply string // empty until the client has received one
}

// NewRecorder returns a recorder for a run that is known to end with the failure f, which may be nil.
func NewRecorder(f *sim.Failure) *Recorder {
	return &Recorder{failure: f, sent: map[messageKey][]*message{}, calls: map[uint64]*call{}}
}

// Add records the next event of the run.
func (r *Recorder) Add(e *sim.TraceEvent) {
	if e.Kind == sim.TraceFailure {
		r.verdict = sim.Verdict(e.Field("verdict"))
		r.failedAt = r.serial
	}
	// A wrong history is found only at the end of the run, which may be long after the wrong answer.
	if r.failure == nil || (r.failure.To != 0 && e.At > r.failure.To) {
		return
	}

	r.serial++
	switch e.Kind {
	case sim.TraceTick, sim.TraceDeliver, sim.TraceDurable, sim.TraceTask, sim.TraceRequest, sim.TraceAsk, sim.TraceStart,
		sim.TraceDown, sim.TraceSettings, sim.TraceBatch, sim.TraceHostCall:
		r.addInput(e)
	case sim.TraceSubmit, sim.TraceAnswer, sim.TraceAnswered, sim.TraceTold:
		r.addEffect(e)
	case sim.TraceSend, sim.TraceHeld, sim.TraceLost, sim.TraceUnheard:
		r.addTransit(e)
	case sim.TraceFault, sim.TraceFaultEnd, sim.TracePhase:
		r.addFault(e)
	case sim.TraceCall:
		r.calls[e.Field("operation")] = &call{text: e.Detail}
		delete(r.calls, e.Field("operation")-callsKept)
	case sim.TraceReturn:
		r.returned = request{id: e.Field("operation")}
		if linearizability.Outcome(e.Field("outcome")) == linearizability.OutcomeKnown {
			c := r.callOf(e)
			c.reply = strings.TrimPrefix(strings.TrimPrefix(e.Detail, c.text), " -> ")
		}
	}

	if len(r.turns) > 2*turnsKept+landmarksKept || len(r.losses) > 2*turnsKept || len(r.faults) > 2*landmarksKept {
		r.forget()
	}
}

// callOf returns the operation that an event is about. It is blank if that is forgotten.
func (r *Recorder) callOf(e *sim.TraceEvent) *call {
	if c := r.calls[e.Field("operation")]; c != nil {
		return c
	}
	return &call{}
}

func (r *Recorder) now(e *sim.TraceEvent) moment { return moment{r.serial, e.Step, e.At} }

func (r *Recorder) replica(i int) *observed {
	for len(r.replicas) <= i {
		r.replicas = append(r.replicas, observed{})
	}
	return &r.replicas[i]
}

// observe reads the state of a running replica, as the result of its open turn.
func (o *observed) observe() {
	if o.core == nil {
		return
	}
	o.state = o.state.read(o.core)
	if o.open != nil {
		o.open.after = o.state
	}
}

// begin ends the open turn of the event's replica, and begins the next.
func (r *Recorder) begin(e *sim.TraceEvent) *turn {
	o := r.replica(e.Replica)
	t := &turn{moment: r.now(e), replica: e.Replica, input: *e, before: o.state, after: o.state}
	t.input.Message = nil
	t.input.Core = nil

	// Most turns are idle ticks, which would crowd out the others.
	if n := len(r.turns); n > 0 && r.turns[n-1] == o.open && o.open.idle() {
		r.turns = r.turns[:n-1]
	}
	r.turns = append(r.turns, t)
	o.open = t
	return t
}

// addInput records an event that precedes the replica's reaction to it.
func (r *Recorder) addInput(e *sim.TraceEvent) {
	if e.Replica < 0 {
		return // an event of a user's own executor
	}

	o := r.replica(e.Replica)
	o.observe()
	t := r.begin(e)

	switch e.Kind {
	case sim.TraceStart:
		o.core = e.Core
		o.observe()
	case sim.TraceDown:
		o.core = nil
		o.state.up = false
		t.after = o.state
		t.writes = o.unsynced
		o.unsynced = nil
	case sim.TraceDeliver:
		t.message = r.find(cmp.Or(e.Message, &core.Message{}))
		t.repeated = t.message.delivered
		t.message.delivered = true
	case sim.TraceDurable:
		n := 0
		for n < len(o.unsynced) && o.unsynced[n].seq <= e.Field("write") {
			n++
		}
		t.synced = slices.Clone(o.unsynced[:n])
		o.unsynced = slices.Delete(o.unsynced, 0, n)
	case sim.TraceRequest:
		t.request = request{id: e.Field("operation")}
		t.call = r.callOf(e)
	case sim.TraceAsk:
		t.request = request{admin: true, id: e.Field("tag")}
	}
}

// acting returns the turn to which an effect belongs.
func (r *Recorder) acting(e *sim.TraceEvent) *turn {
	o := r.replica(e.Replica)
	if o.open == nil || o.open.step != e.Step || o.open.stops() {
		r.begin(e).input = sim.TraceEvent{Kind: sim.TraceSubmit}
	}
	o.observe()
	return o.open
}

func (r *Recorder) addEffect(e *sim.TraceEvent) {
	if e.Replica < 0 || r.replica(e.Replica).core == nil {
		return // The process is starting, and its TraceStart shows the result.
	}

	o := r.replica(e.Replica)
	t := r.acting(e)
	switch e.Kind {
	case sim.TraceSubmit:
		w := write{seq: e.Field("write"), text: e.Detail, by: t}
		t.writes = append(t.writes, w)
		o.unsynced = append(o.unsynced, w)
	case sim.TraceAnswer:
		applied := replica.AnswerKind(e.Field("answer")) == replica.AnswerApplied
		a := answer{request{id: e.Field("operation")}, applied, answerText(e), r.callOf(e)}
		if a.call.reply != "" { // The client has had its reply, and this one may differ.
			a.call = &call{}
		}
		t.answers = append(t.answers, a)
	case sim.TraceAnswered:
		t.answers = append(t.answers, answer{request{admin: true, id: e.Field("tag")}, false, adminAnswerText(e), nil})
	case sim.TraceTold:
		t.reports = append(t.reports, reportText(e))
	}
}

// addTransit records that a message was sent or lost.
func (r *Recorder) addTransit(e *sim.TraceEvent) {
	if e.Message == nil || e.Replica < 0 {
		return // a packet of a client
	}

	var m *message
	why := e.Detail
	if e.Kind == sim.TraceUnheard {
		why = "the receiver is down"
	}
	if e.Kind == sim.TraceUnheard || LostInFlight(e) {
		m = r.find(e.Message)
	} else {
		m = newMessage(e.Message)
		m.sentAt = e.At
		m.sender = r.acting(e)
		m.sender.sent = append(m.sender.sent, m)
		key := keyOf(e.Message)
		r.sent[key] = append(r.sent[key], m)
	}

	if (e.Kind == sim.TraceLost || e.Kind == sim.TraceUnheard) && !m.delivered {
		m.lost = true
		r.losses = append(r.losses, &loss{r.now(e), m, why})
	}
}

// LostInFlight reports whether e is the loss of a message whose departure was an earlier event.
func LostInFlight(e *sim.TraceEvent) bool {
	return e.Kind == sim.TraceLost && e.Message != nil && strings.HasPrefix(e.Detail, "in flight")
}

func keyOf(m *core.Message) messageKey {
	return messageKey{m.From, m.To, m.String(), m.AppendEntries.Sent + m.AppendEntriesResponse.Sent}
}

func newMessage(m *core.Message) *message {
	k := &message{kind: m.Kind, from: int(m.From) - 1, to: int(m.To) - 1, term: m.Term, text: messageText(m)}
	if entries := m.AppendEntries.Entries; len(entries) > 0 {
		k.first = entries[0].Index
		k.last = entries[len(entries)-1].Index
	}
	if !m.AppendEntriesResponse.Reject {
		k.match = max(m.AppendEntriesResponse.Match, m.InstallSnapshotResponse.Match)
	}
	k.grants = m.RequestVoteResponse.Granted && !m.RequestVoteResponse.Pre
	return k
}

// find returns the record of a message that was sent earlier. Of equal messages, it takes the oldest that is still in
// flight.
func (r *Recorder) find(m *core.Message) *message {
	equal := r.sent[keyOf(m)]
	if i := slices.IndexFunc(equal, func(k *message) bool { return !k.delivered && !k.lost }); i >= 0 {
		return equal[i]
	}
	for _, k := range slices.Backward(equal) {
		if k.delivered {
			return k // a duplicate
		}
	}
	return newMessage(m)
}

func (r *Recorder) addFault(e *sim.TraceEvent) {
	if e.Kind == sim.TracePhase {
		if e.Field("phase") == 1 && len(r.faults) > 0 {
			r.faults = append(r.faults, &fault{moment: r.now(e)})
		}
		return
	}

	key := faultKey{e.Replica, scenario.FaultKind(e.Field("fault")), e.Field("slot")}
	switch {
	case e.Kind == sim.TraceFaultEnd:
		i := slices.IndexFunc(r.faults, func(f *fault) bool { return f.lasts && f.end == nil && f.key == key })
		if i >= 0 {
			r.faults[i].end = new(r.now(e))
		}
	case key.kind == scenario.FaultDiskFail: // The replica is given the error of a sync.
		r.addInput(e)
	case key.kind == scenario.FaultCrash && e.Words[2] == 0: // It hits no replica: the trace shows an upgrade in this way.
		r.faults = append(r.faults, &fault{moment: r.now(e), key: key, text: e.Detail, upgrade: true})
	case scenario.FaultCrash <= key.kind && key.kind <= scenario.FaultPowerAll: // Each replica's TraceDown shows it.
	default:
		r.faults = append(r.faults, &fault{moment: r.now(e), key: key, text: FaultText(e), lasts: e.Lasts})
	}
}

// forget drops the older part of the history, and the references that would keep it in memory.
func (r *Recorder) forget() {
	old := r.turns[:max(0, len(r.turns)-turnsKept)]
	var landmarks []*turn
	for _, t := range old {
		if t.isLandmark() {
			landmarks = append(landmarks, t)
		}
		for _, m := range t.sent {
			m.sender = nil
		}
		for i := range t.synced {
			t.synced[i].by = nil
		}
	}
	r.turns = slices.Concat(landmarks[max(0, len(landmarks)-landmarksKept):], r.turns[len(old):])
	r.losses = slices.Clone(r.losses[max(0, len(r.losses)-turnsKept):])
	r.faults = slices.Clone(r.faults[max(0, len(r.faults)-landmarksKept):])
	maps.DeleteFunc(r.sent, func(_ messageKey, equal []*message) bool { return equal[len(equal)-1].sender == nil })
}

// finish reads the state in which the run has left the replica at fault.
func (r *Recorder) finish() {
	f := r.failure
	// A panic leaves a step half done, and after a wrong answer the run has continued.
	if f == nil || f.Property == sim.PropertyNoPanic.Name || r.verdict == sim.Linearizability {
		return
	}
	for i := range r.replicas {
		r.replicas[i].observe()
	}
	if f.Replica >= 0 {
		r.progress = progressText(r.replica(f.Replica).core)
	}
}
