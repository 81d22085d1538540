package serviceload

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// Check implements serversim.Workload.
func (l *workload) Check() (counts plan.Requests) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Concat(l.writes, l.reads)
	for _, r := range all {
		counts.Operations++
		switch {
		case r.outcome == acknowledged:
			counts.Acknowledged++
		case r.outcome == unknown && r.order.Number > 0:
			counts.Unknown++
		}
	}
	contradicted := make([]bool, len(l.writes)+1)
	for _, k := range l.links {
		if w := l.writeOf(k); k.isWrite() && w != nil && w.rulesOut(k) {
			contradicted[k.Number] = true
		}
	}
	for _, w := range l.writes {
		if contradicted[w.order.Number] {
			l.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v\nit took effect although it was refused, or should have been", w))
		}
	}
	for _, h := range l.histories {
		effects := l.effectsIn(h)
		l.checkOrder(h, all, effects)
		l.checkFork(h, effects)
	}
	return counts
}

// rulesOut reports whether a write must not have made a link.
func (r *request) rulesOut(k *link) bool {
	// A rejection is the result of a command in one state. A survivor that lagged may have an earlier attempt in its log, which
	// the recovered cluster executes in another state.
	replayed := k.history != r.history && k.history.cluster.Origin == serversim.Recovered && !k.native
	if r.code == codeRejected && !r.late && replayed {
		return r.forbidden
	}
	return r.outcome == refused || r.forbidden
}

// effectsIn returns the link of each write on a cluster's branch, and checks that none has two.
func (l *workload) effectsIn(h *history) map[*request]*link {
	effects := map[*request]*link{}
	for k := h.tip; k.parent != nil; k = k.parent {
		w := l.writeOf(k)
		switch {
		case w == nil || !k.isWrite():
		case effects[w] != nil:
			l.world.Fail(plan.ExactlyOnce, fmt.Sprintf("%v\nit has made %v and %v", w, k, effects[w]))
		default:
			effects[w] = k
		}
	}
	return effects
}

// checkOrder checks linearizability. All states lie on one chain, so it suffices that no request finds an earlier state
// than one that was answered before it began.
func (l *workload) checkOrder(h *history, all []*request, effects map[*request]*link) {
	var answered []*request
	for _, r := range all {
		if r.history == h && r.saw != nil {
			answered = append(answered, r)
		}
	}
	for _, r := range all {
		found := r.saw
		if k := effects[r]; k != nil {
			found = k.parent
		}
		if r.history != h || found == nil {
			continue
		}
		for _, earlier := range answered {
			if earlier.done >= r.called-r.age || earlier.saw.Count <= found.Count {
				continue
			}
			property := plan.Linearizability
			if r.age > 0 {
				property = plan.TimeBounds
			}
			l.world.Fail(property, fmt.Sprintf("%v\nit has found the state after %v, at most %v old, but followed\n%v", r, found, r.age, earlier))
			return
		}
	}
}

// checkFork checks how a restored or recovered cluster continues its parent.
func (l *workload) checkFork(h *history, effects map[*request]*link) {
	if h.parent == nil || h.tip.parent == nil {
		return
	}
	for _, w := range l.writes {
		switch k := effects[w]; {
		case k != nil && w.history == h && k.Entry.Index <= h.parent.tip.Entry.Index:
			l.world.Fail(plan.Forks, fmt.Sprintf("cluster %s has made %v, after its parent had made %v", h.cluster.Name, k, h.parent.tip))
		case k == nil && w.history == h.parent && w.outcome == acknowledged && h.cluster.Origin == serversim.Restored && w.done < h.cluster.BackupBegan:
			l.world.Fail(plan.Forks, fmt.Sprintf("the backup that began at %.3f s lacks %v", h.cluster.BackupBegan.Seconds(), w))
		}
	}
}
