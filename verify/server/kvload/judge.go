package kvload

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"runtime"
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
		if h.cluster.Origin == serversim.Unrelated {
			continue
		}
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

// A wrong choice may show only many entries later, and backtracking would first try every order of those in between. So a
// search that makes no progress for patienceTrials begins again, and has learned from the place where it was stuck.
const (
	patienceTrials = 2000
	restartsMax    = 150
)

// search is a depth-first search for the order of a history's requests.
type search struct {
	history  *history
	requests []*request           // those of the history, and those that it has inherited
	entering map[stage][]*request // by their first stage
	failed   map[string]bool      // the positions from which no order exists
	lessons  map[*request]lesson
	random   *rand.Rand // varies the lessons, so that they do not go in circles

	front  front
	trials int // since the front has advanced
}

// A lesson says when to try a request. It changes only the order of the search.
type lesson struct {
	due       stage // if not zero, it replaces the request's last stage as its priority
	eager     bool  // it is tried before all others, even if those complete an entry
	notBefore stage // until then it is tried after all others
}

// front is the furthest stage that a search has reached.
type front struct {
	stage   stage
	pending []*request // at its beginning
	blocked *request   // the request that could not be taken beyond it, or nil if its changes are unexplained
}

func (s *search) exhausted() bool { return s.trials > patienceTrials }

// judge returns the violation in a history, or an empty property.
func judge(h *history) (plan.Property, string) {
	s := &search{history: h, entering: map[stage][]*request{}, failed: map[string]bool{}, lessons: map[*request]lesson{},
		random: rand.New(rand.NewPCG(1, 1))}
	s.pinMarked()
	for _, r := range h.requests {
		if r.first > r.last {
			return propertyOf(r), fmt.Sprintf("%v\nit has taken effect at an index outside its call, which began at %d", r, h.states[r.first.before()].index)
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
				heir.last = never
				heir.late = true
				inherited = append(inherited, &heir)
			}
		}
	}

	s.requests = slices.Concat(h.requests, inherited)

	var furthest front
	for range restartsMax {
		s.front = front{}
		s.trials = 0
		if s.enter(0, inherited) {
			return "", ""
		}
		if s.front.stage >= furthest.stage {
			furthest = s.front
		}
		if !s.exhausted() {
			break
		}
		s.learn()
		runtime.GC() // a simulation collects garbage only while all goroutines are blocked
	}
	return s.report(furthest)
}

// pinMarked narrows the stages of the Redis scripts, transactions and deletions. Their writes may cancel out or look alike, and
// scripts share entries in any order, so a search for their entries would take too long. But the entry that holds one names
// its mark, among its reads, conditions or writes.
func (s *search) pinMarked() {
	entries := map[string]stage{}
	for i, state := range slices.Backward(s.history.states) {
		if !state.succeeded {
			continue
		}
		for _, key := range state.command.Reads {
			entries[string(key)] = stageOf(i) - 1
		}
		for _, w := range state.command.Writes {
			entries[string(w.Key)] = stageOf(i) - 1
		}
		for _, condition := range state.command.Conditions {
			entries[string(condition.Key)] = stageOf(i) - 1
		}
	}

	for _, r := range s.history.requests {
		at, found := entries[r.mark]
		switch {
		case r.mark == "" || r.outcome == refused:
		case found:
			r.first = max(r.first, at)
			r.last = min(r.last, at)
		case !s.history.cluster.Ended() || r.outcome == acknowledged: // otherwise it may be in the next cluster
			r.writes = false
		}
	}
}

// learn changes the order of the next search. A blocked request has missed its chance, perhaps because one before it in its
// pipeline came too late. An unexplained entry needs a request that is blocked likewise, or that has been used too early.
func (s *search) learn() {
	at := s.front.stage
	hasten := func(r *request) {
		for ; r != nil; r = r.after {
			s.lessons[r] = lesson{due: r.first + 1 + stage(s.random.IntN(int(max(at-r.first, 1)))), eager: s.random.IntN(3) == 0}
		}
	}
	if s.front.blocked != nil {
		hasten(s.front.blocked)
		return
	}

	for _, r := range s.requests {
		if !r.writes || r.outcome == refused || at < r.first || at > r.last {
			continue
		}
		next := newTrial(s.history, at).try(r)
		switch {
		case next == nil || !next.changed || !next.mayShareKeys():
		case slices.Contains(s.front.pending, r):
			hasten(r.after)
		default:
			s.lessons[r] = lesson{due: at, notBefore: at}
		}
	}
}

// enter reports whether the requests have an order from the beginning of a stage on. The pending ones have entered earlier, and
// have not taken effect yet.
func (s *search) enter(at stage, pending []*request) bool {
	if at.after() == len(s.history.states) {
		return true
	}
	pending = slices.Concat(pending, s.entering[at])
	if at > s.front.stage && !s.exhausted() {
		s.front = front{stage: at, pending: pending}
		s.trials = 0
	}
	return s.extend(newTrial(s.history, at), pending)
}

