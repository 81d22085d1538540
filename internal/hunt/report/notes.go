package report

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/story"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// spanKind says what a span shows.
type spanKind uint8

const (
	spanLeader spanKind = iota
	spanCandidate
	spanFollower
	spanDown
	spanPaused
	spanFault
)

// class is the name of the kind in page.css.
func (k spanKind) class() string {
	return [...]string{"leader", "candidate", "follower", "down", "paused", "fault"}[k]
}

// span is an interval in the overview: a role, downtime, a pause or a fault.
type span struct {
	kind     spanKind
	replica  int // -1: several, or none
	from, to uint64
	term     uint64 // of a role
	text     string
}

// notes collects the spans of a run.
type notes struct {
	done []span
	open []openSpan // only a few at a time
	left int        // spans dropped because of notesMax
}

type openSpan struct {
	key spanKey
	span
}

// spanKey identifies an open span. The events that begin and end a span have the same key.
type spanKey struct {
	kind        sim.TraceKind
	replica     int
	fault, slot uint64
}

func (n *notes) add(e *sim.TraceEvent) {
	role := spanKey{kind: sim.TraceRole, replica: e.Replica}
	down := spanKey{kind: sim.TraceDown, replica: e.Replica}
	paused := spanKey{kind: sim.TracePause, replica: e.Replica}
	switch e.Kind {
	case sim.TraceRole:
		n.end(role, e.At)
		term := e.Field("term")
		switch core.Role(e.Field("role")) {
		case core.RoleLeader:
			n.begin(role, e, span{kind: spanLeader, term: term, text: fmt.Sprintf("leader of term %d", term)})
		case core.RoleCandidate, core.RolePreCandidate:
			n.begin(role, e, span{kind: spanCandidate, term: term, text: fmt.Sprintf("candidate, term %d", term)})
		default:
			n.begin(role, e, span{kind: spanFollower, term: term, text: fmt.Sprintf("follower, term %d", term)})
		}
	case sim.TraceDown:
		n.end(role, e.At)
		n.end(paused, e.At)
		n.begin(down, e, span{kind: spanDown, text: "down"})
	case sim.TraceStart:
		n.end(down, e.At)
		n.begin(role, e, span{kind: spanFollower, term: e.Field("term"), text: fmt.Sprintf("follower, term %d", e.Field("term"))})
	case sim.TracePause:
		n.end(paused, e.At)
		if e.Field("paused") != 0 {
			n.begin(paused, e, span{kind: spanPaused, text: "paused"})
		}
	case sim.TraceFault:
		s := span{kind: spanFault, text: story.FaultText(e)}
		if !e.Lasts { // instantaneous, like a crash
			s.replica, s.from, s.to = -1, e.At, e.At
			n.keep(s)
			return
		}
		n.begin(faultKey(e), e, s)
	case sim.TraceFaultEnd:
		n.end(faultKey(e), e.At)
	}
}

func faultKey(e *sim.TraceEvent) spanKey {
	return spanKey{sim.TraceFault, e.Replica, e.Field("fault"), e.Field("slot")}
}

func (n *notes) begin(key spanKey, e *sim.TraceEvent, s span) {
	s.replica, s.from = e.Replica, e.At
	if s.kind == spanFault {
		s.replica = -1
	}
	n.open = append(n.open, openSpan{key, s})
}

func (n *notes) end(key spanKey, at uint64) {
	for i := range n.open {
		if n.open[i].key == key {
			s := n.open[i].span
			s.to = at
			n.keep(s)
			n.open = append(n.open[:i], n.open[i+1:]...)
			return
		}
	}
}

func (n *notes) keep(s span) {
	if len(n.done) == notesMax {
		n.left++
		return
	}
	n.done = append(n.done, s)
}

// until returns all spans; those that are still open end at now.
func (n *notes) until(now uint64) []span {
	all := n.done
	for _, o := range n.open {
		o.to = now
		all = append(all, o.span)
	}
	return all
}
