package shrink

import (
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// ScenarioDecisions returns the number of decisions at the start of a tape that drew the run's scenario.
func ScenarioDecisions(t *choice.Tape) (n int) {
	for n < t.Len() && strings.HasPrefix(t.At(n).Stream.Name, "scenario/") {
		n++
	}
	return n
}

// shrinkTape makes decisions benign: first all of one kind, then all of one stream, then each of that many pieces of
// the run.
func (s *shrinker) shrinkTape(pieces int) {
	fewer := func(r *sim.Result) bool { return r.Tape.Faults() < s.size() }
	s.each(1, s.groups(func(d choice.Decision) choice.Name { return choice.Name{Name: d.Stream.Name} }), fewer)
	s.each(1, s.groups(func(d choice.Decision) choice.Name { return d.Stream }), fewer)
	s.each(1, s.pieces(max(1, s.size()/pieces)), fewer)
}

// skipTurns tries to remove single turns of the nemesis and the clients.
func (s *shrinker) skipTurns() {
	s.each(1, s.turns(), func(r *sim.Result) bool { return r.Tape.Faults() < s.size() })
}

// turns returns the attempts in which a sequential actor, such as the nemesis or a client, skips a turn. A turn is all
// of the actor's decisions from a non-benign one up to the next non-benign one of the same stream. If only the first
// were made benign, the actor would read the decisions of later turns for this one.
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

// whose returns the actor that draws from a stream. All streams of the nemesis map to one name, as do all streams of a
// client.
func whose(n choice.Name) choice.Name {
	n.Name, _, _ = strings.Cut(n.Name, "/")
	n.B = 0
	return n
}

// lowerTape reduces the values of the remaining decisions.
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

// groups returns the attempts that each make one group of decisions benign. of gives the group of a decision.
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

// live returns the positions of the best run's decisions that are not benign.
func (s *shrinker) live() []int { return liveOn(s.best.Tape) }

func liveOn(t *choice.Tape) (all []int) {
	for i := range t.Len() {
		if t.At(i).Value != 0 {
			all = append(all, i)
		}
	}
	return all
}

// pieces returns the attempts that each make size consecutive decisions benign.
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

// lower returns the attempts that each halve the value of one decision.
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

// cut returns up to most elements of all, starting at from.
func cut[T any](all []T, from, most int) []T {
	from = min(from, len(all))
	return all[from:min(from+most, len(all))]
}

// DecisionsLeft converts the sim.Options.MaxDecisions of a run that drew its scenario from t into the limit that ends
// the same run when the scenario is given instead.
func DecisionsLeft(most uint64, t *choice.Tape) uint64 {
	if most == 0 {
		return 0
	}
	return most - min(most-1, uint64(ScenarioDecisions(t)))
}
