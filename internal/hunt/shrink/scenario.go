package shrink

import (
	"math/rand/v2"
	"reflect"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// plain returns the scenario that shrinking moves toward: three replicas, links and disks with constant latency, and
// one client with one key and no session.
func plain() sim.Scenario {
	s := sim.Plain()
	s.Links.BaseNanosMin, s.Links.BaseNanosMax, s.Links.JitterNanos, s.DriftPPM = 1e6, 1e6, 0, 0
	t := &s.Traffic
	t.Clients, t.Keys, t.ValueBytes, t.Sessions, t.FollowerReads, t.ReadsInLog = 1, 1, 8, 0, 0, 0
	t.Operations = t.Operations[:2] // put and get
	return s
}

// chances is how many fresh seeds a simplified scenario gets at first, in addition to the best run's tape. Changing the
// scenario changes what the tape's decisions mean, and many bugs need only a few decisions, but at the right moment.
const chances = 7

// shrinkScenario simplifies one scenario value after another, as long as the run needs few additional decisions.
func (s *shrinker) shrinkScenario() {
	s.tryScenarios(func(r *sim.Result) bool { return r.Tape.Faults() <= s.size()*5/4 && r.Steps <= s.best.Steps*5/4 })
}

// tryScenarios simplifies one scenario value after another. It keeps a change if the run still fails and enough accepts
// it.
func (s *shrinker) tryScenarios(enough func(*sim.Result) bool) {
	// Try each change only once, because two may undo each other: setting the default request rate, and halving the
	// rate.
	for _, change := range s.plainer() {
		s.maybeThin()
		s.each(1+s.chances, func(from, most int) (all []attempt) {
			one := s.best.Scenario
			change(&one)
			if !fair(&s.best.Scenario, &one) || reflect.DeepEqual(&one, &s.best.Scenario) {
				return nil
			}
			for i := from; i < min(from+most, 1+s.chances); i++ {
				a := attempt{scenario: one, seed: uint64(s.attempts + i - from)}
				if i == 0 {
					a.tape = withFaults(s.best.Tape, &s.best.Scenario, &one)
				}
				all = append(all, a)
			}
			return all
		}, enough)
	}
}

// fair reports whether s may replace old. Scenario.Check also allows scenarios in which correct code fails: a disk or a
// link too slow for any election, or a nemesis that lets no time pass.
func fair(old, s *sim.Scenario) bool {
	if s.Check() != nil || (s.Faults != 0 && s.Nemesis.EveryNanos < min(old.Nemesis.EveryNanos, s.TickNanos)) {
		return false
	}
	if old.Tiny { // It has no latencies or clients, so changing its traffic would only waste attempts.
		return reflect.DeepEqual(s.Traffic, old.Traffic)
	}
	before := delays(old)
	for i, delay := range delays(s) {
		if delay > max(before[i], 8) {
			return false
		}
	}
	return true
}

// delays returns the fault-free latencies of disks and links, in 64ths of the minimum election timeout.
func delays(s *sim.Scenario) [3]uint64 {
	unit := max(1, uint64(s.ElectionTicks)*s.TickNanos/64)
	return [...]uint64{s.SlowDisk.SyncNanos / unit, s.Disk.BaseNanos / unit, (s.Links.BaseNanosMax + s.Links.JitterNanos) / unit}
}

// withFaults adapts a tape from the scenario old to the scenario s, which has a subset of its faults, so that the
// nemesis injects the same ones.
func withFaults(t *choice.Tape, old, s *sim.Scenario) *choice.Tape {
	before, after := old.NemesisFaults(), s.NemesisFaults()
	t = t.Clone()
	for i := len(before); i > 0; i-- {
		if !slices.Contains(after, before[i-1]) {
			t.Narrow(len(before)+1, i, func(n choice.Name) bool { return n.Name == "nemesis/move" })
			before = slices.Delete(before, i-1, i)
		}
	}
	return t
}

// plainer returns the changes that each simplify one scenario value. Their order differs from round to round.
func (s *shrinker) plainer() (changes []func(*sim.Scenario)) {
	add := func(change func(*sim.Scenario)) { changes = append(changes, change) }
	add(func(one *sim.Scenario) { one.FaultNanos = min(one.FaultNanos, s.best.Failure.At+1) })
	to := plain()
	leaves(reflect.ValueOf(&to).Elem(), nil, func(path []int, value reflect.Value) {
		if field := value.Addr().Interface(); field == &to.Calm || field == &to.Reflexes {
			return // fewer checks make no run simpler, and reflexes go one at a time
		} else if field == &to.Tiny {
			return // the other kind of run has other decisions
		} else if field == &to.PersistentState && !s.best.Scenario.PersistentState {
			return // it would reshuffle the changes, and a failure saved without this field would shrink to another run
		} else if field == &to.SwiftLoss && !s.best.Scenario.SwiftLoss {
			return // likewise
		} else if reflect.TypeOf(to).Field(path[0]).Name == "Host" && s.best.Scenario.Host == to.Host {
			return // likewise
		}
		add(func(one *sim.Scenario) {
			to.Name, to.FaultNanos = one.Name, one.FaultNanos
			reflect.ValueOf(one).Elem().FieldByIndex(path).Set(value)
		})
	})
	for k := range scenario.FaultCount {
		add(func(one *sim.Scenario) { one.Faults &^= scenario.FaultSet(0).With(k) })
	}
	for _, eighths := range [...]uint64{4, 6, 7} {
		add(func(one *sim.Scenario) { one.FaultNanos = one.FaultNanos / 8 * eighths })
	}
	add(func(one *sim.Scenario) { one.Traffic.RatePerSecond /= 2 })
	for _, n := range [...]int{2, 3, 5} {
		add(func(one *sim.Scenario) { one.Traffic.Clients = min(one.Traffic.Clients, n) })
		add(func(one *sim.Scenario) { one.Replicas = min(one.Replicas, n) })
	}
	for _, r := range s.best.Scenario.Reflexes {
		add(func(one *sim.Scenario) {
			if i := slices.Index(one.Reflexes, r); i >= 0 {
				one.Reflexes = slices.Concat(one.Reflexes[:i], one.Reflexes[i+1:])
			}
		})
	}
	rand.New(rand.NewPCG(s.round, 0)).Shuffle(len(changes), reflect.Swapper(changes))
	return changes
}

// leaves calls use for each field of a struct, and then recursively for the fields of that field.
func leaves(v reflect.Value, path []int, use func(path []int, value reflect.Value)) {
	for i := range v.NumField() {
		at := append(path[:len(path):len(path)], i)
		use(at, v.Field(i))
		if v.Field(i).Kind() == reflect.Struct {
			leaves(v.Field(i), at, use)
		}
	}
}
