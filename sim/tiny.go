package sim

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
	"github.com/seaworthy-raft/seaworthy/sim/internal/show"
	"github.com/seaworthy-raft/seaworthy/sim/internal/tiny"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// A tinyObserver gives a tiny run the trace, the statistics and the verdict of any other run, so that all tools work on
// it. It implements tiny.Observer. Its world has no hosts, clients or events of its own.
type tinyObserver struct {
	w *world
	// tickBegan is the time at which the current tick began, and tickSteps the number of its steps so far.
	tickBegan, tickSteps uint64
	replicas             [scenario.TinyMachinesMax]*replica.Replica // nil while a process is down
	boots                [scenario.TinyMachinesMax]uint64
}

// The steps of a tick are shown as this fraction of it apart, so that a report can draw them in order.
const tinyStepsPerTick = 256

// runTiny makes the run of a scenario with Tiny.
func (w *world) runTiny() {
	w.tiny = &tinyObserver{w: w}
	w.source.SetClock(&w.tiny.tickBegan)
	w.enter(phaseFaults)
	tiny.Run(w.scenario, w.source, w.tiny)
}

func (o *tinyObserver) Tick(now uint64) bool {
	w := o.w
	if stop := w.options.Stop; stop != nil && w.failure == nil && now%16 == 0 && stop() {
		w.result.Abandoned = true
	}
	if w.over() {
		return false
	}

	o.tickBegan = now * w.scenario.TickNanos
	o.tickSteps = 0
	w.announceEnds(o.tickBegan)
	w.now = o.tickBegan
	return true
}

func (o *tinyObserver) Step() bool {
	w := o.w
	if w.over() {
		return false
	}
	if w.sink != nil {
		w.announceEnds(w.now) // otherwise the next tick is soon enough
	}

	w.steps++
	w.now = o.tickBegan + min(o.tickSteps, tinyStepsPerTick-1)*(w.scenario.TickNanos/tinyStepsPerTick)
	o.tickSteps++
	return true
}

func (o *tinyObserver) Started(i int, r *replica.Replica) {
	o.replicas[i] = r
	o.boots[i]++
	s := r.Core().Status()
	o.w.emit(TraceStart, i, o.boots[i], uint64(s.Last.Index), uint64(s.Term), uint64(s.Snapshot.Index))
}

func (o *tinyObserver) Stopped(i int, power, lostWrites bool) {
	kind, why := scenario.FaultCrash, downCrash
	if power {
		kind, why = scenario.FaultPowerOne, downPower
	}
	o.replicas[i] = nil
	o.w.fault(kind)
	o.w.result.UnsyncedLost += int(flag(lostWrites))
	o.w.emit(TraceDown, i, uint64(why), flag(lostWrites), 0, 0)
}

func (o *tinyObserver) Ticked(i int, ticks uint64, jitter uint32) {
	o.w.emit(TraceTick, i, ticks, uint64(jitter), 0, 0)
}

func (o *tinyObserver) Delivered(i int, m *core.Message) {
	w := o.w
	kind := TraceUnheard
	if o.replicas[i] != nil {
		kind = TraceDeliver
		w.result.Deliveries++
	}
	w.fold(kind, i, uint64(m.From), uint64(m.Kind), uint64(m.Term), 0)
	if w.sink != nil {
		w.publish(TraceEvent{Kind: kind, Replica: i, Words: [4]uint64{uint64(m.From)}, Message: m})
	}
}

func (o *tinyObserver) Synced(i int, write uint64) { o.w.emit(TraceDurable, i, write, 0, 0, 0) }

func (o *tinyObserver) Ran(i int, t *replica.Task, state uint64) { o.w.emitTask(i, t, state) }

