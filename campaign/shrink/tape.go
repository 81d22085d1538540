package shrink

import (
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// ScenarioDecisions returns how many decisions at the beginning of a tape have drawn the scenario of its run.
func ScenarioDecisions(t *choice.Tape) (n int) {
	for n < t.Len() && strings.HasPrefix(t.At(n).Stream.Name, "scenario/") {
		n++
	}
	return n
}

// shrinkTape makes decisions benign: all of one kind, then all of one stream, then pieces of the run, of which there are so many.
func (s *shrinker) shrinkTape(pieces int) {
	fewer := func(r *sim.Result) bool { return r.Tape.Faults() < s.size() }
	s.each(1, s.groups(func(d choice.Decision) choice.Name { return choice.Name{Name: d.Stream.Name} }), fewer)
	s.each(1, s.groups(func(d choice.Decision) choice.Name { return d.Stream }), fewer)
	s.each(1, s.pieces(max(1, s.size()/pieces)), fewer)
}

// skipTurns has the nemesis and clients skip turns.
func (s *shrinker) skipTurns() {
	s.each(1, s.turns(), func(r *sim.Result) bool { return r.Tape.Faults() < s.size() })
}

// turns returns the attempts in which somebody who decides one thing after another, such as the nemesis or a client, skips a turn: all
// decisions from one that is not benign up to the next such one of the same stream. If only the first were benign, those of later turns
// would be taken for this one.
func (s *shrinker) turns() func(from, most int) []attempt {
	return func(from, most int) (all []attempt) {
		live, t := s.live(), s.best.Tape
		var turns [][2]int
		for k, i := range live {
			for _, j := range live[k+1:] {
				if t.At(i).Stream == t.At(j).Stream {
					turns = append(turns, [2]int{i, j})
					break
				}
			}
		}
		for _, turn := range cut(turns, from, most) {
			without, who := t.Clone(), whose(t.At(turn[0]).Stream)
			without.Skip(turn[0], turn[1], func(n choice.Name) bool { return whose(n) == who })
			all = append(all, attempt{scenario: s.best.Scenario, tape: without})
		}
		return all
	}
}

// whose returns who draws from a stream: all streams of the nemesis are one, and all of a client.
func whose(n choice.Name) choice.Name {
	n.Name, _, _ = strings.Cut(n.Name, "/")
	n.B = 0
	return n
}

// lowerTape lowers the decisions that are left.
func (s *shrinker) lowerTape() {
	s.each(1, s.lower(), func(r *sim.Result) bool {
		return r.Tape.Faults() <= s.size() && Bulk(r) <= Bulk(s.best) && sum(r.Tape) < sum(s.best.Tape)
	})
}

// sum returns the sum of all decisions.
func sum(t *choice.Tape) (n int) {
	for i := range t.Len() {
		n += t.At(i).Value
	}
	return n
}

// groups returns the attempts without the decisions that have the same name.
func (s *shrinker) groups(of func(choice.Decision) choice.Name) func(from, most int) []attempt {
	return func(from, most int) (all []attempt) {
		var names []choice.Name
		seen := map[choice.Name]bool{}
		t := s.best.Tape
		for i := range t.Len() {
			if d := t.At(i); d.Value != 0 && !seen[of(d)] {
				seen[of(d)] = true
				names = append(names, of(d))
			}
		}
		for _, name := range cut(names, from, most) {
			without := t.Clone()
			for i := range t.Len() {
				if of(t.At(i)) == name {
					without.SetBenign(i)
				}
			}
			all = append(all, attempt{scenario: s.best.Scenario, tape: without})
		}
		return all
	}
}

// live returns the positions of the decisions that are not benign.
func (s *shrinker) live() (all []int) {
	t := s.best.Tape
	for i := range t.Len() {
		if t.At(i).Value != 0 {
			all = append(all, i)
		}
	}
	return all
}

// pieces returns the attempts without so many decisions in a row.
func (s *shrinker) pieces(size int) func(from, most int) []attempt {
	return func(from, most int) (all []attempt) {
		for _, piece := range cut(slices.Collect(slices.Chunk(s.live(), size)), from, most) {
			without := s.best.Tape.Clone()
			for _, i := range piece {
				without.SetBenign(i)
			}
			all = append(all, attempt{scenario: s.best.Scenario, tape: without})
		}
		return all
	}
}

// lower returns the attempts with half of a decision.
func (s *shrinker) lower() func(from, most int) []attempt {
	return func(from, most int) (all []attempt) {
		live := slices.DeleteFunc(s.live(), func(i int) bool { return s.best.Tape.At(i).Value == 1 })
		for _, i := range cut(live, from, most) {
			lower := s.best.Tape.Clone()
			lower.Set(i, lower.At(i).Value/2)
			all = append(all, attempt{scenario: s.best.Scenario, tape: lower})
		}
		return all
	}
}

// cut returns at most so many of all, from one on.
func cut[T any](all []T, from, most int) []T {
	from = min(from, len(all))
	return all[from:min(from+most, len(all))]
}

// DecisionsLeft returns the sim.Options.MaxDecisions with which a run ends as it did with most, once its scenario is given instead of drawn.
func DecisionsLeft(most uint64, t *choice.Tape) uint64 {
	if most == 0 {
		return 0
	}
	return most - min(most-1, uint64(ScenarioDecisions(t)))
}
