package recorded

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"
)

// Jepsen writes its events in the order in which they happened. A file that was joined from several, or sorted, has
// another order, and only the fields :index and :time tell the true one.

// A stamp is what an event says about its place in the history. A field that it lacks is NaN.
type stamp struct {
	line, process int
	index, time   float64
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

// numberOf returns the value of a field as a number, or NaN. A date counts in nanoseconds.
func numberOf(v value) float64 {
	if v.kind == kindTagged { // such as #inst
		v = v.items[0]
	}
	if v.text == "" || v.text == "-1" { // Jepsen writes -1 for a field that it has not set.
		return math.NaN()
	}

	number, err := strconv.ParseFloat(v.text, 64)
	if err == nil && !math.IsInf(number, 0) {
		return number
	}
	date, err := time.Parse(time.RFC3339Nano, v.text)
	if err == nil {
		return float64(date.UnixNano())
	}
	return math.NaN()
}

// A thread reads the clock a moment before it appends its event, so :time has small inversions even in a file that is in
// order. Those of Knossos's files reach about a millisecond. An inversion is small if it is within both of these bounds.
const (
	jitterNanosMax = 10e6
	// jitterShareMax is a share of the history's duration. It covers files whose times have another unit.
	jitterShareMax = 1e-3
)

// jitterOf returns the largest inversion of :time that is small.
func jitterOf(stamps []stamp) float64 {
	first := math.Inf(1)
	last := math.Inf(-1)
	for _, s := range stamps {
		if !math.IsNaN(s.time) {
			first = min(first, s.time)
			last = max(last, s.time)
		}
	}
	return min(jitterNanosMax, max(0, last-first)*jitterShareMax)
}

// An inversion is a pair of events of which the later one has the lower value of a field.
type inversion struct {
	field          field
	earlier, later *stamp
}

// Error names both lines.
func (v *inversion) Error() string {
	return fmt.Sprintf("line %d: its %s is before that of line %d", v.later.line, v.field.name, v.earlier.line)
}

// inversion returns the first inversion of f that exceeds a tolerance, or nil.
func (f field) inversion(stamps []stamp, tolerance float64) *inversion {
	var highest *stamp
	for i := range stamps {
		s := &stamps[i]
		switch {
		case math.IsNaN(f.of(s)):
		case highest == nil || f.of(s) > f.of(highest):
			highest = s
		case f.of(s) < f.of(highest)-tolerance:
			return &inversion{field: f, earlier: highest, later: s}
		}
	}
	return nil
}

// missing returns the first event without f, or nil.
func (f field) missing(stamps []stamp) *stamp {
	i := slices.IndexFunc(stamps, func(s stamp) bool { return math.IsNaN(f.of(&s)) })
	if i < 0 {
		return nil
	}
	return &stamps[i]
}

// sortedByIndex returns the events in the order of :index, or nil unless each has an index of its own. Files that were
// joined may each have counted from zero.
func sortedByIndex(stamps []stamp) []stamp {
	if indexField.missing(stamps) != nil {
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

// trueOrder returns the field that orders the events, and the inversion that rules out the order of the lines. That is
// nil if the lines are in order.
func trueOrder(stamps []stamp, jitter float64) (field, *inversion, error) {
	found := cmp.Or(indexField.inversion(stamps, 0), timeField.inversion(stamps, jitter))
	if found == nil {
		return field{}, nil, nil
	}

	sorted := sortedByIndex(stamps)
	if sorted != nil {
		conflict := timeField.inversion(sorted, jitter)
		if conflict != nil {
			return field{}, nil, fmt.Errorf("%w, but its :index is higher; remove the field that is wrong", conflict)
		}
		return indexField, found, nil
	}

	untimed := timeField.missing(stamps)
	if untimed != nil {
		return field{}, nil, fmt.Errorf("%w, and line %d has no :time to sort by; "+
			"give every event a :time from one clock, or an :index of its own", found, untimed.line)
	}
	return timeField, found, nil
}

// reorder gives the operations the order that their events have recorded, if the lines contradict it. Until then, the
// times of the operations are positions in stamps.
func (s *operations) reorder(stamps []stamp) error {
	jitter := jitterOf(stamps)
	by, found, err := trueOrder(stamps, jitter)
	if err != nil || found == nil {
		return err
	}
	if by.name == indexField.name {
		jitter = 0
	}

	// Answers were matched with invocations by their lines, so the lines of each process must be in order.
	values := make([]float64, len(stamps))
	latest := map[int]int{} // by process
	for i := range stamps {
		values[i] = by.of(&stamps[i])
		previous, known := latest[stamps[i].process]
		latest[stamps[i].process] = i
		if !known {
			continue
		}
		if values[i] < values[previous]-jitter {
			return fmt.Errorf("%w, which is an event of the same process; sort the file, and give each client its own process",
				&inversion{field: by, earlier: &stamps[previous], later: &stamps[i]})
		}
		values[i] = max(values[i], values[previous])
	}

	sorted := slices.Clone(values)
	slices.Sort(sorted)
	rank := func(event uint64) uint64 {
		first, _ := slices.BinarySearch(sorted, values[event])
		return uint64(first)
	}
	for _, k := range s.keys {
		for _, o := range k.ops {
			o.call = rank(o.call)
			o.end = rank(o.end)
		}
	}
	s.reordered = fmt.Sprintf("%v, so the events were put in the order of %s", found, by.name)
	return nil
}
