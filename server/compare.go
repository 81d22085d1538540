package server

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
	"github.com/seaworthy-raft/seaworthy/server/internal/verdict"
)

// Replicas compare their states at checkpoints. Log time is divided into periods of Config.CompareInterval, and the last
// entry of a period is a checkpoint, so all replicas find the same ones although nothing marks them in the log. In an
// idle cluster no period ends, and replicas use their last entry, which is then the same everywhere.
//
// Each replica sends its digests to every member. Package verdict decides what they mean.

// costShare limits Digest, and likewise Scrub, to one part in costShare of the state machine's time.
const costShare = 200

// comparison is the state of the comparison. The loop owns everything but published, mark and marking.
type comparison struct {
	interval    time.Duration // zero: off
	periodTicks uint64
	now         time.Duration // of the loop's latest iteration
	judge       verdict.Judge
	published   atomic.Pointer[Divergence]

	sampled time.Duration    // when the last digest was requested
	costs   [2]time.Duration // of the last two
	unsent  []verdict.Sample
	// restores counts the restores of the state machine. Results from before the latest one are ignored.
	restores uint64
	scrub    scrub

	mark    atomic.Uint64 // judge.StoppedAt, for the mark in the data directory
	marking chan struct{} // the lock of that mark

	repair    *repair // of this replica, or nil
	attempts  uint64
	repairing []repairRequest
}

// scrub is the progress of the passes of a replica.Scrubber over its state.
type scrub struct {
	busy   atomic.Bool // a step is in the state machine's queue
	cursor []byte      // nil between passes
	began  time.Duration
	next   time.Duration
}

// init prepares the comparison, and returns replica.Options.CheckpointTicks. diverged is the data directory's mark, which
// holds even if the comparison is off: only a repair ends the quarantine then.
func (c *comparison) init(config *Config, diverged core.Index) uint64 {
	c.marking = make(chan struct{}, 1)
	if config.CompareInterval > 0 {
		c.periodTicks = uint64(max(config.CompareInterval/config.Tick, 1))
		c.interval = time.Duration(c.periodTicks) * config.Tick
	}
	c.judge = verdict.NewJudge(config.ID, c.interval, diverged)
	if c.stopped() {
		config.Logger.Error(stoppedMessage, "replica", config.ID, "index", diverged)
	}
	c.publish()
	return c.periodTicks
}

const stoppedMessage = "this replica's state has diverged from the majority's; it serves no reads and does not lead " +
	"until it is repaired"

func (c *comparison) stopped() bool { return c.judge.StoppedAt() != 0 }

// cost returns how long Digest takes. The lower of two measurements counts, because a thread may be descheduled.
func (c *comparison) cost() time.Duration { return min(c.costs[0], c.costs[1]) }

// level returns k such that this replica can afford a digest at every 2^k-th checkpoint. Replicas with different levels
// still share the checkpoints of the highest one.
func (c *comparison) level() int {
	return bits.Len64(uint64(c.cost() * costShare / c.interval))
}

// publish updates the result of Server.Divergence.
func (c *comparison) publish() { c.published.Store((*Divergence)(c.judge.Summary())) }

// noteTask is called before a task joins the state machine's queue. It requests a digest if the state is at a
// checkpoint then.
func (l *loop) noteTask(t *replica.Task) {
	c := &l.s.comparison
	switch {
	case t.Kind == replica.TaskRestore:
		c.restores++
		c.scrub.cursor, c.unsent = nil, nil
		fromPeer := t.Snapshot.Index > l.seen.Snapshot.Index && l.seen.Term != 0 // not the snapshot from before the start
		c.judge.Restore(fromPeer)
		if fromPeer {
			c.repair.noteRestore(t.Snapshot.Index)
		}
	case t.Kind == replica.TaskApply && c.interval > 0:
		first := &t.Entries[0]
		if _, ok := l.replica.Core().Entry(first.Index); !ok { // it was read back after a start
			return
		}
		before, now := l.replica.Core().PositionTime(first.Index-1)/c.periodTicks, first.Time/c.periodTicks
		// A replica that replays its log passes checkpoints faster than in real time.
		if bits.Len64(before^now) > c.level() && l.now-c.sampled >= c.cost()*costShare/2 {
			l.requestDigest(first.Index - 1)
		}
	}
}

// onMachine runs f on the state machine after the tasks that are queued, and then runs f's result on the loop. Either
// may be skipped under overload, or if the state machine has failed or been restored meanwhile. ended is always called.
func (l *loop) onMachine(f func(replica.StateMachine) func(), ended func()) {
	s, restores := l.s, l.s.comparison.restores
	var result func()
	l.queueRead(&request{kind: requestState,
		state: func(m replica.StateMachine) { result = f(m) },
		done: func(_ Result, err error) {
			if err != nil || !s.onLoop(func() {
				if s.comparison.restores == restores {
					result()
				}
				ended()
			}) {
				ended()
			}
		}})
}

// onLoop queues f for the loop, and reports whether there was room.
func (s *Server) onLoop(f func()) bool {
	return s.inbox.add(&request{kind: requestInspect, inspect: func(*replica.Replica) { f() },
		done: func(Result, error) {}}) == nil
}

// requestDigest takes a sample of the state, which will have applied index when the queued tasks have run.
func (l *loop) requestDigest(index core.Index) {
	c := &l.s.comparison
	c.sampled = l.now
	if index == 0 {
		return
	}
	l.onMachine(func(m replica.StateMachine) func() {
		begin := time.Now()
		sum := m.Digest()
		took := time.Since(begin)
		l.s.measures.Checkpoints.Add(took, 1)
		return func() {
			c.costs = [2]time.Duration{c.costs[1], took}
			c.unsent = append(c.unsent, c.judge.Add(l.s.config.ID, index, sum, l.now))
		}
	}, func() {})
}

