package serversim

import (
	"context"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/audit"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The rules in this file look inside a replica. They fire at the mistake itself, whereas a client would notice it only
// if a fault followed at once.

// observer checks the claims of one start of a replica, and announces its moments. It implements audit.Observer.
type observer struct {
	*Replica
	led      core.Term      // the latest term in which the process has led
	reported core.SoftState // of the latest iteration
	phase    phase          // of the latest iteration

	// For check_promotions.go.
	members core.Configuration // of the latest iteration
	wasAble bool               // it has been a member with no snapshot to restore
	joining atomic.Bool        // it follows a leader, and is not a voter
}

// acknowledger is a replica in one term. It names the cluster by its ID, because after a rescue that had no effect, the
// replicas of one cluster count to different histories.
type acknowledger struct {
	cluster core.ClusterID
	id      core.ReplicaID
	term    core.Term
}

// noteApplying is called with the entries that the state machine is about to apply.
func (r *Replica) noteApplying(entries []core.Entry) {
	for i := range entries {
		if entries[i].Kind != core.EntryNoop {
			r.changed.Store(uint64(entries[i].Index))
		}
	}
	if reader, ok := r.world.workload.(LogReader); ok {
		reader.Applying(r.Process.Cluster, entries)
	}
}

// audit has the replica that starts with c audited, until end is called. By then it must be closed.
func (r *Replica) audit(c *server.Config) (end func()) {
	r.phases = make(chan struct{}, 1)
	r.trail = audit.NewTrail(&observer{Replica: r})
	r.trail.TimersPaused = &r.world.timersPaused
	r.trail.TimeRecordsPaused = &r.world.timeRecordsPaused
	r.trail.Applying = r.noteApplying
	serverenv.EnvOf(c).Audit = r.trail
	r.world.locked(func() { r.world.audited = append(r.world.audited, r) })

	return func() {
		if err := r.trail.Unanswered(0); err != nil {
			r.trail.Broken(audit.OneAnswer, "the replica is closed, but "+err.Error())
		}
	}
}

// keeps returns an error if a power loss at this moment could break a promise of the replica.
func (r *Replica) keeps(promise hardware.Promise) error {
	if !r.hosted() {
		return r.Process.System.Keeps(promise)
	}

	// Synced headers show that a tail was written, but only a recovery shows that the journal and the log fit together.
	thorough := promise.Entry.Index != 0 && r.world.IntN(24) == 0
	return r.Process.System.KeepsJournaled(r.Config.Dir, promise, thorough)
}

func (p *Process) announceLogEvents() {
	p.System.Observe(func(e hardware.LogEvent) {
		p.Reach([...]plan.Moment{hardware.Written: plan.LogWritten, hardware.Synced: plan.LogSynced, hardware.Rare: plan.RareWrite}[e])
	})
}

// Broken also counts after a kill, because the replica then sees nothing worse than failing disks and connections.
func (o *observer) Broken(rule audit.Rule, detail string) {
	property := plan.Accounting
	if rule == audit.OneAnswer {
		property = plan.OneAnswer
	}
	o.world.Fail(property, fmt.Sprintf("at %v, %s", o, detail))
}

func (o *observer) Sending(m *core.Message, acknowledged core.EntryID) {
	promise := hardware.Promise{Term: m.Term}
	if acknowledged.Term != core.TermUnknown {
		promise.Entry = acknowledged
	}
	var moment plan.Moment
	switch vote := &m.RequestVoteResponse; {
	case m.Kind == core.KindRequestVote && !m.RequestVote.Pre:
		promise.Vote, moment = m.From, plan.Campaign
		if !m.RequestVote.Transfer && o.Alive() {
			o.world.noteDisturbance("%v starts an election", o)
		}
	case m.Kind == core.KindRequestVoteResponse && vote.Granted && !vote.Pre:
		promise.Vote, moment = m.To, plan.Vote
	case m.Kind == core.KindAppendEntries && m.Term > o.led:
		o.led, moment = m.Term, plan.Elected
		o.noteLeader(m.Term, m.From)
		if o.world.Plan.Dense {
			o.world.volley()
		}
	case m.Kind == core.KindTimeoutNow:
		moment = plan.TimeoutNow
	case m.Kind == core.KindInstallSnapshot, m.Kind == core.KindInstallSnapshotResponse:
		moment = plan.Chunk
	}
	o.checkBounds(m)
	if err := o.keeps(promise); err != nil {
		o.world.Fail(plan.Durability, fmt.Sprintf("%v sends %v, but %v", o, m, err))
	}
	o.acknowledge(m.Term, acknowledged.Index)
	o.Process.Reach(moment)
}

func (o *observer) Persisted(term core.Term, last core.EntryID) {
	if err := o.keeps(hardware.Promise{Entry: last}); err != nil {
		o.world.Fail(plan.Durability, fmt.Sprintf("%v counts entry %v as durable, but %v", o, last, err))
	}
	o.acknowledge(term, last.Index)
}

// acknowledge records a claim that has been checked against the disk.
func (o *observer) acknowledge(term core.Term, index core.Index) {
	if w, who := o.world, (acknowledger{o.Config.Cluster, o.Config.ID, term}); index > 0 {
		w.locked(func() { w.acknowledged[who] = max(w.acknowledged[who], index) })
	}
}

func (o *observer) Replying(entry core.EntryID, voters []core.ReplicaID) {
	w, durable := o.world, 0
	w.locked(func() {
		w.replied[o.history] = max(w.replied[o.history], entry.Index)
		for _, id := range voters {
			if w.acknowledged[acknowledger{o.Config.Cluster, id, entry.Term}] >= entry.Index {
				durable++
			}
		}
	})
	if durable <= len(voters)/2 {
		w.Fail(plan.Durability, fmt.Sprintf("%v replies to entry %v, which only %d of the voters %v have synced", o, entry, durable, voters))
	}
	o.Process.Reach(plan.Reply)
}

func (o *observer) Stopping() {
	o.enterPhase()
	if w := o.world; w.Plan.Dense && Exact {
		Sleep(o.Process.Dead, time.Duration(w.IntN(2)*w.IntN(400))*time.Millisecond)
	}
}

func (o *observer) Malformed(from core.ReplicaID, err error) {
	if from < StrangerIDMin && o.Alive() {
		o.Process.Justify(plan.Accounting, MalformedFrame, "%v cannot read a frame from replica %d: %v", o, from, err)
	}
}

// callWhileClosing makes requests of every kind race with the closing of a killed process's replica. None can have an
// effect without a disk and a network, and each must still be answered.
func (p *Process) callWhileClosing() {
	w, s := p.world, p.Server
	for _, call := range []func(context.Context){
		func(ctx context.Context) { _, _ = s.Propose(ctx, []byte("late")) },
		func(ctx context.Context) { _ = s.Barrier(ctx) },
		func(ctx context.Context) { _ = s.State(ctx, func(replica.StateMachine) {}) },
		func(ctx context.Context) { _, _ = s.Snapshot(ctx) },
		func(ctx context.Context) { _ = s.Transfer(ctx, 0) },
	} {
		w.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), answerBound)
			defer cancel()
			call(ctx)
			call(ctx)
		})
	}
	for range w.IntN(8) {
		runtime.Gosched()
	}
}

