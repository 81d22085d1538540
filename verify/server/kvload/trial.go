package kvload

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// A trial is the sequential model at one stage of a history: a copy of the state before the stage, on which some requests have
// been executed one by one. It never changes once try has returned it.
type trial struct {
	history *history
	stage   stage
	machine *kv.Machine
	// members are the requests that have changed the store, and written the keys that each has changed.
	members []*request
	written []writtenKey
	// moved is set if a request has carried a time to live to another key, or has compared one with an absolute time. Its replica
	// may then store the time that is left, and count it from the commit, so the deadline is known only roughly.
	moved bool

	// The remaining fields describe the latest request.
	request  *request
	mismatch string
	changed  bool
	// silent is set if the request's answer would be the same if it had changed the store.
	silent bool
}

type writtenKey struct {
	change
	by *request
}

func newTrial(h *history, s stage) *trial {
	return &trial{history: h, stage: s, machine: h.states[s.before()].machine}
}

// target returns the state at the end of the trial's stage.
func (t *trial) target() *state { return t.history.states[t.stage.after()] }

// try returns the trial after one more request, or nil if that request would have got another answer.
func (t *trial) try(r *request) *trial {
	next := &trial{history: t.history, stage: t.stage, machine: t.machine.Clone(), members: slices.Clip(t.members),
		written: slices.Clip(t.written), moved: t.moved, request: r}
	next.machine.Observe(next)
	r.model(next)
	if next.mismatch != "" && !r.late {
		r.mismatch = fmt.Sprintf("at index %d, %s", t.target().index, next.mismatch)
		return nil
	}

	next.changed = next.machine.Revision() != t.machine.Revision()
	if next.changed {
		next.members = append(next.members, r)
	}
	return next
}

// Changed implements kv.Observer, as do Applied and Restored.
func (t *trial) Changed(c kv.Change) {
	if c.Gone != kv.GoneExpired {
		t.written = append(t.written, writtenKey{change{key: string(c.Key), value: string(c.Value), gone: c.Gone}, t.request})
	}
}

func (*trial) Applied(uint64)  {}
func (*trial) Restored(uint64) {}

// require notes a mismatch unless a condition holds.
func (t *trial) require(holds bool, format string, args ...any) {
	if !holds && t.mismatch == "" {
		t.mismatch = fmt.Sprintf(format, args...)
	}
}

// do executes a command at the log time of the trial's stage.
func (t *trial) do(c kv.Command) (r kv.Reply) {
	target := t.target()
	c.Clock = target.command.Clock
	encoded := t.machine.Apply(t.machine.Index()+1, target.machine.Time(), kv.AppendCommand(nil, &c), nil)
	_ = kv.DecodeReply(encoded, &r) // the store has just encoded it

	// A stale read may see a state from before the upgrade that has allowed its command. Only entries are refused for that.
	if r.Status == kv.StatusBadCommand && t.request.stale {
		r = query(t.machine, c)
	}

	t.checkNotOverdue(r.Deadline)
	for _, item := range r.Items {
		t.checkNotOverdue(item.Deadline)
	}
	if r.Status == kv.StatusOK && !t.moved {
		t.checkTTL(c.TTL)
		for _, w := range c.Writes {
			t.checkTTL(w.TTL)
		}
	}
	return r
}

func (t *trial) get(key string) kv.Reply { return t.do(kv.Command{Op: kv.OpGet, Key: []byte(key)}) }

// requireUnchanged requires that nobody else has written a key since the state at a position, even if that was undone.
func (t *trial) requireUnchanged(key string, since int) {
	ownWrite := slices.ContainsFunc(t.written, func(w writtenKey) bool { return w.key == key && w.by == t.request })
	if ownWrite || since > t.stage.before() {
		return
	}

	states := t.history.states[since : t.stage.before()+1]
	if current, _ := states[0].machine.Versions(); current < checkedVersion {
		states = states[:1]
	}
	version := t.get(key).Version
	for _, s := range states {
		t.require(lookUp(s.machine, key).Version == version, "%.40q has changed since the transaction read or watched it", key)
	}
}

// distance returns zero if the trial has reached the state at the end of its stage. Otherwise it is low if appends could get there.
func (t *trial) distance() (distance int) {
	var keys []string
	for _, w := range t.written {
		keys = append(keys, w.key)
	}
	for _, c := range t.target().changes {
		if t.stage.isEntry() && c.gone != kv.GoneExpired && !isOpaque(c.key) {
			keys = append(keys, c.key)
		}
	}
	if len(t.members) == 0 {
		return len(keys)
	}
	if t.members[0].connection != nil {
		distance = t.missingSteps()
	}

	slices.Sort(keys)
	revision := t.history.states[t.stage.before()].machine.Revision()
	for _, key := range slices.Compact(keys) {
		got, want := lookUp(t.machine, key), lookUp(t.target().machine, key)
		// An entry takes one revision, however many requests it holds.
		sameVersion := got.Status == want.Status && (got.Version > revision) == (want.Version > revision)
		switch {
		case !strings.HasPrefix(string(want.Value), string(got.Value)):
			distance += 2
		case len(got.Value) != len(want.Value) || !sameVersion || !t.sameDeadline(got.Deadline, want.Deadline):
			distance++
		}
	}
	return distance
}

