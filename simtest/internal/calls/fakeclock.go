package calls

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A state machine that only compares something with time.Now gives the same results a second later. So the reference
// applies each entry at its log time on a fake clock, and a replica replays the log decades later, in another time zone.
//
// Only a difference between the two is a bug. Queries are left out, because one may well hide expired keys by the local
// clock. Anything else that goes wrong may come from the bubble, and is an obstacle to the test.

var (
	// Dates in commands are most likely between these two.
	clockStart  = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	clockReplay = time.Date(2080, 7, 17, 15, 43, 21, 654321987, time.UTC)
)

const (
	// clockTick is the default length of a tick.
	clockTick = 10 * time.Millisecond
	// clockTime bounds the search for a difference, and again its shrinking. A rehearsal gets half as much.
	clockTime = 5 * time.Second
)

func ticksAt(t time.Time) uint64 { return uint64(t.UnixNano() / int64(clockTick)) }

// timeAt returns what the fake clock shows at a log time. That counts from clockStart, unless it is large enough to be a date
// already, as for a Dated subject and in the scripts of v0.10.0.
func timeAt(ticks uint64) time.Time {
	if ticks < ticksAt(clockStart) {
		ticks += ticksAt(clockStart)
	}
	return time.Unix(0, int64(min(ticks, ticksAt(clockReplay)))*int64(clockTick)).UTC()
}

// firstTime returns the log time at clockStart. It is zero if possible, as in a real cluster, because a state machine may do
// some work for each second since then.
func (s *Subject) firstTime() uint64 {
	if s.Dated {
		return ticksAt(clockStart)
	}
	return 0
}

// A ClockVerdict is the result of a test on a fake clock. It has a report, an obstacle or a note.
type ClockVerdict struct {
	Report   string // explains a bug
	Script   Script // repeats it
	Obstacle string // says why the test could not run
	Note     string // says what a pass has tested
}

// ClockInput says which commands a ClockTest applies.
type ClockInput struct {
	Logs int          // the number of random logs, or zero
	Log  []core.Entry // the only log, if Logs is zero
}

// ClockInputOf returns the input for a log whose time begins at zero.
func (s *Subject) ClockInputOf(log []core.Entry) ClockInput {
	log = slices.Clone(log)
	for i := range log {
		log[i].Time += s.firstTime()
	}
	return ClockInput{Log: log}
}

// NeedsFakeClock reports whether only a [ClockTest] can repeat the script.
func (s Script) NeedsFakeClock() bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return step.FakeClock })
}

// A ClockTest looks for comparisons with time.Now, and for dependence on the local time zone. It must be closed.
type ClockTest struct {
	t       *testing.T
	subject *Subject
	inputs  func(*rand.Rand) *rand.Rand
	dog     *watchdog.Dog
	owner   testing.TB // see AdoptCleanups; may be nil

	zone     zoneSwitch
	lateZone *time.Location // that of the next late replay; nil means the host's

	rehearsals []*Run
	background bool   // the state machine has goroutines or periodic timers, so the reference's clock no longer advances
	lingering  bool   // a bubble has goroutines that neither end nor block permanently
	blind      string // the reason why states cannot be compared, or ""
}

// NewClockTest returns a test that creates its bubbles with t. inputs returns the source for the generator of one log.
func NewClockTest(t *testing.T, s *Subject, inputs func(*rand.Rand) *rand.Rand) *ClockTest {
	return &ClockTest{t: t, subject: s, inputs: inputs}
}

// Rehearse applies the commands of in on the real clock, so that whatever the state machine creates lazily in a package
// variable belongs to no bubble. It returns the part of in that it had time for. If a run fails, it also returns a script
// that repeats it.
//
// The state machines stay reachable until Close. A goroutine that only a finalizer stops therefore still runs afterwards.
func (c *ClockTest) Rehearse(dog *watchdog.Dog, in ClockInput) (rehearsed ClockInput, failed *Script) {
	c.dog = dog
	deadline := time.Now().Add(clockTime / 2)
	for n := range max(in.Logs, 1) {
		if n >= len(otherZones) && time.Now().After(deadline) {
			return ClockInput{Logs: n}, nil
		}

		r := c.newRun()
		c.rehearsals = append(c.rehearsals, r)
		if in.Logs > 0 {
			c.fill(r, n, func(uint64) {})
		} else {
			r.log = in.Log
			r.advance(len(r.log))
		}
		r.Close()

		if r.failure != nil {
			s := Script{Log: r.log}
			s.Steps = []Step{{Op: OpApply, Replica: 1, Index: s.last()}}
			return in, &s
		}
	}
	return in, nil
}

// KeepZone makes the test leave the local time zone alone. Call it if another goroutine may read the zone during Run,
// unless the process has called [ShareZone].
func (c *ClockTest) KeepZone(reason string) { c.zone.lock(reason) }

