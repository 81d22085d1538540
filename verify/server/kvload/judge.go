package kvload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// effect is a change, attributed to its write.
type effect struct {
	change
	at    time.Duration // zero if the change was inherited
	write *write        // nil for a removal
}

// judge checks the requests against one history.
type judge struct {
	*workload
	history *history
	byKey   map[string][]*effect
	byWrite [][]*effect // by number
}

// Check implements serversim.Workload.
func (l *workload) Check() (counts plan.Requests) {
	l.mu.Lock()
	defer l.mu.Unlock()
	applied := make([]bool, len(l.writes)+1)
	for _, h := range l.histories {
		j := &judge{workload: l, history: h, byKey: map[string][]*effect{}, byWrite: make([][]*effect, len(l.writes)+1)}
		j.attribute()
		for _, w := range l.writes {
			if len(j.byWrite[w.number]) > 0 {
				applied[w.number] = true
				j.checkWrite(w)
			}
		}
		j.checkReads()
		j.checkViews()
		j.checkQuota()
		j.checkFork()
	}
	if err := l.checkCallbacks(); err != nil {
		l.world.Fail(plan.ExactlyOnce, err.Error())
	}
	counts = plan.Requests{Operations: len(l.writes) + len(l.reads), Acknowledged: len(l.reads)}
	for _, w := range l.writes {
		switch w.outcome {
		case unknown:
			counts.Unknown++
		case acknowledged:
			counts.Acknowledged++
			if !applied[w.number] {
				l.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("no replica has applied %v", w))
			}
		}
	}
	return counts
}

// attribute finds the write behind each change.
func (j *judge) attribute() {
	inherited := j.history.inherited()
	for i, c := range append(inherited, j.history.changes...) {
		e := &effect{change: c}
		if i >= len(inherited) {
			e.at = j.history.times[i-len(inherited)]
		}
		before := j.byKey[c.key]
		j.byKey[c.key] = append(before, e)
		if c.gone != "" || isOpaque(c.key) {
			continue
		}
		number := c.number()
		if isKind(c.key, counters) && len(before) > 0 {
			number -= before[len(before)-1].number()
		}
		if number < 1 || number > len(j.writes) || !slices.Contains(j.writes[number-1].keys, c.key) {
			j.world.Fail(plan.ExactlyOnce, fmt.Sprintf("no client has requested the change %v", c))
			continue
		}
		e.write = j.writes[number-1]
		j.byWrite[e.write.number] = append(j.byWrite[e.write.number], e)
	}
}

// checkWrite checks a write that has taken effect.
func (j *judge) checkWrite(w *write) {
	effects := j.byWrite[w.number]
	first := effects[0]
	fail := func(p plan.Property, what string) {
		j.world.Fail(p, fmt.Sprintf("%v\n%s\nits changes in cluster %s: %v", w, what, j.history.cluster.Name, effects))
	}
	switch {
	case len(effects) > len(w.keys):
		fail(plan.ExactlyOnce, "it took effect more than once")
	case len(effects) < len(w.keys) || first.index != effects[len(effects)-1].index:
		fail(plan.TruthfulAnswers, "it was not atomic")
	case w.outcome == refused:
		fail(plan.TruthfulAnswers, "it took effect although the answer says that it never will")
	case w.history != j.history:
		if first.at > 0 && j.history.cluster.Origin != serversim.Recovered {
			fail(plan.Forks, "it took effect in another cluster")
		}
	case w.late:
	case w.index != 0 && w.index != first.index, w.version != 0 && w.version != first.version, w.sum != 0 && fmt.Sprint(w.sum) != first.value:
		fail(plan.TruthfulAnswers, "its answer differs from its effect")
	case w.after != nil && w.after.outcome == acknowledged && len(j.byWrite[w.after.number]) > 0 && j.byWrite[w.after.number][0].index > first.index:
		fail(plan.Linearizability, fmt.Sprint("it overtook an earlier command of its pipeline: ", w.after))
	default:
		for _, guard := range w.guards {
			if e := j.intervening(guard, first.index); e != nil {
				fail(plan.Linearizability, fmt.Sprintf("it depends on the %v\nbut took effect after %v", guard, e.change))
			}
		}
	}
	if w.ttl > 0 && w.history == j.history && !j.skewed(w) {
		j.checkLifetime(w.keys[0], w.called+slowest(w.ttl), w.String())
	}
}

// intervening returns a change before an index that should have made a conditional write fail, or nil.
func (j *judge) intervening(guard *read, index uint64) *effect {
	last := new(effect)
	for _, e := range j.byKey[guard.key] {
		if e.index >= index {
			break
		}
		last = e
		if e.write != nil && e.write.called > guard.done { // even if it was undone since
			return e
		}
	}
	if last.value != guard.value {
		return last
	}
	return nil
}

// slowest returns the least true time that a duration on a replica's clock can take.
func slowest(d time.Duration) time.Duration { return d * 1e6 / (1e6 + serversim.ClockDriftPPM) }

// checkLifetime checks that a key has not expired before a promised time.
func (j *judge) checkLifetime(key string, until time.Duration, promise string) {
	for _, e := range j.byKey[key] {
		if e.gone == kv.GoneExpired && e.at < until {
			j.world.Fail(plan.TimeBounds, fmt.Sprintf("%s expired at %.3f s, but was to live until %.3f s according to the %s",
				key, e.at.Seconds(), until.Seconds(), promise))
		}
	}
}

// checkFork checks how a restored or recovered cluster continues its parent.
func (j *judge) checkFork() {
	h := j.history
	if h.parent == nil || !h.based || len(h.parent.changes) == 0 {
		return
	}
	last := h.parent.changes[len(h.parent.changes)-1]
	for _, c := range h.changes {
		if strings.HasPrefix(c.key, h.cluster.Name+"/") && (c.index <= last.index || c.version <= last.version) {
			j.world.Fail(plan.Forks, fmt.Sprintf("cluster %s has made the change %v, after its parent had reached %v", h.cluster.Name, c, last))
		}
	}
	for _, w := range j.writes {
		if w.history == h.parent && w.outcome == acknowledged && w.done < h.cluster.BackupBegan && len(j.byWrite[w.number]) == 0 {
			j.world.Fail(plan.Forks, fmt.Sprintf("the backup that began at %.3f s lacks %v", h.cluster.BackupBegan.Seconds(), w))
		}
	}
}