// missingSteps counts the changes that the trial's entry has overwritten again, and that none of its requests has made.
func (t *trial) missingSteps() (missing int) {
	made := slices.Clone(t.written)
	for _, step := range t.target().overwritten {
		i := slices.IndexFunc(made, func(w writtenKey) bool { return w.change == step })
		if i < 0 {
			missing++
		} else {
			made = slices.Delete(made, i, i+1)
		}
	}
	return missing
}

func (t *trial) sameDeadline(a, b uint64) bool {
	if !t.moved || a == 0 || b == 0 {
		return a == b
	}
	return (t.remaining(a) - t.remaining(b)).Abs() <= 2*t.target().at+slackTicks*t.request.load.tick
}

// remaining returns about how long a key with a deadline lives. No deadline counts as the latest.
func (t *trial) remaining(deadline uint64) time.Duration {
	end, absolute := kv.UnixDeadline(deadline)
	switch {
	case deadline == 0:
		return math.MaxInt64
	case absolute:
		return time.UnixMilli(end).Sub(t.request.date)
	}
	return t.request.load.durationOf(deadline - t.target().machine.Time())
}

// isRelative reports whether a TTL or a deadline counts ticks of log time.
func isRelative(ttl uint64) bool { return ttl != 0 && ttl < kv.KeepTTL }

// slackTicks is what a replica adds to a time to live, after it has rounded that up, so that no key expires early.
const slackTicks = 2

// ticksOf returns the TTL of a key that must live for a duration, and durationOf is its inverse.
func (l *workload) ticksOf(d time.Duration) uint64 { return uint64((d+l.tick-1)/l.tick) + slackTicks }

func (l *workload) durationOf(ttl uint64) time.Duration {
	return (time.Duration(ttl) - slackTicks) * l.tick
}

// slowest returns the least true time that a duration on a replica's clock can take.
func slowest(d time.Duration) time.Duration {
	return d - d/(1e6+serversim.ClockDriftPPM)*serversim.ClockDriftPPM - time.Millisecond
}

// checkTTL requires that log time has not run out a TTL faster than any clock could.
func (t *trial) checkTTL(ttl uint64) {
	if isRelative(ttl) {
		r := t.request
		t.requireAlive(t.target().machine.Time()+ttl, r.began+slowest(r.load.durationOf(ttl)))
	}
}

// requireAlive requires that the log has not reached a deadline before a time.
func (t *trial) requireAlive(deadline uint64, until time.Duration) {
	reached := t.history.reaches(deadline)
	t.require(reached >= until, "the key is promised until %.4f s, but expires at %.4f s", until.Seconds(), reached.Seconds())
}

// checkNotOverdue requires that a request has not found a key whose absolute expiry time had passed before the request began.
func (t *trial) checkNotOverdue(deadline uint64) {
	end, absolute := kv.UnixDeadline(deadline)
	if r := t.request; absolute && !r.stale && !r.unclocked {
		// Its own pipeline may just have set that time.
		t.require(end > r.date.UnixMilli() || len(t.written) > 0, "it would find a key whose time has passed")
	}
}

// checkTimeLeft compares the time to live in an answer, which is exact to within a unit, with the deadline of the key.
func (t *trial) checkTimeLeft(key kv.Reply, left, unit time.Duration) {
	r := t.request
	most := t.remaining(key.Deadline)
	if !isRelative(key.Deadline) && !t.moved {
		// A stale read may find a key whose time has passed, and then reports zero. checkNotOverdue judges the others.
		t.require(left <= max(most, 0)+unit && left >= most-(r.ended-r.began)-2*unit, "the key has %v left", most)
		return
	}

	// The log time of a state lags behind that of its replica, by at most the length of the run.
	if t.moved {
		most += r.ended
	}
	t.require(left <= max(most, 0)+unit && left >= most-3*r.ended-unit, "the key has %v left", most)
	if !t.moved && left > unit {
		t.checkPromise(key.Deadline, left-unit)
	}
}

// checkLogTime checks the log time that a read reports. Any deadline may be compared with it, so the next few entries stand for some.
func (t *trial) checkLogTime(now uint64) {
	const deadlines = 8
	later := t.history.states[t.stage.after()+1:]
	for _, s := range later[:min(len(later), deadlines)] {
		if s.machine.Time() > now+slackTicks {
			t.checkPromise(s.machine.Time(), t.request.load.durationOf(s.machine.Time()-now))
		}
	}
}

// checkPromise requires that a deadline was at least as far away as a read has said, unless that is stale. A later leader's clock
// may have been running fast ever since the last entry of the read's state, which took less than a second to commit.
func (t *trial) checkPromise(deadline uint64, left time.Duration) {
	if r := t.request; !r.stale {
		origin := min(t.target().at-time.Second, r.began)
		t.requireAlive(deadline, origin+slowest(r.began-origin+left))
	}
}