// AdoptCleanups makes Run call what the state machine passes to owner.Cleanup on the fake clock. Call it only after Rehearse,
// which leaves with owner the clean-up of whatever all state machines share.
func (c *ClockTest) AdoptCleanups(owner testing.TB) { c.owner = owner }

// Run applies the commands of in on the fake clock. It may crash its process or never return; see bubble.
func (c *ClockTest) Run(dog *watchdog.Dog, in ClockInput) ClockVerdict {
	c.dog = dog
	if in.Logs == 0 {
		return c.judge(len(otherZones), func(int) *Run { return c.record(in.Log, nil) })
	}
	return c.judge(in.Logs, c.generate)
}

// Close undoes the effects of the test on its process, even if Run is stuck.
func (c *ClockTest) Close() {
	c.zone.lock("the test has ended")
	emptyPools()
}

// emptyPools empties every sync.Pool. Databases keep channels and timers there, which must not leave their bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// judge replays the logs of the references that record returns. A wrong reply says more than a state that differs, so
// after such a state it compares only replies.
func (c *ClockTest) judge(logs int, record func(n int) *Run) ClockVerdict {
	var differs *Run
	var differsIn *time.Location
	deadline := time.Now().Add(clockTime)
	for n := 0; n < logs && (n < len(otherZones) || time.Now().Before(deadline)); n++ {
		c.lateZone = otherZones[n%len(otherZones)]
		r := c.replayLate(record(n), differs != nil || c.blind != "")
		if f := r.failure; f != nil && f.symptom == stateDiffers {
			if f.method == methodNew {
				c.blind = "a new state machine has the date in its state"
			} else {
				differs = r
				differsIn = c.lateZone
			}
			r = c.replayLate(c.record(r.log, nil), true)
		}

		switch f := r.failure; {
		case f == nil:
		case f.symptom == replyDiffers:
			return c.confirm(r)
		default:
			return ClockVerdict{Obstacle: "on the fake clock, " + f.Error()}
		}
	}
	if differs != nil {
		c.lateZone = differsIn
		return c.confirm(differs)
	}
	return c.pass()
}

func (c *ClockTest) newRun() *Run {
	r := NewRun(c.subject, c.dog)
	r.fakeClock = true
	return r
}

func (c *ClockTest) newBubble(start time.Time) *bubble {
	emptyPools()
	b := newBubble(c.t, start)
	b.cleanups = watchCleanups(c.owner)
	return b
}

// immortal holds the runs whose state machines have left goroutines in a bubble. Some libraries stop such a goroutine from a
// finalizer, which would use a channel of the bubble from outside.
var immortal struct {
	sync.Mutex
	runs []*Run
}

// leave closes the bubble in which r has run, and gives the goroutines that remain in it some time to end.
func (c *ClockTest) leave(b *bubble, r *Run) {
	const patience = time.Second
	b.do(func() { c.cleanUp(b) })
	if !b.close() {
		return
	}

	if !c.lingering && !await(b.ended, patience) {
		c.lingering = true
		if !zoneShared {
			c.zone.lock("a goroutine outlives the state machine, and may use it" + ZoneAdvice)
		}
	}
	if c.lingering || b.deadlocked {
		immortal.Lock()
		defer immortal.Unlock()
		immortal.runs = append(immortal.runs, r)
	}
}

// cleanUp calls the functions that have been passed to t.Cleanup in b. Call it in the bubble.
func (c *ClockTest) cleanUp(b *bubble) {
	c.dog.Enter(watchdog.Call{Method: "a function of t.Cleanup"})
	defer c.dog.Leave()
	for _, stack := range b.cleanups {
		for f := stack.pop(); f != nil; f = stack.pop() {
			_ = protect(f) // The test itself calls those of the rehearsal, and reports their panics.
		}
	}
}

// wait advances the clock of b to a log time, if it can. Call it in the bubble.
func (c *ClockTest) wait(b *bubble, ticks uint64) {
	c.dog.Enter(watchdog.Call{Method: "a pause between two commands"})
	defer c.dog.Leave()
	c.background = c.background || !b.sleepUntil(timeAt(ticks))
}

// generate returns a closed run in which the reference has applied the n-th random log on time.
func (c *ClockTest) generate(n int) *Run {
	r, b := c.newRun(), c.newBubble(clockStart)
	defer c.leave(b, r)
	b.do(func() {
		defer r.Close()
		c.fill(r, n, func(ticks uint64) { c.wait(b, ticks) })
	})
	return r
}