// answerBound is how long a request may be without an answer in a cluster that has recovered.
const answerBound = 2 * time.Second

// lookInterval is prime, so that looks do not keep step with any timer.
const lookInterval = 13_000_027 * time.Nanosecond

// lookWhileBlocked looks for lost wakeups from time to time, when all other goroutines are blocked.
func (w *World) lookWhileBlocked() {
	for Sleep(w.Context(), lookInterval) {
		replicas := w.Replicas() // first, because it may start monitors
		synctest.Wait()
		began := w.Now()
		for _, r := range replicas {
			if r.Process.PausedWithin(0) {
				continue
			}
			if work := r.trail.Overlooked(); work != "" && r.Alive() && w.Now() == began { // a mutex may have taken time
				w.Fail(plan.Accounting, fmt.Sprintf("at %v, all goroutines are blocked, but %s", r, work))
			}
		}
	}
}

// monitorClocks reports a violation if a replica finds more drift than there is. Delays, freezes and jumps of the wall
// clock are not drift. Pings have no checksum, so a damaged one may look like it.
func (w *World) monitorClocks(ctx context.Context) {
	for !w.Plan.MayInject(plan.Garble) && Sleep(ctx, time.Second) {
		for _, r := range w.Replicas() {
			st, _ := r.Server.Status(ctx)
			for _, k := range st.Links {
				if k.ClockPPM > ClockDriftPPM && r.Alive() {
					w.Fail(plan.TimeBounds, fmt.Sprintf("%v finds that the clock of replica %d drifts by %d ppm, but none drifts by more than %d",
						r, k.Peer, k.ClockPPM, ClockDriftPPM))
				}
			}
		}
	}
}
