package story

import (
	"cmp"
	"slices"
)

// A rank says how close a fact is to the violation.
type rank uint8

const (
	deciding   rank = iota // the step of the violation
	direct                 // a cause of that step, or what happened to a thing that the violation names
	indirect               // a cause of those
	background             // told only in a short story
)

// further returns the rank of the causes of a fact of rank r.
func (r rank) further() rank { return min(r+1, background) }

// A fact is a candidate for an event of the story. It has one of turn, stored and text.
type fact struct {
	moment
	rank  rank
	found int // its position among the facts, in the order in which the rules found them
	// with are the facts without which this one would mislead: the end of a fault, the restart after a crash, or the
	// fault that has lost a message.
	with []*fact

	turn   *turn
	shows  []*message // those of the turn's messages that matter
	writes bool       // the turn's writes matter
	voters []int      // whose votes the turn's replica had received, if the turn elects it

	replica int
	stored  string // the entry that replica has stored

	text string
	loss bool // text is about a lost message
}

// causes collects the facts of a story.
type causes struct {
	history
	facts  []*fact
	byTurn map[*turn]*fact
}

func (c *causes) add(f *fact) *fact {
	f.found = len(c.facts)
	c.facts = append(c.facts, f)
	return f
}

// tell adds the turn t, or lowers its rank to r. It does nothing, and returns a fact that is not told, if t is nil.
func (c *causes) tell(t *turn, r rank) *fact {
	if t == nil {
		return &fact{}
	}
	f := c.byTurn[t]
	if f != nil {
		f.rank = min(f.rank, r)
		return f
	}

	f = c.add(&fact{moment: t.moment, rank: r, turn: t})
	c.byTurn[t] = f
	if t.elects() {
		f.voters = c.votersOf(t)
	}
	if t.stops() {
		if start := c.next(t, (*turn).starts); start != nil {
			f.with = []*fact{c.tell(start, r)}
		}
	}
	return f
}

// show makes the fact mention that its turn sends m.
func (f *fact) show(m *message) {
	if !slices.Contains(f.shows, m) {
		f.shows = append(f.shows, m)
	}
}

// votersOf returns the replicas that had granted their votes when t elected its replica, including that one.
func (c *causes) votersOf(t *turn) []int {
	voters := []int{t.replica}
	for _, u := range c.turns {
		if m := u.message; u.serial <= t.serial && m != nil && m.to == t.replica && m.grants && m.term == t.after.Term {
			voters = append(voters, m.from)
		}
	}
	slices.Sort(voters)
	return slices.Compact(voters)
}

// choose returns the facts to report: the closest to the violation, as far as they fit.
func (c *causes) choose() (chosen []*fact) {
	candidates := slices.Clone(c.facts)
	slices.SortStableFunc(candidates, func(a, b *fact) int { return cmp.Compare(a.rank, b.rank) })
	for _, f := range candidates {
		more := slices.Clone(chosen)
		for _, g := range append([]*fact{f}, f.with...) {
			if !slices.Contains(more, g) {
				more = append(more, g)
			}
		}

		limit := eventsMax
		if f.rank == background {
			limit = eventsUsual
		}
		if len(merge(slices.Clone(more))) <= limit {
			chosen = more
		}
	}
	return chosen
}