// fill has the reference of r apply the n-th random log, and calls wait with the time of each entry before it is generated.
// Short and long timeouts need different gaps between the commands, so those are up to a second, three minutes or half a day.
// A real cluster has such gaps too, when it is idle for a night.
func (c *ClockTest) fill(r *Run, n int, wait func(ticks uint64)) {
	gapBits := [...]int{7, 14, 22}[n%3]
	random := rand.New(rand.NewPCG(13, uint64(n)))
	inputs := c.inputs(random)

	e := core.Entry{EntryID: core.EntryID{Term: 1, Index: firstIndex}, Kind: core.EntryCommand, Time: c.subject.firstTime()}
	for ; len(r.log) < shortLogMax && r.advance(len(r.log)); e.Index++ {
		e.Time += random.Uint64N(2 << random.IntN(gapBits))
		wait(e.Time)
		if !r.appendGenerated(e, inputs) {
			return
		}
	}
	r.advance(len(r.log))
}

// record returns a closed run with details, in which the reference has applied log on time. If reread is not nil, it is
// called outside the bubble before each entry and at the end, with the bubble.
func (c *ClockTest) record(log []core.Entry, reread func(*Run, *bubble)) *Run {
	r, b := c.newRun(), c.newBubble(clockStart)
	defer c.leave(b, r)
	defer b.do(r.Close)
	r.log = log
	r.detail = true
	b.do(func() { r.advance(0) })
	for i, e := range log {
		b.do(func() { c.wait(b, e.Time) })
		if reread != nil {
			reread(r, b)
		}
		b.do(func() { r.advance(i + 1) })
	}
	if reread != nil {
		late := c.newBubble(clockReplay)
		defer c.leave(late, r)
		reread(r, late)
	}
	return r
}

// replayLate has a new replica of r apply the whole log long after the reference, in c.lateZone.
func (c *ClockTest) replayLate(r *Run, repliesOnly bool) *Run {
	c.zone.enter(c.lateZone)
	defer c.zone.leave()
	b := c.newBubble(clockReplay)
	defer c.leave(b, r)

	s := Script{Log: r.log, RepliesOnly: repliesOnly}
	s.Steps = []Step{{Op: OpApply, Replica: 1, Index: s.last()}}
	b.do(func() { r.play(s) })
	return r
}

// confirm shrinks a difference, and reports it if nothing but the clock or the zone can be its cause.
func (c *ClockTest) confirm(first *Run) ClockVerdict {
	const samples = 8
	repliesOnly := first.failure.symptom == replyDiffers
	failing := func(log []core.Entry) *Run {
		r := c.replayLate(c.record(log, nil), repliesOnly)
		if r.failure == nil || r.failure.symptom != first.failure.symptom {
			return nil
		}
		return r
	}

	// The zone is to blame only if the difference needs it.
	zone := c.lateZone
	c.lateZone = nil
	if failing(first.log[:first.failure.at]) == nil {
		c.lateZone = zone
	}
	log := shrinkLog(first.log[:first.failure.at], func(log []core.Entry) bool { return failing(log) != nil })

	var failed *Run
	deadline := time.Now().Add(clockTime)
	for n := 0; n < samples && (n < 2 || time.Now().Before(deadline)); n++ {
		failed = failing(log)
		if failed == nil || !sameResults(failed, c.record(log, nil)) {
			return ClockVerdict{Obstacle: "on the fake clock, the results vary even at equal times: " + first.failure.Error()}
		}
	}
	if failed.failure.symptom == stateDiffers && !c.steady(log) {
		c.blind = "what is read as the state changes with time, without a command"
		return c.pass()
	}

	s := Later(log)
	s.Steps[0].FakeClock = true
	return ClockVerdict{Report: c.explain(failed, first.log), Script: s}
}

// shrinkLog removes ever shorter runs of entries while the log still fails.
func shrinkLog(log []core.Entry, fails func([]core.Entry) bool) []core.Entry {
	deadline := time.Now().Add(clockTime)
	for chunk := len(log) / 2; chunk > 0; chunk /= 2 {
		for to := len(log); to > 0 && time.Now().Before(deadline); to -= chunk {
			if shorter := slices.Concat(log[:max(0, to-chunk)], log[to:]); fails(shorter) {
				log = shorter
			}
		}
	}
	return log
}

// sameResults reports whether the references of two runs agree in all that the first has compared.
func sameResults(a, b *Run) bool {
	return slices.EqualFunc(a.results, b.results, func(x, y result) bool {
		return string(x.reply) == string(y.reply) && (a.repliesOnly || sameState(x.state, y.state))
	})
}

func sameState(a, b state) bool { return a.sum == b.sum && a.digest == b.digest }

// steady reports whether the state changes only through the commands. It does not if a timer changes it, or if it is read
// through a function that hides expired keys.
func (c *ClockTest) steady(log []core.Entry) bool {
	steady := true
	r := c.record(log, func(r *Run, b *bubble) {
		b.do(func() {
			own := r.replica(reference)
			steady = steady && r.failure == nil && sameState(r.observe(own), r.results[own.at].state)
		})
	})
	return steady && r.failure == nil
}
