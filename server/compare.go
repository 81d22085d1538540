package server

import (
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Replicas compare their states at checkpoints. Log time is divided into periods of Config.CompareInterval, and the last
// entry of a period is a checkpoint, so all replicas find the same ones although nothing marks them in the log. In an
// idle cluster no period ends, and replicas use their last entry, which is then the same everywhere.
//
// Each replica sends its digests to every member, and reaches its own verdicts (verdicts.go), so a diverged leader
// decides nothing. The frame is part of protocol 4:
//
//	digest   0xf6 index digest u32(crc32c)
const digestByte = 0xf6

// costShare limits Digest, and likewise Scrub, to one part in costShare of the state machine's time.
const costShare = 200

// comparison is the state of the comparison. The loop owns everything but published, mark and marking.
type comparison struct {
	interval    time.Duration // zero: off
	periodTicks uint64
	now         time.Duration // of the loop's latest iteration
	standings   standings
	changed     bool          // there is a sample that has not been judged
	judged      time.Duration // the last time that they were
	published   atomic.Pointer[Divergence]

	sampled time.Duration    // when the last digest was requested
	costs   [2]time.Duration // of the last two
	unsent  []sample
	// restores counts the restores of the state machine. Results from before the latest one are ignored.
	restores uint64
	scrub    scrub

	// stoppedAt is the checkpoint at which this replica differed from a quorum, or zero while it serves. matchedAt is the
	// first one since then at which it agreed, and restored is set once a peer's snapshot has replaced its state.
	stoppedAt, matchedAt core.Index
	restored             bool
	mark                 atomic.Uint64 // stoppedAt, for the mark in the data directory
	marking              chan struct{} // the lock of that mark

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
	damage error // found since the last restore
}

// init prepares the comparison, and returns replica.Options.CheckpointTicks. diverged is the data directory's mark, which
// holds even if the comparison is off: only a repair ends the quarantine then.
func (c *comparison) init(config *Config, diverged core.Index) uint64 {
	c.marking = make(chan struct{}, 1)
	if config.CompareInterval > 0 {
		c.periodTicks = uint64(max(config.CompareInterval/config.Tick, 1))
		c.interval = time.Duration(c.periodTicks) * config.Tick
	}
	if c.stoppedAt = diverged; c.stopped() {
		own := c.standings.of(config.ID)
		own.verdict, own.index = verdictDiverged, c.stoppedAt
		config.Logger.Error(stoppedMessage, "replica", config.ID, "index", c.stoppedAt)
	}
	c.publish(config.ID)
	return c.periodTicks
}

const stoppedMessage = "this replica's state has diverged from the majority's; it serves no reads and does not lead " +
	"until it is repaired"

func (c *comparison) stopped() bool { return c.stoppedAt != 0 }

// cost returns how long Digest takes. The lower of two measurements counts, because a thread may be descheduled.
func (c *comparison) cost() time.Duration { return min(c.costs[0], c.costs[1]) }

// level returns k such that this replica can afford a digest at every 2^k-th checkpoint. Replicas with different levels
// still share the checkpoints of the highest one.
func (c *comparison) level() int {
	return bits.Len64(uint64(c.cost() * costShare / c.interval))
}

// publish updates the result of Server.Divergence.
func (c *comparison) publish(self core.ReplicaID) {
	d := &Divergence{Stopped: c.stopped(), Damaged: c.scrub.damage != nil}
	before := c.published.Load()
	if before != nil {
		d.Verified = before.Verified
	}
	for _, s := range c.standings {
		switch {
		case s.verdict == verdictDiverged || s.id == self && d.Stopped:
			d.Diverged, d.Index = append(d.Diverged, s.id), max(d.Index, s.index)
		case s.verdict == verdictDisputed:
			d.Disputed, d.Index = append(d.Disputed, s.id), max(d.Index, s.index)
		case s.verdict == verdictAgrees && s.id == self:
			d.Verified = s.index
		}
	}
	if d.Alarm = d.Damaged || len(d.Diverged)+len(d.Disputed) > 0; d.Alarm && before != nil && before.Index != 0 {
		d.Index = before.Index
	}
	c.published.Store(d)
}

// noteTask is called before a task joins the state machine's queue. It requests a digest if the state is at a
// checkpoint then.
func (l *loop) noteTask(t *replica.Task) {
	c := &l.s.comparison
	switch {
	case t.Kind == replica.TaskRestore:
		c.restores++
		c.scrub.cursor, c.scrub.damage, c.unsent = nil, nil, nil
		c.standings.of(l.s.config.ID).samples = nil
		if t.Snapshot.Index > l.seen.Snapshot.Index && l.seen.Term != 0 { // not the snapshot from before the start
			c.restored = c.stopped()
			c.repair.noteRestore(t.Snapshot.Index)
		}
	case t.Kind == replica.TaskApply && c.interval > 0:
		first := &t.Entries[0]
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
	if c.sampled = l.now; index == 0 {
		return
	}
	l.onMachine(func(m replica.StateMachine) func() {
		begin := time.Now()
		sum := m.Digest()
		took := time.Since(begin)
		l.s.measures.Checkpoints.Add(took, 1)
		return func() {
			c.costs = [2]time.Duration{c.costs[1], took}
			l.noteOwnDigest(index, sum)
		}
	}, func() {})
}

func (l *loop) noteOwnDigest(index core.Index, sum uint64) {
	c, id := &l.s.comparison, l.s.config.ID
	if c.scrub.damage != nil { // the digest describes what the state should be, so make it differ from all others
		sum = digest.Finish(digest.Word(sum, uint64(id)))
	}
	n := sample{index, sum, l.now}
	c.standings.of(id).add(n)
	c.unsent, c.changed = append(c.unsent, n), true
}

// maybeScrub has the state machine verify the next part of its state, if that is due.
func (l *loop) maybeScrub() {
	c := &l.s.comparison
	p := &c.scrub
	if l.now < p.next || p.damage != nil || p.busy.Load() {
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
			if p.cursor, p.next = next, l.now+min(took*costShare, c.interval); len(next) == 0 {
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
	c.scrub.damage, c.changed = err, true
	l.s.measures.Divergences.Add(1)
	l.s.logger.Error("this replica's state is corrupt, and has diverged from its digest; repair the replica",
		"error", err)
	l.s.observers.emit(Event{Kind: EventDamaged, Replica: l.s.config.ID, Term: l.seen.Term, Index: l.seen.Applied})
	if own := c.standings.of(l.s.config.ID).samples; len(own) > 0 {
		l.noteOwnDigest(own[len(own)-1].index, own[len(own)-1].digest)
	}
}

func (c *conn) handleDigest(frame []byte) error {
	d := newFrameDecoder(frame)
	index, sum := core.Index(d.number()), d.number()
	if d.failed {
		return errControlFrame
	}
	s := c.link.s
	// A build with another version may compute its digest differently.
	if s.config.CompareInterval > 0 && c.supported == s.versions.supported && s.membership.Load().has(c.link.id) {
		s.onLoop(func() {
			s.comparison.standings.of(c.link.id).add(sample{index, sum, s.comparison.now})
			s.comparison.changed = true
		})
	}
	return nil
}

// compareStates does the periodic work of the comparison.
func (l *loop) compareStates() {
	c := &l.s.comparison
	if l.replica.Halted() != nil {
		return
	}
	if c.now = l.now; c.interval > 0 {
		// The extra quarter lets the next checkpoint come first, unless the cluster is idle.
		if period := c.interval << c.level(); l.now-c.sampled >= period+period/4 {
			l.requestDigest(l.replica.Core().Status().Applying)
		}
		l.maybeScrub()
		l.sendDigests()
		if c.changed || l.now-c.judged >= c.interval/4 {
			l.judgeMembers()
		}
		l.maybeResume()
	}
	l.serveRepairs()
	l.advanceRepair()
}

func (l *loop) sendDigests() {
	c := &l.s.comparison
	for _, n := range c.unsent {
		l.s.membership.Load().latest.Each(func(id core.ReplicaID) {
			l.sendControl(id, digestByte, uint64(n.index), n.digest)
		})
	}
	c.unsent = c.unsent[:0]
}

// sendControl sends a frame of protocol 4. It reports whether the peer is connected and speaks that protocol.
func (l *loop) sendControl(to core.ReplicaID, kind byte, numbers ...uint64) bool {
	c := l.connTo(to)
	if c == nil || c.protocol < protocolCompare {
		return false
	}
	c.link.next = appendControlFrame(c.link.next, kind, numbers...)
	return true
}

// connTo returns the connection on which messages go to a peer, or nil.
func (l *loop) connTo(id core.ReplicaID) *conn {
	if id == 0 || id == l.s.config.ID {
		return nil
	}
	if k := l.link(id); k != nil {
		return k.serving.Load()
	}
	return nil
}

// compareHandlerOf returns the handler of a frame of protocol 4, or nil.
func (c *conn) compareHandlerOf(kind byte) func([]byte) error {
	switch kind {
	case digestByte:
		return c.handleDigest
	case repairByte, repairRefusalByte:
		return c.handleRepair
	}
	return nil
}

// judgeMembers updates the verdicts, and announces those that have changed.
func (l *loop) judgeMembers() {
	c, self, members := &l.s.comparison, l.s.config.ID, l.s.membership.Load()
	c.changed, c.judged = false, l.now
	c.standings = slices.DeleteFunc(c.standings, func(s *standing) bool { return s.id != self && !members.has(s.id) })
	own := c.standings.of(self)
	var news []*standing
	for _, s := range c.standings {
		v, index := c.standings.judge(s, own, members.committed.Joint(), l.now-c.interval/2)
		if v == verdictUnknown || index < s.index || v == verdictDisputed && s.verdict == verdictDiverged {
			continue
		}
		if v != max(s.verdict, verdictAgrees) {
			news = append(news, s)
		}
		s.verdict, s.index = v, index
	}
	if own.verdict == verdictDiverged {
		if c.matchedAt = 0; !c.stopped() {
			c.stoppedAt, c.restored = own.index, false
			l.s.markDiverged()
		}
	}
	c.publish(self)
	for _, s := range news {
		l.announce(s)
	}
}

// announce reports a new verdict as an event and in the log.
func (l *loop) announce(s *standing) {
	logger, kind := l.s.logger, EventDiverged
	switch self := s.id == l.s.config.ID; {
	case s.verdict == verdictAgrees && self:
		return // see resume
	case s.verdict == verdictAgrees:
		kind = EventAgreed
		logger.Info("a peer's state agrees again", "peer", s.id, "index", s.index)
	case s.verdict == verdictDisputed:
		kind = EventDisputed
		logger.Error("the states of this replica and a peer have diverged, and no majority tells which is right; "+
			"both keep serving", "peer", s.id, "index", s.index)
	case self:
		logger.Error(stoppedMessage, "index", s.index)
	default:
		logger.Error("a peer's state has diverged from the majority's; repair that replica",
			"peer", s.id, "index", s.index)
	}
	if kind != EventAgreed {
		l.s.measures.Divergences.Add(1)
	}
	l.s.observers.emit(Event{Kind: kind, Replica: s.id, Term: l.seen.Term, Index: s.index})
}
