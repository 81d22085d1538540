package kvload

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// The judge looks for one order of all requests that explains both the log and the answers:
//
//   - Each acknowledged request takes effect once, within its stages, and the model gives its answer there.
//   - A request with an unknown outcome takes effect at most once, and a refused one never.
//   - The requests in an entry make exactly the changes that the entry has made.
//
// That is linearizability, but the log leaves little to search for. Most entries have one request, which is the first one that
// the judge tries. It has a choice only if requests have the same effect, or if a replica has merged Redis commands.

// Check implements serversim.Workload.
func (l *workload) Check() (counts plan.Requests) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.histories {
		l.checkFork(h)
		l.checkSharedLock(h)
		property, detail := judge(h)
		if property != "" {
			l.world.Fail(property, detail)
		}

		for _, r := range h.requests {
			l.checkQuotaRefusal(r)
			counts.Operations++
			if r.outcome == acknowledged {
				counts.Acknowledged++
			} else if r.outcome == unknown && r.writes {
				counts.Unknown++
			}
		}
	}
	return counts
}

// trialsMax ends the search in a history that has no explanation. Correct runs need a few trials for each request.
const trialsMax = 200_000

// search is a depth-first search for the order of a history's requests.
type search struct {
	history  *history
	entering map[stage][]*request // by their first stage
	failed   map[string]bool      // the positions from which no order exists
	trials   int

	// The furthest stage that the search has reached, and the request that it could not take beyond it, or nil.
	furthest stage
	blocked  *request
}

// judge returns the violation in a history, or an empty property.
func judge(h *history) (plan.Property, string) {
	s := &search{history: h, entering: map[stage][]*request{}, failed: map[string]bool{}}
	for _, r := range h.requests {
		if r.first > r.last {
			return propertyOf(r), fmt.Sprintf("%v\nthe index in its answer is too old: the log had reached %d", r, h.states[r.first.before()].index)
		}
		if r.outcome == acknowledged || (r.outcome == unknown && r.writes) {
			s.entering[r.first] = append(s.entering[r.first], r)
		}
	}

	// Clients cannot tell a recovered cluster from the one that it continues.
	var inherited []*request
	for child := h; child.cluster.Origin == serversim.Recovered && child.parent != nil; child = child.parent {
		for _, r := range child.parent.requests {
			if r.outcome == unknown && r.writes {
				heir := *r
				heir.after = nil
				heir.late = true
				inherited = append(inherited, &heir)
			}
		}
	}

	if s.enter(0, inherited) {
		return "", ""
	}
	return s.report()
}

// enter reports whether the requests have an order from the beginning of a stage on. The pending ones have entered earlier, and
// have not taken effect yet.
func (s *search) enter(at stage, pending []*request) bool {
	if at.after() == len(s.history.states) {
		return true
	}
	if at > s.furthest {
		s.furthest = at
		s.blocked = nil
	}
	return s.extend(newTrial(s.history, at), slices.Concat(pending, s.entering[at]))
}

// extend reports whether the requests have an order that begins with that of a trial.
func (s *search) extend(t *trial, pending []*request) bool {
	pending, silent := s.retire(t, pending)
	if s.trials > trialsMax || (len(s.failed) > 0 && s.failed[position(t, pending)]) {
		return false
	}

	for _, r := range silent {
		if s.extend(t, without(pending, r)) {
			return true
		}
	}
	if t.distance() == 0 && s.leave(t.stage, pending) {
		return true
	}
	if t.stage.isEntry() && s.addWriter(t, pending) {
		return true
	}
	s.failed[position(t, pending)] = true
	return false
}

// retire removes the acknowledged requests that can take effect on a trial without changing it. To take them at once rules out
// no order. That is not so for the silent ones, which may have made a later change, so those remain.
func (s *search) retire(t *trial, pending []*request) (rest, silent []*request) {
	for _, r := range pending {
		// Only a request that shares an entry can see the state within it.
		visible := !t.stage.isEntry() || r.connection != nil
		if r.outcome == acknowledged && visible && !slices.Contains(rest, r.after) {
			s.trials++
			next := t.try(r)
			fits := next != nil && !next.changed
			if fits && !next.silent {
				continue
			}
			if fits {
				silent = append(silent, r)
			}
		}
		rest = append(rest, r)
	}
	return rest, silent
}

// leave continues after a stage, unless it is the last one of a pending request.
func (s *search) leave(at stage, pending []*request) bool {
	i := slices.IndexFunc(pending, func(r *request) bool { return r.last <= at })
	if i < 0 {
		return s.enter(at+1, pending)
	}
	if at == s.furthest {
		s.blocked = pending[i]
	}
	return false
}

