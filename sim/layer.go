package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// Layer is the part of somebody's own replica.Host that Options.Host puts between a replica and
// the simulator: what it does with the duties that the replica gives it. It gets the calls of the
// replica, and passes them on to next, at once or in Flush. The other half of a Host, when a tick, a
// message, a completed write or a finished task comes to the replica, is what the seed decides.
//
// Every write, task and answer is passed on once, by the end of the turn, and writes in their order.
// Messages may be left out, as they may be lost, but not changed, nor kept for a later turn.
//
// A layer ends with its process. It has one thread and no clock: it must call next from within its
// own calls, and use no goroutines. If one layer wraps another, it has to call the Flush of the other.
type Layer interface {
	replica.Host
	// Flush ends a turn: the replica has nothing more to do for now. A Host without Flush is a layer
	// too, and passes on everything at once.
	Flush()
}

// layer is a user's Host in front of a host. It knows what the replica has asked for, and what was
// passed on.
type layer struct {
	replica.Host // the user's
	h            *host
	flush        func() // or nil
	asked        duties
	passed       duties
	sent         map[uint64]bool // digests of the replica's messages of this turn
	bytes        []byte
}

type duties struct{ writes, tasks, answers int }

// layered returns the Host that a new process gets: h, or the user's layer in front of it.
func (h *host) layered() replica.Host {
	if h.w.options.Host == nil {
		return h.monitor
	}
	h.layer = &layer{h: h, sent: map[uint64]bool{}}
	if h.layer.Host = h.w.options.Host(h.id, layerOutput{h.monitor, h.layer}); h.layer.Host == nil {
		h.w.misuse(PropertyHost, "Host returns nil")
		return h.monitor
	}
	if f, ok := h.layer.Host.(Layer); ok {
		h.layer.flush = f.Flush
	}
	return h.layer
}

// Send implements replica.Host. The replica is judged by what it sends, not by what becomes of it.
func (l *layer) Send(m *core.Message) {
	l.h.monitor.sentToLayer(m)
	l.sent[l.digest(m)] = true
	l.Host.Send(m)
}

// Submit implements replica.Host.
func (l *layer) Submit(w *replica.Write) {
	l.asked.writes++
	l.Host.Submit(w)
}

// Apply implements replica.Host.
func (l *layer) Apply(t *replica.Task) {
	l.asked.tasks++
	l.Host.Apply(t)
}

// Answer implements replica.Host.
func (l *layer) Answer(a *replica.Answer) {
	l.asked.answers++
	l.Host.Answer(a)
}

func (l *layer) digest(m *core.Message) uint64 {
	l.bytes = wire.AppendMessage(l.bytes[:0], m)
	return digest.Bytes(0, l.bytes)
}

// layerOutput is the Host to which a user's layer passes calls on. It counts them.
type layerOutput struct {
	replica.Host
	layer *layer
}

// Send implements replica.Host.
func (o layerOutput) Send(m *core.Message) {
	if l := o.layer; !l.sent[l.digest(m)] {
		l.h.w.failAt(Safety, l.h.index, PropertyDuties, fmt.Sprintf(
			"%T passes on a message that its replica has not sent: %v; a message is borrowed, and has to be cloned if it is kept", l.Host, m))
	}
	o.Host.Send(m)
}

// Submit implements replica.Host.
func (o layerOutput) Submit(w *replica.Write) {
	o.layer.passed.writes++
	o.Host.Submit(w)
}

// Apply implements replica.Host.
func (o layerOutput) Apply(t *replica.Task) {
	l := o.layer
	if l.passed.tasks++; l.passed.tasks > l.asked.tasks {
		l.h.w.failAt(Safety, l.h.index, PropertyDuties, fmt.Sprintf("%T passes on a task twice", l.Host))
		return
	}
	o.Host.Apply(t)
}

// Answer implements replica.Host.
func (o layerOutput) Answer(a *replica.Answer) {
	o.layer.passed.answers++
	o.Host.Answer(a)
}

// endTurn has the layer pass on what it keeps, and reports whether that has made work.
func (h *host) endTurn() bool {
	l := h.layer
	if l == nil || l.flush == nil {
		return false
	}
	before := l.passed
	l.flush()
	return l.passed != before
}

// checkTurn checks that the layer has kept nothing.
func (h *host) checkTurn() {
	l := h.layer
	clear(l.sent)
	if l.asked == l.passed || h.replica.Halted() != nil {
		return
	}
	text := fmt.Sprintf("at the end of a turn, %T has passed on %d of %d writes, %d of %d tasks and %d of %d answers", l.Host,
		l.passed.writes, l.asked.writes, l.passed.tasks, l.asked.tasks, l.passed.answers, l.asked.answers)
	if l.flush == nil {
		text += "; it has no method Flush()"
	}
	h.w.failAt(Safety, h.index, PropertyDuties, text)
}
