package recorded

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Jepsen writes its events in the order in which they happened. A file that was joined from several, or sorted, has
// another order, and only the fields :index and :time tell the true one. An :index is exact. A :time may go back in a file
// that is in order too, by an amount and in a unit that the file does not tell, so it only raises a doubt.

// A stamp is what an event says about its place in the history. A field that it lacks is NaN.
type stamp struct {
	line, process int
	index, time   float64
	invokes       bool
}

// A field is :index or :time.
type field struct {
	name string
	of   func(*stamp) float64
}

var (
	indexField = field{":index", func(s *stamp) float64 { return s.index }}
	timeField  = field{":time", func(s *stamp) float64 { return s.time }}
)

// An inversion is a pair of events of which the later one has the lower value of a field.
type inversion struct {
	field          field
	earlier, later *stamp
}

// Error names both lines.
func (v *inversion) Error() string {
	return fmt.Sprintf("line %d: its %s is before that of line %d", v.later.line, v.field.name, v.earlier.line)
}

// inversion returns the first inversion of f, or nil.
func (f field) inversion(stamps []stamp) *inversion {
	var highest *stamp
	for i := range stamps {
		s := &stamps[i]
		switch {
		case math.IsNaN(f.of(s)):
		case highest == nil || f.of(s) > f.of(highest):
			highest = s
		case f.of(s) < f.of(highest):
			return &inversion{field: f, earlier: highest, later: s}
		}
	}
	return nil
}

// count returns the number of events that have f.
func (f field) count(stamps []stamp) (n int) {
	for i := range stamps {
		if !math.IsNaN(f.of(&stamps[i])) {
			n++
		}
	}
	return n
}

// copied reports whether all answers repeat f from their invocations. It may then belong to operations, and not to events.
func (f field) copied(stamps []stamp) bool {
	answered := false
	invoked := map[int]float64{} // by process
	for i := range stamps {
		s := &stamps[i]
		switch {
		case s.invokes:
			invoked[s.process] = f.of(s)
		case math.IsNaN(f.of(s)):
		case f.of(s) != invoked[s.process]:
			return false
		default:
			answered = true
		}
	}
	return answered
}

// sortedByIndex returns the events in the order of :index, or nil unless each has an index of its own. Files that were
// joined may each have counted from zero.
func sortedByIndex(stamps []stamp) []stamp {
	if indexField.count(stamps) < len(stamps) {
		return nil
	}
	sorted := slices.Clone(stamps)
	slices.SortFunc(sorted, func(a, b stamp) int { return cmp.Compare(a.index, b.index) })
	sorted = slices.CompactFunc(sorted, func(a, b stamp) bool { return a.index == b.index })
	if len(sorted) < len(stamps) {
		return nil
	}
	return sorted
}

// recordedOrder returns the inversion that speaks against the order of the lines, or nil. sure means that the order of
// its field is the true one. timed says that the events have times of their own.
func recordedOrder(stamps []stamp, timed bool) (found *inversion, sure bool, err error) {
	var byTime, byIndex *inversion
	if timed {
		byTime = timeField.inversion(stamps)
	}
	if indexField.count(stamps) < len(stamps) || indexField.copied(stamps) {
		return byTime, false, nil
	}

	byIndex = indexField.inversion(stamps)
	sorted := sortedByIndex(stamps)
	switch {
	case sorted != nil:
		timeConfirmsLines := timed && byTime == nil && timeField.inversion(sorted) != nil
		return byIndex, !timeConfirmsLines, nil
	case byIndex != nil && !timed:
		return nil, false, fmt.Errorf("%w, and there is no :time to sort by; "+
			"give every event a :time from one clock, or an :index of its own", byIndex)
	}
	return byTime, false, nil
}

// places returns a value of f for each event. Answers were matched with invocations by their lines, so the values of a
// process never go back; if f is sure, that is an error. An event without f makes its operation as long as possible.
func (f field) places(stamps []stamp, sure bool) ([]float64, error) {
	values := make([]float64, len(stamps))
	latest := map[int]*stamp{} // by process, the event with the highest value
	for i := range stamps {
		s := &stamps[i]
		previous := latest[s.process]
		switch {
		case math.IsNaN(f.of(s)) && !s.invokes:
			values[i] = math.Inf(1)
		case math.IsNaN(f.of(s)) && previous == nil:
			values[i] = math.Inf(-1)
		case previous == nil || f.of(s) >= f.of(previous):
			values[i] = f.of(s)
			latest[s.process] = s
		case sure:
			return nil, fmt.Errorf("%w, which is an event of the same process; sort the file, and give each client its own process",
				&inversion{field: f, earlier: previous, later: s})
		default:
			values[i] = f.of(previous)
		}
	}
	return values, nil
}

// reorder gives the operations the order that their events have recorded, if the lines contradict it. Until then, the
// times of the operations are positions in stamps. Unless that order is sure, the order of the lines remains as a doubt.
func (s *operations) reorder(stamps []stamp) error {
	timed := timeField.count(stamps) > 0
	if timed && timeField.copied(stamps) {
		timed = invocationsGoBack(stamps)
		if timed {
			widenTimes(stamps)
		}
	}
	found, sure, err := recordedOrder(stamps, timed)
	if err != nil || found == nil {
		return err
	}
	values, err := found.field.places(stamps, sure)
	if err != nil {
		return err
	}

	sorted := slices.Clone(values)
	slices.Sort(sorted)
	rank := func(event uint64) uint64 {
		first, _ := slices.BinarySearch(sorted, values[event])
		return uint64(first)
	}
	positions := make([][2]uint64, s.count) // by operation
	for _, k := range s.keys {
		for _, o := range k.ops {
			positions[o.number] = [2]uint64{o.call, o.end}
			o.call = rank(o.call)
			o.end = rank(o.end)
		}
	}

	name := found.field.name
	if sure {
		s.reordered = fmt.Sprintf("%v, so the events were put in the order of %s", found, name)
		return nil
	}
	s.reordered = fmt.Sprintf("%v, so the events were checked in the order of %s and in that of the lines", found, name)
	s.doubts = append(s.doubts, doubt{
		text: func(first linearizability.Verdict) string {
			legal, illegal := name, "the lines"
			if first == linearizability.Illegal {
				legal, illegal = illegal, legal
			}
			return fmt.Sprintf("The history is linearizable in the order of %s, but not in that of %s. "+
				"Number the events with :index in their true order.", legal, illegal)
		},
		change: func(o *operation) {
			o.call = positions[o.number][0]
			o.end = positions[o.number][1]
		},
	})
	return nil
}
