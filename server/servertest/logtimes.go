package servertest

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sort"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A linearizability.Timed model needs the log time of each request, but a client cannot tell which entry its request has
// become: inputs repeat, replies get lost, and the service's own protocol may turn an input into any commands. The
// simulation does know which entries were applied between a request's call and its return. So it gives each request those
// entries' times as candidates, and a history is linearizable if some order, with one candidate for each request and no
// decrease in time, explains it.

// A timedModel is a model that needs log times.
type timedModel interface {
	linearizability.Model
	linearizability.Timed
}

// commandLog records the commands of the first cluster, and where each request lies among them.
type commandLog struct {
	commands []core.Entry
	windows  map[linearizability.OpID]window
	last     core.Index        // of the latest entry
	serials  map[uint64]uint64 // the latest of each session; nil without Service.Sessions
}

// A window says how many commands had been applied at a request's call, and at its return.
type window struct {
	from, to int
	read     bool
}

// add records the commands among entries that no replica has applied before.
func (l *commandLog) add(entries []core.Entry) {
	for _, e := range entries {
		isNew := e.Index > l.last
		l.last = max(l.last, e.Index)
		if isNew && e.Kind == core.EntryCommand && l.unwrap(&e) {
			e.Data = bytes.Clone(e.Data)
			l.commands = append(l.commands, e)
		}
	}
}

// withTimes returns a model and a history that have the verdict of m and h with log times. direct means that the commands are
// the requests' inputs.
func (l *commandLog) withTimes(m timedModel, h *linearizability.History, direct bool) (*timeSearch, *linearizability.History) {
	// after[n] is the log time of the state after n commands.
	after := []uint64{0}
	for n, e := range l.commands {
		if !direct || m.Passes(e.Data) {
			after = append(after, e.Time)
		} else {
			after = append(after, after[n])
		}
	}

	s := &timeSearch{model: m}
	for id, op := range h.Operations() {
		w := l.windows[linearizability.OpID(id)]
		if op.Outcome != linearizability.OutcomeKnown {
			w.to = len(l.commands)
		}

		var times []uint64
		switch {
		case direct && !w.read:
			for n := w.from; n < w.to; n++ {
				if bytes.Equal(l.commands[n].Data, op.Input) {
					times = append(times, after[n+1])
				}
			}
		case direct || (!w.read && m.Passes(op.Input)):
			times = after[w.from : w.to+1]
		default: // The model cannot tell which commands have advanced the time, so the state's may be any earlier one.
			times = after[:w.to+1]
		}
		s.requests = append(s.requests, timedRequest{input: op.Input, times: times})

		if op.Outcome == linearizability.OutcomeKnown && len(times) > 0 {
			s.answered = append(s.answered, timeRange{earliest: times[0], latest: times[len(times)-1]})
		}
	}

	slices.SortFunc(s.answered, func(a, b timeRange) int { return cmp.Compare(a.earliest, b.earliest) })
	for i := len(s.answered) - 2; i >= 0; i-- {
		s.answered[i].latest = min(s.answered[i].latest, s.answered[i+1].latest)
	}
	return s, numbered(h)
}

// numbered returns a copy of h in which each input is the operation's ID.
func numbered(h *linearizability.History) *linearizability.History {
	ops := h.Operations()
	byEvent := make([]int, 2*len(ops)+1) // an ID plus one
	for id, op := range ops {
		byEvent[op.Call.Event] = id + 1
		byEvent[op.Return.Event] = id + 1
	}

	copied := new(linearizability.History)
	for event := 1; event < len(byEvent) && byEvent[event] != 0; event++ {
		id := linearizability.OpID(byEvent[event] - 1)
		switch op := &ops[id]; {
		case op.Call.Event == uint64(event):
			copied.Call(op.Client, op.Call.Nanos, binary.AppendUvarint(nil, uint64(id)))
		case op.Outcome == linearizability.OutcomeKnown:
			copied.Return(id, op.Return.Nanos, op.Output)
		case op.Outcome == linearizability.OutcomeRefused:
			copied.Refuse(id, op.Return.Nanos)
		default:
			copied.GiveUp(id, op.Return.Nanos)
		}
	}
	return copied
}

