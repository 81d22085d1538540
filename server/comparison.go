package server

import (
	"log/slog"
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

// comparison takes this replica's digests, exchanges them with the members, and carries out the verdicts.
type comparison struct {
	*raftState
	logger   *slog.Logger
	measures *Measures

	observers  *observers
	versions   *versions
	inbox      *inbox
	publisher  *publisher
	senders    *senders
	outputs    *outputs
	quarantine *quarantine

	interval    time.Duration // zero: off; never changes
	periodTicks uint64
	scrubs      bool // the state machine is a replica.Scrubber

	advancedAt time.Duration // the time of the latest call of advance
	judge      verdict.Judge

	sampled time.Duration    // when the last digest was requested
	costs   [2]time.Duration // of the last two
	unsent  []verdict.Sample
	// restores counts the restores of the state machine. Results from before the latest one are ignored.
	restores uint64
	scrub    scrub
}

// scrub is the progress of the passes of a replica.Scrubber over its state.
type scrub struct {
	busy   atomic.Bool // a step is in the state machine's queue
	cursor []byte      // nil between passes
	began  time.Duration
	next   time.Duration
}

// checkpointTicks returns replica.Options.CheckpointTicks, which is zero if the comparison is off.
func checkpointTicks(config *Config) uint64 {
	if config.CompareInterval <= 0 {
		return 0
	}
	return uint64(max(config.CompareInterval/config.Tick, 1))
}

// init prepares the comparison. diverged is the data directory's mark.
func (c *comparison) init(config *Config, diverged core.Index) {
	c.periodTicks = checkpointTicks(config)
	c.interval = time.Duration(c.periodTicks) * config.Tick
	_, c.scrubs = config.Machine.(replica.Scrubber)
	c.judge = verdict.NewJudge(config.ID, c.interval, diverged)
	c.publish()
}

// cost returns how long Digest takes. The lower of two measurements counts, because a thread may be descheduled.
func (c *comparison) cost() time.Duration { return min(c.costs[0], c.costs[1]) }

// level returns k such that this replica can afford a digest at every 2^k-th checkpoint. Replicas with different levels
// still share the checkpoints of the highest one.
func (c *comparison) level() int {
	return bits.Len64(uint64(c.cost() * costShare / c.interval))
}

// publish updates the result of Server.Divergence.
func (c *comparison) publish() { c.publisher.setDivergence((*Divergence)(c.judge.Summary())) }

// noteRestore is called before a restore joins the state machine's queue.
func (c *comparison) noteRestore(fromPeer bool) {
	c.restores++
	c.scrub.cursor = nil
	c.unsent = nil
	c.judge.Restore(fromPeer)
}

// noteApply is called before entries join the state machine's queue. It requests a digest if the state is at a
// checkpoint then.
func (c *comparison) noteApply(t *replica.Task) {
	if c.interval == 0 {
		return
	}
	first := &t.Entries[0]
	if _, ok := c.replica.Core().Entry(first.Index); !ok { // it was read back after a start
		return
	}

	before, now := c.replica.Core().PositionTime(first.Index-1)/c.periodTicks, first.Time/c.periodTicks
	// A replica that replays its log passes checkpoints faster than in real time.
	if bits.Len64(before^now) > c.level() && c.now-c.sampled >= c.cost()*costShare/2 {
		c.requestDigest(first.Index - 1)
	}
}

// onMachine runs f on the state machine after the tasks that are queued, and then runs f's result on the loop. Either
// may be skipped under overload, or if the state machine has failed or been restored meanwhile. ended is always called.
func (c *comparison) onMachine(f func(replica.StateMachine) func(), ended func()) {
	restores := c.restores
	var result func()
	c.outputs.queueRead(&request{kind: requestState,
		state: func(m replica.StateMachine) { result = f(m) },
		done: func(_ Result, err error) {
			if err != nil || !c.inbox.onLoop(func() {
				if c.restores == restores {
					result()
				}
				ended()
			}) {
				ended()
			}
		}})
}

// requestDigest takes a sample of the state, which will have applied index when the queued tasks have run.
func (c *comparison) requestDigest(index core.Index) {
	c.sampled = c.now
	if index == 0 {
		return
	}
	c.onMachine(func(m replica.StateMachine) func() {
		begin := time.Now()
		sum := m.Digest()
		took := time.Since(begin)
		c.measures.Checkpoints.Add(took, 1)
		return func() {
			c.costs = [2]time.Duration{c.costs[1], took}
			c.unsent = append(c.unsent, c.judge.Add(c.id, index, sum, c.now))
		}
	}, func() {})
}

// maybeScrub has the state machine verify the next part of its state, if that is due.
func (c *comparison) maybeScrub() {
	p := &c.scrub
	if c.now < p.next || c.judge.Damaged() || p.busy.Load() {
		return
	}
	if !c.scrubs {
		p.next = AgeUnknown
		return
	}
	from := p.cursor
	if from == nil {
		p.began = c.now
	}
	p.busy.Store(true)
	p.next = c.now + c.tick // in case the step is refused
	c.onMachine(func(m replica.StateMachine) func() {
		begin := time.Now()
		next, err := m.(replica.Scrubber).Scrub(from)
		took := time.Since(begin)
		return func() {
			p.cursor, p.next = next, c.now+min(took*costShare, c.interval)
			if len(next) == 0 {
				p.cursor, p.next = nil, max(p.next, p.began+c.interval)
			}
			if err != nil {
				c.noteDamage(err)
			}
		}
	}, func() { p.busy.Store(false) })
}

// noteDamage raises the alarm, and withdraws this replica's latest digest, so that the others need no new checkpoint.
func (c *comparison) noteDamage(err error) {
	c.unsent = append(c.unsent, c.judge.Damage(c.now)...)
	c.measures.Divergences.Add(1)
	c.logger.Error("this replica's state is corrupt, and has diverged from its digest; repair the replica",
		"error", err)
	c.observers.emit(Event{Kind: EventDamaged, Replica: c.id, Term: c.seen.Term, Index: c.seen.Applied})
}

// comparable reports whether a peer's build computes digests as this one does. conn may be nil.
func (c *comparison) comparable(conn *transport.Conn) bool {
	return conn != nil && !conn.Build.Underrates && conn.Build.Supported == c.versions.supported &&
		conn.Build.Revision == c.versions.revision.Supported
}

// handleDigest takes a peer's digest. Any goroutine may call it.
func (c *comparison) handleDigest(conn *transport.Conn, index core.Index, sum uint64) {
	if c.interval > 0 && c.comparable(conn) && c.publisher.membership().has(conn.Peer()) {
		c.inbox.onLoop(func() { c.judge.Add(conn.Peer(), index, sum, c.advancedAt) })
	}
}

// advance does the periodic work of the comparison.
func (c *comparison) advance() {
	c.advancedAt = c.now
	if c.interval > 0 {
		// The extra quarter lets the next checkpoint come first, unless the cluster is idle.
		if period := c.interval << c.level(); c.now-c.sampled >= period+period/4 {
			c.requestDigest(c.replica.Core().Status().Applying)
		}
		c.maybeScrub()
		c.sendDigests()
		if c.judge.Due(c.now) {
			c.judgeMembers()
		}
	}
}

func (c *comparison) sendDigests() {
	for _, n := range c.unsent {
		c.publisher.membership().latest.Each(func(id core.ReplicaID) {
			if c.comparable(c.senders.connTo(id)) { // a build without revisions would not ignore the digest
				c.senders.sendControl(id, transport.FrameDigest, uint64(n.Index), n.Digest)
			}
		})
	}
	c.unsent = c.unsent[:0]
}

// judgeMembers steps the judge, and carries out its decisions.
func (c *comparison) judgeMembers() {
	members := c.publisher.membership()
	out := c.judge.Step(&verdict.Input{Now: c.now, Latest: &members.latest, Committed: &members.committed,
		Commit: c.seen.Commit, Snapshot: c.replica.Core().Snapshot()})
	if out.Stopped {
		c.quarantine.set(c.judge.StoppedAt())
	}
	c.publish()
	for _, s := range out.News {
		c.announce(s)
	}
	if out.Resumed != 0 {
		c.announceResumed(out.Resumed)
	} else if out.NeedsSnapshot != 0 {
		c.replica.RequestSnapshot(replica.SnapshotRequest{Index: out.NeedsSnapshot, Data: true})
	}
}

// checkRepair reports whether the state that a repair has restored at an index has been compared, and whether it differs
// again. leader is the connection to the leader, or nil. If there is nothing to compare with, the quarantine ends.
func (c *comparison) checkRepair(restored core.Index, leader *transport.Conn) (done, differs bool) {
	if c.interval == 0 || (leader != nil && !c.comparable(leader)) {
		if c.quarantine.active() {
			c.judge.Resume()
			c.announceResumed(restored)
		}
		return true, false
	}

	var reference core.ReplicaID
	if leader != nil {
		reference = leader.Peer()
	}
	return c.judge.Repaired(restored, reference)
}

// announce reports a new verdict as an event and in the log.
func (c *comparison) announce(s verdict.Change) {
	logger, kind := c.logger, EventDiverged
	switch self := s.ID == c.id; {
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
		c.measures.Divergences.Add(1)
	}
	c.observers.emit(Event{Kind: kind, Replica: s.ID, Term: c.seen.Term, Index: s.Index})
}

// announceResumed records and reports the end of the quarantine.
func (c *comparison) announceResumed(index core.Index) {
	c.publish()
	c.quarantine.set(c.judge.StoppedAt())
	c.logger.Info("this replica's state agrees again, and it resumes serving", "index", index)
	c.observers.emit(Event{Kind: EventAgreed, Replica: c.id, Term: c.seen.Term, Index: index})
}