// maybeScrub has the state machine verify the next part of its state, if that is due.
func (l *loop) maybeScrub() {
	c := &l.s.comparison
	p := &c.scrub
	if l.now < p.next || c.judge.Damaged() || p.busy.Load() {
		return
	}
	if _, ok := l.s.config.Machine.(replica.Scrubber); !ok {
		p.next = AgeUnknown
		return
	}
	from := p.cursor
	if from == nil {
		p.began = l.now
	}
	p.busy.Store(true)
	p.next = l.now + l.tick // in case the step is refused
	l.onMachine(func(m replica.StateMachine) func() {
		begin := time.Now()
		next, err := m.(replica.Scrubber).Scrub(from)
		took := time.Since(begin)
		return func() {
			p.cursor, p.next = next, l.now+min(took*costShare, c.interval)
			if len(next) == 0 {
				p.cursor, p.next = nil, max(p.next, p.began+c.interval)
			}
			if err != nil {
				l.noteDamage(err)
			}
		}
	}, func() { p.busy.Store(false) })
}

// noteDamage raises the alarm, and withdraws this replica's latest digest, so that the others need no new checkpoint.
func (l *loop) noteDamage(err error) {
	c := &l.s.comparison
	c.unsent = append(c.unsent, c.judge.Damage(l.now)...)
	l.s.measures.Divergences.Add(1)
	l.s.logger.Error("this replica's state is corrupt, and has diverged from its digest; repair the replica",
		"error", err)
	l.s.observers.emit(Event{Kind: EventDamaged, Replica: l.s.config.ID, Term: l.seen.Term, Index: l.seen.Applied})
}

// comparable reports whether a peer's build computes digests as this one does. c may be nil.
func (s *Server) comparable(c *transport.Conn) bool {
	return c != nil && !c.Build.Underrates && c.Build.Supported == s.versions.supported &&
		c.Build.Revision == s.versions.revision.Supported
}

func (s *Server) handleDigest(c *transport.Conn, index core.Index, sum uint64) {
	if s.config.CompareInterval > 0 && s.comparable(c) && s.membership.Load().has(c.Peer()) {
		s.onLoop(func() { s.comparison.judge.Add(c.Peer(), index, sum, s.comparison.now) })
	}
}

// compareStates does the periodic work of the comparison.
func (l *loop) compareStates() {
	c := &l.s.comparison
	if l.replica.Halted() != nil {
		return
	}
	c.now = l.now
	if c.interval > 0 {
		// The extra quarter lets the next checkpoint come first, unless the cluster is idle.
		if period := c.interval << c.level(); l.now-c.sampled >= period+period/4 {
			l.requestDigest(l.replica.Core().Status().Applying)
		}
		l.maybeScrub()
		l.sendDigests()
		if c.judge.Due(l.now) {
			l.judgeMembers()
		}
	}
	l.serveRepairs()
	l.advanceRepair()
}

func (l *loop) sendDigests() {
	c := &l.s.comparison
	for _, n := range c.unsent {
		l.s.membership.Load().latest.Each(func(id core.ReplicaID) {
			if l.s.comparable(l.connTo(id)) { // a build without revisions would not ignore the digest
				l.sendControl(id, transport.FrameDigest, uint64(n.Index), n.Digest)
			}
		})
	}
	c.unsent = c.unsent[:0]
}

// judgeMembers steps the judge, and carries out its decisions.
func (l *loop) judgeMembers() {
	c, members := &l.s.comparison, l.s.membership.Load()
	out := c.judge.Step(&verdict.Input{Now: l.now, Latest: &members.latest, Committed: &members.committed,
		Commit: l.seen.Commit, Snapshot: l.replica.Core().Snapshot()})
	if out.Stopped {
		l.s.markDiverged()
	}
	c.publish()
	for _, s := range out.News {
		l.announce(s)
	}
	if out.Resumed != 0 {
		l.announceResumed(out.Resumed)
	} else if out.NeedsSnapshot != 0 {
		l.replica.RequestSnapshot(replica.SnapshotRequest{Index: out.NeedsSnapshot, Data: true})
	}
}

// announce reports a new verdict as an event and in the log.
func (l *loop) announce(s verdict.Change) {
	logger, kind := l.s.logger, EventDiverged
	switch self := s.ID == l.s.config.ID; {
	case s.Verdict == verdict.Agrees && self:
		return // see announceResumed
	case s.Verdict == verdict.Agrees:
		kind = EventAgreed
		logger.Info("a peer's state agrees again", "peer", s.ID, "index", s.Index)
	case s.Verdict == verdict.Disputed:
		kind = EventDisputed
		logger.Error("the states of this replica and a peer have diverged, and no majority tells which is right; "+
			"both keep serving", "peer", s.ID, "index", s.Index)
	case self:
		logger.Error(stoppedMessage, "index", s.Index)
	default:
		logger.Error("a peer's state has diverged from the majority's; repair that replica",
			"peer", s.ID, "index", s.Index)
	}
	if kind != EventAgreed {
		l.s.measures.Divergences.Add(1)
	}
	l.s.observers.emit(Event{Kind: kind, Replica: s.ID, Term: l.seen.Term, Index: s.Index})
}