// timeSearch is the model of a numbered history. Its state is a list of possibilities, in the order of their times.
type timeSearch struct {
	model    timedModel
	requests []timedRequest // by ID
	// answered has the candidates of the answered requests, by their earliest. Each latest is the least from there on.
	answered []timeRange
}

type timedRequest struct {
	input []byte
	times []uint64 // the candidates, in order
}

type timeRange struct{ earliest, latest uint64 }

// A possibility is a state of the user's model, and the earliest log time at which the requests so far can have led to it.
type possibility struct {
	state any
	time  uint64
}

func (s *timeSearch) Init() any { return []possibility{{state: s.model.Init()}} }

func (s *timeSearch) Step(state any, input, output []byte) (any, bool, error) {
	r := s.request(input)
	var next []possibility
	for _, p := range state.([]possibility) {
		first, _ := slices.BinarySearch(r.times, p.time)
		horizon := s.horizon(p.time)
		for _, time := range r.times[first:] {
			if time > horizon {
				break
			}
			after, ok, err := s.model.StepAt(p.state, time, r.input, output)
			if err != nil {
				return nil, false, err
			}
			if ok {
				next = append(next, possibility{after, time})
			}
		}
	}

	// Whatever can follow a state at a later time can also follow it at an earlier one.
	slices.SortStableFunc(next, func(a, b possibility) int { return cmp.Compare(a.time, b.time) })
	var kept []possibility
	for _, p := range next {
		if !slices.ContainsFunc(kept, func(k possibility) bool { return s.equal(k.state, p.state) }) {
			kept = append(kept, p)
		}
	}
	return kept, len(kept) > 0, nil
}

func (s *timeSearch) request(input []byte) *timedRequest {
	id, _ := binary.Uvarint(input)
	return &s.requests[id]
}

// horizon returns the latest time of a step that follows one at now. An answered request whose candidates are all later than
// now has yet to come, so no step before it can be later than those. Without this bound, an unanswered request would try
// the rest of the log.
func (s *timeSearch) horizon(now uint64) uint64 {
	i := sort.Search(len(s.answered), func(i int) bool { return s.answered[i].earliest > now })
	if i == len(s.answered) {
		return math.MaxUint64
	}
	return s.answered[i].latest
}

// equal compares two states of the user's model, as linearizability.Equaler describes.
func (s *timeSearch) equal(a, b any) bool {
	if m, ok := s.model.(linearizability.Equaler); ok {
		return m.Equal(a, b)
	}
	if v := reflect.ValueOf(a); v.IsValid() && !v.Comparable() {
		return reflect.DeepEqual(a, b)
	}
	return a == b
}

// Equal implements linearizability.Equaler.
func (s *timeSearch) Equal(a, b any) bool {
	return slices.EqualFunc(a.([]possibility), b.([]possibility), func(p, q possibility) bool {
		return p.time == q.time && s.equal(p.state, q.state)
	})
}

// Hash implements linearizability.Hasher.
func (s *timeSearch) Hash(state any) (sum uint64) {
	m, hashes := s.model.(linearizability.Hasher)
	for _, p := range state.([]possibility) {
		sum += p.time
		if hashes {
			sum += m.Hash(p.state)
		}
	}
	return sum
}

// Describe implements linearizability.Describer.
func (s *timeSearch) Describe(input, output []byte) string {
	r := s.request(input)
	text := fmt.Sprintf("%q -> %q", r.input, output)
	if m, ok := s.model.(linearizability.Describer); ok {
		text = m.Describe(r.input, output)
	}

	if len(r.times) == 0 {
		return text + ", which is not in the log"
	}
	return fmt.Sprintf("%s, by log time %d", text, r.times[len(r.times)-1])
}

// DescribeState implements linearizability.Describer.
func (s *timeSearch) DescribeState(state any) string { return fmt.Sprint(state) }
