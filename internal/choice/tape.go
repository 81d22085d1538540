package choice

import (
	"fmt"
	"slices"
)

// A Tape records the decisions of a run, in order. It can be stored, replayed, and edited to find out which parts of
// the run matter: a decision keeps its value when others are removed.
type Tape struct {
	streams []Name
	entries []entry // occurrences of one stream rise

	// complete means that every decision of the run is on the tape. Deleting decisions
	// makes a tape incomplete forever; setting them to benign does not.
	complete bool
}

type entry struct {
	stream       uint32 // index into streams
	occurrence   uint32
	alternatives uint16 // 1 to AlternativesMax
	value        uint8  // less than alternatives
}

// A Decision is one entry of a tape.
type Decision struct {
	Stream       Name
	Occurrence   uint64 // in its stream, from 0
	Alternatives int
	Value        int // 0 is benign
}

// Tape returns the decisions made so far, wherever their values came from. After a replay that drifted, that is the
// tape of the run that actually happened. A source from New records nothing, and returns nil.
func (s *Source) Tape() *Tape {
	if s.mode == hunting {
		return nil
	}
	t := &Tape{entries: make([]entry, len(s.log)), complete: true}
	numbers := make([]int32, len(s.streams)) // on the tape, + 1
	next := make([]uint32, len(s.streams))
	for i, r := range s.log {
		st := r.stream - 1
		if numbers[st] == 0 {
			t.streams = append(t.streams, s.names[st])
			numbers[st] = int32(len(t.streams))
		}
		t.entries[i] = entry{uint32(numbers[st] - 1), next[st], r.alternatives, r.value}
		next[st]++
	}
	return t
}

// TapeOf returns a tape with these decisions, on which all others are benign. The decisions of each stream must be in
// order.
func TapeOf(decisions []Decision) (*Tape, error) {
	t, numbers := &Tape{}, map[Name]uint32{}
	var next []uint64 // occurrence, by stream
	for _, d := range decisions {
		n, ok := numbers[d.Stream]
		if !ok {
			n = uint32(len(t.streams))
			numbers[d.Stream], t.streams, next = n, append(t.streams, d.Stream), append(next, 0)
		}
		switch {
		case d.Value < 0 || d.Value >= d.Alternatives || d.Alternatives > AlternativesMax:
			return nil, fmt.Errorf("%v: value %d of %d, want one of at most %d alternatives, counted from 0",
				d.Stream, d.Value, d.Alternatives, AlternativesMax)
		case d.Occurrence < next[n] || d.Occurrence >= 1<<32:
			return nil, fmt.Errorf("%v: occurrence %d, want %d or more, and less than 2^32",
				d.Stream, d.Occurrence, next[n])
		}
		next[n] = d.Occurrence + 1
		t.entries = append(t.entries, entry{n, uint32(d.Occurrence), uint16(d.Alternatives), uint8(d.Value)})
	}
	return t, nil
}

// Len returns the number of decisions on the tape.
func (t *Tape) Len() int { return len(t.entries) }

// At returns decision i.
func (t *Tape) At(i int) Decision {
	e := t.entries[i]
	return Decision{t.streams[e.stream], uint64(e.occurrence), int(e.alternatives), int(e.value)}
}

// Faults returns how many decisions are not benign.
func (t *Tape) Faults() int {
	n := 0
	for i := range t.entries {
		if t.entries[i].value != 0 {
			n++
		}
	}
	return n
}

// Set changes the value of decision i, which must be one of its alternatives.
func (t *Tape) Set(i, value int) {
	e := &t.entries[i]
	if value < 0 || value >= int(e.alternatives) {
		panic("choice: value is not one of the alternatives")
	}
	e.value = uint8(value)
}

// SetBenign sets decision i to 0.
func (t *Tape) SetBenign(i int) { t.entries[i].value = 0 }

// Delete removes the decisions from i up to, but not including, j. In a replay
// they are benign.
func (t *Tape) Delete(i, j int) {
	if i < j {
		t.entries = slices.Delete(t.entries, i, j)
		t.complete = false
	}
}

// Skip removes the decisions of some streams from i up to, but not including, j, as if the run had never
// asked for them: the later decisions of these streams move up.
func (t *Tape) Skip(i, j int, of func(Name) bool) {
	gone := make([]uint32, len(t.streams))
	kept := t.entries[:i]
	for k, e := range t.entries[i:] {
		if i+k < j && of(t.streams[e.stream]) {
			gone[e.stream]++
			continue
		}
		e.occurrence -= gone[e.stream]
		kept = append(kept, e)
	}
	t.entries, t.complete = kept, false
}

// Narrow removes the alternative gone from those decisions of the selected streams that have the given number of
// alternatives. Decisions that chose it become benign, and higher values are decremented.
func (t *Tape) Narrow(alternatives, gone int, of func(Name) bool) {
	for i := range t.entries {
		e := &t.entries[i]
		if int(e.alternatives) != alternatives || !of(t.streams[e.stream]) {
			continue
		}
		e.alternatives--
		switch v := int(e.value); {
		case v == gone:
			e.value = 0
		case v > gone:
			e.value--
		}
	}
}

// Clone returns a copy. Changes to one of the two do not affect the other.
func (t *Tape) Clone() *Tape {
	return &Tape{
		streams:  t.streams[:len(t.streams):len(t.streams)],
		entries:  slices.Clone(t.entries),
		complete: t.complete,
	}
}
