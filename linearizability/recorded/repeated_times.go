package recorded

import (
	"math"
	"slices"
	"sort"
)

// If every answer has the time of its invocation, either the recorder has copied it, or the clock is too coarse to tell
// them apart, as with whole seconds. The file does not say which. In both cases the times of the invocations are true, so
// they still show whether the lines are in order.

// invocationsGoBack reports whether an invocation has an earlier time than one on a line before it.
func invocationsGoBack(stamps []stamp) bool {
	invocations := slices.DeleteFunc(slices.Clone(stamps), func(s stamp) bool { return !s.invokes })
	return timeField.inversion(invocations) != nil
}

// widenTimes extends each operation over the times of the invocations between its two lines. Operations whose lines
// overlap thus stay concurrent, even if the times of their answers are copies.
func widenTimes(stamps []stamp) {
	var latest, earliest suffixMaxima // earliest has the negated times
	invoked := map[int]int{}          // by process, a position in stamps
	for i := range stamps {
		s := &stamps[i]
		from, pending := invoked[s.process]
		delete(invoked, s.process)
		switch {
		case math.IsNaN(s.time):
		case s.invokes:
			invoked[s.process] = i
			latest.add(i, s.time)
			earliest.add(i, -s.time)
		case pending:
			stamps[from].time = -earliest.since(from)
			s.time = latest.since(from)
		}
	}
}

// suffixMaxima holds those values of a sequence that exceed all later ones.
type suffixMaxima []maximum

type maximum struct {
	position int
	value    float64
}

func (m *suffixMaxima) add(position int, value float64) {
	kept := *m
	for len(kept) > 0 && kept[len(kept)-1].value <= value {
		kept = kept[:len(kept)-1]
	}
	*m = append(kept, maximum{position, value})
}

// since returns the highest value from a position on, which must have been added.
func (m suffixMaxima) since(position int) float64 {
	return m[sort.Search(len(m), func(i int) bool { return m[i].position >= position })].value
}