// Requested shows all commands and reads as those of client 0.
func (o *tinyObserver) Requested(i int, tag uint64, q *tiny.Request) {
	w := o.w
	if q.Operator != plan.OpNone {
		w.emitWith(TraceAsk, i, uint64(q.Operator), tag, uint64(q.Target), uint64(len(q.Change.Operations)),
			func() string { return show.Change(&q.Change) })
		return
	}

	read := flag(q.Command == nil)
	w.emitWith(TraceCall, -1, 0, tag, read, 0, func() string {
		if q.Command == nil {
			return q.Read
		}
		return fmt.Sprintf("command %d", tag)
	})
	w.emit(TraceRequest, i, 0, tag, read, 0)
}

func (o *tinyObserver) Configured(i int, s core.Settings) {
	o.w.emit(TraceSettings, i, uint64(s.ElectionTicks), uint64(s.HeartbeatTicks), flag(s.Everywhere), uint64(s.Limits.Reads))
}

func (o *tinyObserver) Called(i int, method string) {
	call := uint64(slices.Index(hostCallNames[:], method))
	o.w.emitWith(TraceHostCall, i, call, 0, 0, 0, func() string { return method })
}

func (o *tinyObserver) Sent(m *core.Message, lost bool) {
	if lost {
		o.publishMessage(TraceLost, m, "partition")
	} else {
		o.publishMessage(TraceSend, m, "")
	}
}

func (o *tinyObserver) Dropped(m *core.Message) {
	o.publishMessage(TraceLost, m, "in flight, partition")
}

func (o *tinyObserver) publishMessage(kind TraceKind, m *core.Message, detail string) {
	if o.w.sink != nil {
		o.w.publish(TraceEvent{Kind: kind, Replica: int(m.From) - 1, Words: [4]uint64{uint64(m.To)}, Message: m, Detail: detail})
	}
}

func (o *tinyObserver) Submitted(i int, wr *replica.Write) { o.w.emitSubmit(i, wr) }

func (o *tinyObserver) Answered(i int, a *replica.Answer, q *tiny.Request) {
	if q.Operator != plan.OpNone {
		o.w.emitAnswered(i, q.Operator, a)
		return
	}
	o.w.emitWith(TraceAnswer, i, 0, a.Tag, uint64(a.Kind), uint64(a.Index), func() string { return show.Refusal(a) })
}

func (o *tinyObserver) Reconfigured(i int, c *core.Configuration) { o.w.emitMembers(i, c) }

func (o *tinyObserver) Told(i int, e core.Event) {
	o.w.emit(TraceTold, i, uint64(e.Kind), uint64(e.Replica), 0, 0)
}

func (o *tinyObserver) ChangedRole(i int, s *core.Status) {
	if s.Role == core.RoleLeader {
		o.w.result.LeaderChanges++
	}
	o.w.emit(TraceRole, i, uint64(s.Role), uint64(s.Term), uint64(s.Leader), uint64(s.Commit))
}

func (o *tinyObserver) Struck(f *tiny.Fault) {
	w := o.w
	if w.over() {
		return
	}

	w.fault(f.Kind)
	if f.InEffect == nil {
		w.emitFault(f.Host, uint64(f.Kind), 0, 0, 0, f.What)
		return
	}
	until := f.Until * w.scenario.TickNanos
	w.emitLasting(lastingFault{kind: f.Kind, replica: f.Host, what: f.What, until: until, inEffect: f.InEffect},
		[2]uint64{0, until - w.now})
}

func (o *tinyObserver) Fail(i int, p check.Property, detail string) {
	if !o.w.stopped() {
		o.w.failAt(Safety, i, p, detail)
	}
}

func (o *tinyObserver) StartFailed(i int, err error) { o.Fail(i, propertyStartsAgain, err.Error()) }
func (o *tinyObserver) WriteFailed(i int, err error) { o.Fail(i, propertyWriteOrder, err.Error()) }
func (o *tinyObserver) Mark(m check.Mark)            { o.w.mark(m) }
func (o *tinyObserver) Exemptions() *exempt.Counts   { return &o.w.result.Exemptions }
