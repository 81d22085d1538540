package servertest

import (
	"bytes"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

const (
	// workMax is the budget of a timeSearch. Each state that it hashes or compares costs its number of values, so the budget
	// also bounds the memory of the states that it keeps.
	workMax = 8 << 20
	// stepWork is the cost of a step of the model.
	stepWork = 16
)

// A timeSearch looks for an order of the requests along the log. At each position it can place a request that needs no entry, make
// the next command a write, or pass over that command. It tries the likeliest move first, so a correct history takes about one step
// for each request. It returns to other moves only from a dead end, and remembers those.
type timeSearch struct {
	*timedHistory
	fits  clue
	loose func(*timedRequest) bool // the write may have had no entry, or one that does not fit
	stop  func() bool

	placed    []byte // a bit for each OpID
	path      []placement
	deadEnds  map[place]map[uint64][]any // states, by their hashes
	work      int
	exhausted bool

	verdict linearizability.Verdict
	err     error // of the model; there is no verdict then
	blocked blockage
}

// A point is how far a search has come.
type point struct {
	at    int // the number of commands behind it
	next  int // all answered requests before this one are placed
	state any
}

// A place is a point without its state, but with the requests that are placed.
type place struct {
	at     int
	placed string
}

// A placement is a step of the model.
type placement struct {
	request *timedRequest
	time    uint64
	before  any // the state
}

// A blockage is the first answered request that no order has included.
type blockage struct {
	next int
	// path ends with the step that the model has rejected. It is empty if no command fits the request.
	path []placement
}

func (t *timedHistory) search(fits clue, loose func(*timedRequest) bool, stop func() bool) (s *timeSearch) {
	s = &timeSearch{timedHistory: t, fits: fits, loose: loose, stop: stop, deadEnds: map[place]map[uint64][]any{}}
	for _, r := range slices.Concat(t.answered, t.unknown) {
		s.placed = append(s.placed, make([]byte, max(0, int(r.id)/8+1-len(s.placed)))...)
	}
	defer func() {
		if p := recover(); p != nil {
			s.err = fmt.Errorf("the model panics: %v%s\n%s", p, s.lastStepText(), debug.Stack())
		}
	}()

	switch {
	case s.explains(point{state: t.model.Init()}):
		s.verdict = linearizability.Ok
	case !s.ended():
		s.verdict = linearizability.Illegal
	}
	return s
}

func (s *timeSearch) ended() bool { return s.exhausted || s.err != nil }

func (s *timeSearch) isPlaced(r *timedRequest) bool { return s.placed[r.id/8]&(1<<(r.id%8)) != 0 }
func (s *timeSearch) toggle(r *timedRequest)        { s.placed[r.id/8] ^= 1 << (r.id % 8) }

// explains reports whether the answered requests that are not yet placed can follow p.
func (s *timeSearch) explains(p point) bool {
	for p.next < len(s.answered) && s.isPlaced(s.answered[p.next]) {
		p.next++
	}
	if p.next == len(s.answered) { // The remaining writes of unknown outcome have had no effect.
		return true
	}
	if p.next > s.blocked.next {
		s.blocked = blockage{next: p.next}
	}

	here := place{p.at, string(s.placed)}
	if s.ended() || s.isDeadEnd(here, p.state) {
		return false
	}
	if s.tryMoves(p) {
		return true
	}
	s.addDeadEnd(here, p.state)
	return false
}

func (s *timeSearch) tryMoves(p point) bool {
	pending := s.pending(p)
	placesAny := func(at int, eligible func(*timedRequest) bool) bool {
		return slices.ContainsFunc(pending, func(r *timedRequest) bool { return eligible(r) && s.tryStep(p, r, at) })
	}
	needsNoEntry := func(r *timedRequest) bool { return r.read || r.floats }

	if placesAny(p.at, func(r *timedRequest) bool { return needsNoEntry(r) && r.Output != nil }) {
		return true
	}

	// A request took effect before its return, so the search cannot leave the window of one that is not placed.
	if p.at < s.answered[p.next].to {
		isWrite := func() bool {
			return placesAny(p.at+1, func(r *timedRequest) bool { return !needsNoEntry(r) && s.fits(r, p.at) })
		}
		isNoWrite := func() bool { return s.explains(point{p.at + 1, p.next, p.state}) }
		first, second := isWrite, isNoWrite
		if s.timers[string(s.log.commands[p.at].Data)] {
			first, second = isNoWrite, isWrite
		} else if s.placesLate {
			isUnanswered := func(r *timedRequest) bool { return r.Output == nil && !needsNoEntry(r) && s.fits(r, p.at) }
			first = func() bool { return placesAny(p.at+1, isUnanswered) || isNoWrite() }
			second = isWrite
		}
		if first() || second() {
			return true
		}
	}

	followsUnknown := len(s.path) > 0 && s.path[len(s.path)-1].request.Output == nil
	return placesAny(p.at, func(r *timedRequest) bool {
		if s.sparing && followsUnknown && r.Output == nil {
			return false
		}
		if needsNoEntry(r) {
			return r.Output == nil
		}
		return s.loose(r)
	})
}

// pending returns the requests that may come next: those that were called before the first return of one that is not placed. The
// answered ones are first. Of unknown writes with the same input it returns only one, because they are interchangeable from here on.
func (s *timeSearch) pending(p point) (pending []*timedRequest) {
	limit := s.answered[p.next].Return.Event
	mayFollow := func(r *timedRequest) bool {
		return r.Call.Event < limit && !s.isPlaced(r) && (r.from <= p.at || r.floats)
	}
	for _, r := range s.answered[p.next:] {
		if mayFollow(r) {
			pending = append(pending, r)
		}
	}

	answered := len(pending)
	for _, r := range s.unknown {
		isTwin := func(other *timedRequest) bool { return bytes.Equal(other.Input, r.Input) }
		if mayFollow(r) && !slices.ContainsFunc(pending[answered:], isTwin) {
			pending = append(pending, r)
		}
	}
	return pending
}

// tryStep reports whether an order continues from p with r, at the log time after at commands.
func (s *timeSearch) tryStep(p point, r *timedRequest, at int) bool {
	if !s.spend(stepWork) {
		return false
	}
	s.path = append(s.path, placement{r, s.times[at], p.state})
	next, ok, err := s.model.StepAt(p.state, s.times[at], r.Input, r.Output)
	switch {
	case err != nil:
		s.err = fmt.Errorf("%w%s", err, s.lastStepText())
	case !ok:
		s.noteRejection(p, r)
	case r.Output == nil && s.equal(p.state, next): // That is the same as not to place it.
	default:
		s.toggle(r)
		if s.explains(point{at, p.next, next}) {
			return true
		}
		s.toggle(r)
	}
	s.path = s.path[:len(s.path)-1]
	return false
}

// noteRejection keeps the longest order in which the model has rejected the request that blocks the search.
func (s *timeSearch) noteRejection(p point, r *timedRequest) {
	if p.next == s.blocked.next && r == s.answered[p.next] && len(s.path) > len(s.blocked.path) {
		s.blocked.path = slices.Clone(s.path)
	}
}

// spend takes work from the budget, and reports whether the search may continue.
func (s *timeSearch) spend(work int) bool {
	s.work += work
	s.exhausted = s.exhausted || s.work > workMax || s.stop()
	return !s.ended()
}

func (s *timeSearch) isDeadEnd(here place, state any) bool {
	states := s.deadEnds[here]
	if states == nil { // Until the first dead end, no state is hashed.
		return false
	}
	hash, size := s.hash(state)
	return slices.ContainsFunc(states[hash], func(other any) bool { return !s.spend(size) || s.equal(state, other) })
}

func (s *timeSearch) addDeadEnd(here place, state any) {
	if s.ended() {
		return
	}
	if s.deadEnds[here] == nil {
		s.deadEnds[here] = map[uint64][]any{}
		s.spend(stepWork)
	}
	hash, _ := s.hash(state)
	s.deadEnds[here][hash] = append(s.deadEnds[here][hash], state)
}

// hash returns a hash that agrees with equal, and the number of values in the state.
func (s *timeSearch) hash(state any) (hash uint64, size int) {
	hash, size = hashValues(state)
	s.spend(size)
	switch m := s.model.(type) {
	case linearizability.Hasher:
		return m.Hash(state), size
	case linearizability.Equaler: // It may disregard any part of a state.
		return 0, size
	}
	return hash, size
}

func (s *timeSearch) equal(a, b any) bool {
	if m, ok := s.model.(linearizability.Equaler); ok {
		return m.Equal(a, b)
	}
	return reflect.DeepEqual(a, b)
}
