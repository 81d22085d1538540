package sim

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// A Situation is a coverage mark, or an abstract state: a kind of message together with the role of its receiver and
// what is unfinished there. Values below check.MarkCount are marks. The others may change between releases.
type Situation uint32

// A Fork makes a run leave the course that its seed determines: from Step on, Seed makes the decisions.
type Fork struct {
	Step uint64 `json:"step"` // the step at which the run branches off
	Seed uint64 `json:"seed"` // the seed that makes the decisions from there on
}

// reached reports a situation to Options.Reached, which must not be nil, unless the run has been in it before.
func (w *world) reached(s Situation) {
	if w.phase == phaseFaults && !w.situations[s] {
		w.situations[s] = true
		w.options.Reached(s, w.steps)
	}
}

func (w *world) mark(m check.Mark) {
	w.result.Marks[m]++
	if w.options.Reached != nil && w.result.Marks[m] == 1 {
		w.reached(Situation(m))
	}
}

// sendsSnapshot reports whether the replica is sending a snapshot to any peer.
func (h *host) sendsSnapshot() (sends bool) {
	h.replica.Core().Peers(func(p *core.Progress) { sends = sends || p.State == core.ProgressSnapshot })
	return sends
}

// situation returns the abstract state in which the replica receives m. It leaves out all numbers, so that a hunt sees
// only a few thousand different ones.
func (h *host) situation(m *core.Message) Situation {
	raft := h.replica.Core()
	st, c := raft.Status(), raft.Configuration()
	s := Situation(m.Kind)<<2 | Situation(st.Role)
	for _, flag := range [...]bool{
		m.Term < st.Term,
		m.Term > st.Term,
		st.DurableTerm < st.Term || (st.Persisted < st.Last.Index && st.Last.Term < m.Term), // an overdue write
		st.Commit < c.Index,
		spec.Joint(&c),
		!spec.Votes(&c, h.id),
		st.Successor != 0,
		st.Applied+1 < st.First, // it restores a snapshot
		st.Missing != core.EntryID{},
		h.receiving || h.sendsSnapshot(),
		m.Term > st.Term && (st.Applied > st.Persisted || h.holdsRequests()), // the leader changes at a bad time
	} {
		s <<= 1
		if flag {
			s |= 1
		}
	}
	return s
}