// addWriter is extend for the orders in which one more request changes the store within the trial's entry.
func (s *search) addWriter(t *trial, pending []*request) bool {
	// The likeliest come first: those that must take effect soon, and then the latest with an unknown outcome.
	candidates := slices.Clone(pending)
	slices.SortFunc(candidates, func(a, b *request) int { return cmp.Or(cmp.Compare(a.last, b.last), b.number-a.number) })

	type step struct {
		*trial
		distance int
	}
	var partial []step
	for _, r := range candidates {
		if !r.writes || slices.Contains(pending, r.after) || !mayFollow(t.members, r) {
			continue
		}
		s.trials++
		next := t.try(r)
		if next == nil || !next.changed || !next.mayShareKeys() {
			continue
		}

		distance := next.distance()
		if distance == 0 && s.extend(next, without(pending, r)) {
			return true
		}
		if distance > 0 {
			r.mismatch = fmt.Sprintf("at index %d, it would make other changes", t.target().index)
		}
		if distance > 0 && r.connection != nil {
			partial = append(partial, step{next, distance})
		}
	}

	slices.SortStableFunc(partial, func(a, b step) int { return a.distance - b.distance })
	return slices.ContainsFunc(partial, func(next step) bool { return s.extend(next.trial, without(pending, next.request)) })
}

// mayFollow reports whether a request may come after others in one entry. Only Redis commands at one replica share entries.
func mayFollow(members []*request, r *request) bool {
	return !slices.ContainsFunc(members, func(m *request) bool {
		separate := m.connection == nil || r.connection == nil || m.connection.slot != r.connection.slot
		return separate || (m.connection == r.connection && m.number > r.number)
	})
}

// mayShareKeys reports whether the trial's entry can hold the writes of its latest request. The entry's command must name their
// keys, even if it has no net effect on them. Different clients share a key only if both run scripts.
func (t *trial) mayShareKeys() bool {
	r, command := t.request, &t.target().command
	for _, own := range t.written {
		if own.by != r || r.connection == nil || command.Op == kv.OpDeleteRange {
			continue
		}
		named := slices.ContainsFunc(command.Writes, func(w kv.TxnWrite) bool { return string(w.Key) == own.key })
		contested := slices.ContainsFunc(t.written, func(w writtenKey) bool {
			return w.key == own.key && w.by.connection != r.connection && !(w.by.script && r.script)
		})
		if !named || contested {
			return false
		}
	}
	return true
}

func without(all []*request, r *request) []*request {
	return slices.DeleteFunc(slices.Clone(all), func(other *request) bool { return other == r })
}

// position describes all on which the rest of a search depends.
func position(t *trial, pending []*request) string {
	text := fmt.Append(nil, t.stage, len(t.members))
	for _, r := range pending {
		text = fmt.Append(text, " ", r.number)
	}
	var values []string
	for _, w := range t.written {
		key := lookUp(t.machine, w.key)
		values = append(values, fmt.Sprint(crc32.ChecksumIEEE([]byte(w.key)), key.Status, crc32.ChecksumIEEE(key.Value), key.Deadline))
	}
	slices.Sort(values)
	return fmt.Sprint(string(text), values)
}

// report describes the furthest point that any order has reached.
func (s *search) report() (plan.Property, string) {
	h, at := s.history, s.furthest
	target := h.states[at.after()]
	var text strings.Builder
	property := plan.ExactlyOnce
	if r := s.blocked; r != nil {
		property = propertyOf(r)
		fmt.Fprintf(&text, "%v\nit has no place between the indexes %d and %d: %s", r, h.states[r.first.before()].index, target.index, r.mismatch)
	} else {
		fmt.Fprintf(&text, "no request explains the changes %v in cluster %s, at %.4f s", target.changes, h.cluster.Name, target.at.Seconds())
	}
	fmt.Fprintf(&text, "\nthe state before has %.600s", contents(h.states[at.before()].machine))
	if s.trials > trialsMax {
		text.WriteString("\nthe search has given up before it had tried every order")
	}

	for _, r := range h.requests {
		if r == s.blocked || !r.writes || r.began > target.at {
			continue
		}
		alone := newTrial(h, at).try(r)
		explains := s.blocked == nil && alone != nil && alone.changed && alone.distance() == 0
		switch {
		case explains && r.outcome == refused:
			property = plan.TruthfulAnswers
			fmt.Fprintf(&text, "\nrefused, but with that effect: %v", r)
		case explains:
			fmt.Fprintf(&text, "\nused elsewhere, but with that effect: %v", r)
		case r.ended >= target.at:
			fmt.Fprintf(&text, "\nconcurrent: %v; %s", r, r.mismatch)
		}
	}
	return property, text.String()
}

// propertyOf returns the property that an answer violates if it has no place in the order.
func propertyOf(r *request) plan.Property {
	if r.stale {
		return plan.TimeBounds
	}
	return plan.Linearizability
}