// extend reports whether the requests have an order that begins with that of a trial.
func (s *search) extend(t *trial, pending []*request) bool {
	if s.exhausted() {
		return false
	}
	pending, silent := s.retire(t, pending)
	if len(s.failed) > 0 && s.failed[position(t, pending)] {
		return false
	}

	first := func(r *request) bool { return s.lessons[r].eager }
	last := func(r *request) bool { return s.lessons[r].notBefore > t.stage }
	usual := func(r *request) bool { return !first(r) && !last(r) }
	retires := func(r *request) bool { return s.extend(t, without(pending, r)) }
	found := slices.ContainsFunc(silent, func(r *request) bool { return !last(r) && retires(r) }) ||
		s.addWriter(t, pending, first) ||
		(t.distance() == 0 && s.leave(t.stage, pending)) ||
		s.addWriter(t, pending, usual) ||
		slices.ContainsFunc(silent, func(r *request) bool { return last(r) && retires(r) }) ||
		s.addWriter(t, pending, last)
	if !found && !s.exhausted() {
		s.failed[position(t, pending)] = true
	}
	return found
}

// retire removes the requests that must take effect, and get their answers on a trial without changing it. To take them at once
// rules out no order. That is not so for the silent ones, whose answers would not show a later change, so those remain.
func (s *search) retire(t *trial, pending []*request) (rest, silent []*request) {
	for _, r := range pending {
		// Only a request that shares an entry can see the state within it.
		visible := !t.stage.isEntry() || r.connection != nil
		if r.last < never && visible && !slices.Contains(rest, r.after) {
			s.trials++
			next := t.try(r)
			fits := next != nil && !next.changed
			if fits && !(r.writes && (next.silent || r.outcome == unknown)) {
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
	if at == s.front.stage {
		s.front.blocked = pending[i]
	}
	return false
}

// addWriter is extend for the orders in which one more request changes the store within the trial's entry. It tries those that
// are eligible.
func (s *search) addWriter(t *trial, pending []*request, eligible func(*request) bool) bool {
	var candidates []*request
	for _, r := range pending {
		if t.stage.isEntry() && r.writes && eligible(r) && !slices.Contains(pending, r.after) && mayFollow(t.members, r) {
			candidates = append(candidates, r)
		}
	}
	// The likeliest come first: those that must take effect soon, and then the latest with an unknown outcome.
	due := func(r *request) stage { return cmp.Or(s.lessons[r].due, r.last) }
	slices.SortFunc(candidates, func(a, b *request) int { return cmp.Or(cmp.Compare(due(a), due(b)), b.number-a.number) })

	type step struct {
		*trial
		distance int
	}
	var partial []step
	for _, r := range candidates {
		if s.exhausted() {
			return false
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

// mayShareKeys reports whether the trial's entry can hold the writes of its latest request. Only scripts share a write of the
// entry's command, and only they share a key with other clients.
func (t *trial) mayShareKeys() bool {
	r, command := t.request, &t.target().command
	if r.connection == nil || command.Op == kv.OpDeleteRange {
		return len(t.members) == 1
	}

	for _, own := range t.written {
		if own.by != r {
			continue
		}
		var rivals []*request
		for _, w := range t.written {
			if w.key == own.key && w.by != r && !(w.by.script && r.script) && !slices.Contains(rivals, w.by) {
				rivals = append(rivals, w.by)
			}
		}
		writes := slices.DeleteFunc(slices.Clone(command.Writes), func(w kv.TxnWrite) bool { return string(w.Key) != own.key })
		if len(rivals) >= len(writes) || slices.ContainsFunc(rivals, func(rival *request) bool { return rival.connection != r.connection }) {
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
	text := fmt.Append(nil, t.stage, t.distance(), t.moved)
	for _, r := range pending {
		text = fmt.Append(text, " ", r.number)
	}
	var values []string
	for _, member := range t.members {
		values = append(values, fmt.Sprint("member ", member.number))
	}
	for _, w := range t.written {
		key := lookUp(t.machine, w.key)
		values = append(values, fmt.Sprint(crc32.ChecksumIEEE([]byte(w.key)), key.Status, crc32.ChecksumIEEE(key.Value), key.Deadline))
	}
	slices.Sort(values)
	return fmt.Sprint(string(text), values)
}

// report describes the furthest point that any order has reached.
func (s *search) report(furthest front) (plan.Property, string) {
	h, at, blocked := s.history, furthest.stage, furthest.blocked
	target := h.states[at.after()]
	var text strings.Builder
	property := plan.ExactlyOnce
	if r := blocked; r != nil {
		property = propertyOf(r)
		fmt.Fprintf(&text, "%v\nit has no place between the indexes %d and %d: %s", r, h.states[r.first.before()].index, target.index, r.mismatch)
	} else {
		fmt.Fprintf(&text, "no request explains the changes %v in cluster %s, at %.4f s", target.changes, h.cluster.Name, target.at.Seconds())
	}
	fmt.Fprintf(&text, "\nthe entry is %.600s", describeCommand(&target.command))
	fmt.Fprintf(&text, "\nthe state before has %.600s", contents(h.states[at.before()].machine))
	if s.exhausted() {
		text.WriteString("\nthe search has given up before it had tried every order")
	}

	for _, r := range s.requests {
		if r == blocked || !r.writes || r.began > target.at {
			continue
		}
		alone := newTrial(h, at).try(r)
		explains := blocked == nil && alone != nil && alone.changed && alone.distance() == 0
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
