package story

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A history is what a story is chosen from. Each list is in the order of the run.
type history struct {
	turns  []*turn
	losses []*loss
	faults []*fault
}

// A moment is the place of an event in the run.
type moment struct {
	serial   int // counts all events
	step, at uint64
}

// A turn is one input to a replica, with its effects.
type turn struct {
	moment
	replica int
	// input is the event that began the turn. Its Kind is sim.TraceSubmit if no event shows the input, as for a request
	// for a snapshot. Its Message and Core are nil.
	input sim.TraceEvent
	// message is the message that was delivered, and repeated is set if that was delivered before.
	message  *message
	repeated bool
	request  request // that arrived
	call     *call   // of that request, if it is a client's
	synced   []write // the writes that became durable

	before, after state
	writes        []write
	sent          []*message
	answers       []answer
	reports       []string // core.Events
}

// A write is a write to a replica's storage.
type write struct {
	seq  uint64
	text string
	by   *turn // nil once it is forgotten
}

// A request identifies an operation of a client, or a request of the operator.
type request struct {
	admin bool
	id    uint64 // the operation, or the tag
}

// An answer is a replica's answer to a request.
type answer struct {
	request request
	applied bool
	text    string
	call    *call // nil for the operator
}

// A message is what the rules need of a core.Message.
type message struct {
	kind     core.MessageKind
	from, to int
	term     core.Term
	text     string
	// The message carries the entries from first to last, acknowledges those up to match, or grants a vote.
	first, last core.Index
	match       core.Index
	grants      bool

	sentAt    uint64
	sender    *turn // nil once it is forgotten
	delivered bool
	lost      bool
}

// A loss is a message that did not arrive.
type loss struct {
	moment
	message *message
	why     string
}

// A fault is an injected fault, or the end of fault injection.
type fault struct {
	moment
	key   faultKey
	text  string
	lasts bool
	end   *moment // nil if it has not ended
	// upgrade is set for a step of a rolling upgrade, which is no fault, and whose text is a sentence.
	upgrade bool
}

// A faultKey is what the beginning and the end of a fault have in common.
type faultKey struct {
	replica int
	kind    scenario.FaultKind
	slot    uint64
}

// onNetwork reports whether the fault affects links, and not a single machine.
func (f *fault) onNetwork() bool { return f.key.kind < scenario.FaultCrash }

// upTo returns the history up to the turn last.
func (h *history) upTo(last *turn) history {
	part := history{turns: h.turns[:slices.Index(h.turns, last)+1]}
	for _, l := range h.losses {
		if l.serial < last.serial {
			part.losses = append(part.losses, l)
		}
	}
	for _, f := range h.faults {
		if f.step <= last.step {
			part.faults = append(part.faults, f)
		}
	}
	return part
}

// latest returns the last turn that matches, or nil.
func (h *history) latest(matches func(*turn) bool) *turn {
	for _, t := range slices.Backward(h.turns) {
		if matches(t) {
			return t
		}
	}
	return nil
}

// previous returns the last turn of the same replica before of that matches, or nil.
func (h *history) previous(of *turn, matches func(*turn) bool) *turn {
	return h.latest(func(t *turn) bool { return t.serial < of.serial && t.replica == of.replica && matches(t) })
}

// next returns the first turn of the same replica after of that matches, or nil.
func (h *history) next(of *turn, matches func(*turn) bool) *turn {
	for _, t := range h.turns {
		if t.serial > of.serial && t.replica == of.replica && matches(t) {
			return t
		}
	}
	return nil
}

// changes reports whether the turn changes more of the replica's state than its clock and its queue of tasks.
func (t *turn) changes() bool {
	before, after := t.before.Status, t.after.Status
	before.Clock = after.Clock
	before.Applying = after.Applying
	return before != after || t.before.up != t.after.up
}

// idle reports whether the turn is a tick without effect.
func (t *turn) idle() bool {
	return t.input.Kind == sim.TraceTick && !t.changes() && len(t.writes)+len(t.sent)+len(t.answers)+len(t.reports) == 0
}

func (t *turn) starts() bool { return t.input.Kind == sim.TraceStart }

func (t *turn) stops() bool { return t.input.Kind == sim.TraceDown }

// runs reports whether the replica's process runs before and after the turn.
func (t *turn) runs() bool { return !t.starts() && !t.stops() }

func (t *turn) elects() bool {
	return t.after.up && t.after.Role == core.RoleLeader && (t.before.Role != core.RoleLeader || t.before.Term != t.after.Term)
}

func (t *turn) votes() bool {
	return t.runs() && t.after.Vote != 0 && (t.after.Vote != t.before.Vote || t.after.Term != t.before.Term)
}

func (t *turn) changesRole() bool {
	return t.runs() && (t.after.Role != t.before.Role || t.after.Term != t.before.Term)
}

func (t *turn) changesMembers() bool {
	return t.runs() && t.after.Configuration != t.before.Configuration
}

func (t *turn) changesSnapshot() bool { return t.runs() && t.after.Snapshot != t.before.Snapshot }

func (t *turn) truncates() bool { return t.runs() && t.after.agreed(&t.before) < t.before.Last.Index }

func (t *turn) commits(index core.Index) bool {
	return t.runs() && t.before.Commit < index && index <= t.after.Commit
}

func (t *turn) receives(kind core.MessageKind) bool {
	return t.message != nil && t.message.kind == kind
}

// isLandmark reports whether the turn can matter long afterwards.
func (t *turn) isLandmark() bool {
	return !t.runs() || t.changesRole() || t.votes() || t.changesMembers() || t.truncates()
}
