package calls

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
)

// shrinkConcurrent is Shrink for a Concurrent subject. Each run may open several databases, so it only removes and
// simplifies, and searches no other logs. Every candidate is still a script that dragonboat could run.
func (s *shrinker) shrinkConcurrent(failed *Run) Script {
	const fewTries = 4
	first := s.best
	s.tries = 1
	switch {
	case s.repeats(first.alone(), fewTries):
	case s.subject.ByQueries && s.repeats(first.unobserved(), 1):
	case !first.has(OpPause) && s.repeats(first, fewTries):
	default:
		s.try(Later(first.Log))
	}

	for before := -1; before != len(s.best.Log)+len(s.best.Steps) && !s.tired(); {
		before = len(s.best.Log) + len(s.best.Steps)
		if s.best.has(OpPause) {
			s.fewerEntriesPaused()
			break
		}
		s.fewerReplicas()
		s.measureTries()
		s.tries = min(s.tries, 2*fewTries)
		s.fewerRestarts()
		s.fewerSteps()
		s.removeChunks(func() int { return len(s.best.Log) }, func(from, to int) Script { return s.best.closedUp(from, to) })
		s.removeChunks(func() int { return len(s.best.Log) }, func(from, to int) Script { return s.best.withoutEntries(from, to) })
		s.plainSteps()
	}
	failed.cutShort = s.tired()

	// A failure that needs luck may come from nondeterminism, whatever else the script does.
	s.renew()
	if s.tries > 1 && !failed.cutShort && !s.repeats(s.best.alone(), Tries) {
		s.try(Later(s.best.Log))
	} else if s.tries > 1 && len(s.best.Steps) == 1 {
		s.blameClock()
	}

	s.renew()
	s.try(s.best.reindexed(func(i int) core.Index { return firstIndex + core.Index(i) }),
		s.best.reindexed(func(i int) core.Index { return firstIndex + s.best.Log[i].Index - s.best.Log[0].Index }))
	failed.indexesMatter = s.tries == 1 && !s.tired()
	failed.shrunk = s.last
	return s.best
}

// unobserved is like alone, but the replica's state is read only at the end.
func (s Script) unobserved() Script {
	return Script{Log: s.Log, Steps: []Step{{Op: OpApply, Replica: 1, Index: s.last(), Quiet: true}, {Op: OpApply, Replica: 1}}}
}

// fewerReplicas keeps only the last replica, and the snapshots that it may need.
func (s *shrinker) fewerReplicas() {
	steps := s.best.Steps
	final := steps[len(steps)-1].Replica
	s.try(s.best.withoutSteps(func(step Step) bool {
		restored := slices.ContainsFunc(steps, func(t Step) bool {
			return t.Op == OpRestore && t.Replica == final && t.Snapshot == step.Snapshot
		})
		return step.Replica != final && !restored
	}))
}

// fewerRestarts removes all crashes and restarts at once. They are the slowest steps, and would be blamed if they stayed.
func (s *shrinker) fewerRestarts() {
	c := s.best.withoutSteps(func(step Step) bool { return step.Op == OpCrash || step.Op == OpRestart })
	if len(c.Steps) < len(s.best.Steps) {
		s.try(c)
	}
}

// plainSteps takes from each step what the failure does not need.
func (s *shrinker) plainSteps() {
	change := func(i int, edit func(*Step) (changed bool)) {
		c := s.best.clone()
		if i < len(c.Steps) && !s.tired() && edit(&c.Steps[i]) {
			s.try(c)
		}
	}
	for i := range s.best.Steps {
		change(i, func(step *Step) bool {
			had := step.During != ""
			step.During = ""
			step.Point = 0
			step.Queries = nil
			return had
		})
		change(i, func(step *Step) bool { return unset(&step.Quiet) })
		change(i, func(step *Step) bool { return unset(&step.Short) })
	}
}

func unset(flag *bool) (was bool) {
	was = *flag
	*flag = false
	return was
}

// closedUp is withoutEntries, except that the earlier entries move up, so that no new gap divides a batch.
func (s Script) closedUp(from, to int) Script {
	c := s.withoutEntries(from, to)
	return c.reindexed(func(i int) core.Index {
		if i < from {
			return c.Log[i].Index + core.Index(to-from)
		}
		return c.Log[i].Index
	})
}
