package server

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/patience"
	"github.com/seaworthy-raft/seaworthy/server/internal/shortage"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// loop is the event loop. It owns the replica, and implements replica.Host. Only the goroutine that holds the turn may
// use it; see inbox.
type loop struct {
	s       *Server
	replica *replica.Replica

	// A tick is due every tick. ticked counts the ticks delivered so far.
	clock         clock
	tick          time.Duration
	ticked        int64
	now           time.Duration // at the start of this iteration
	time          uint64        // the log time at now, by this replica's clock
	leaderMessage time.Duration // when the last message from the leader arrived

	timer    *time.Timer
	timerAt  time.Duration // when timer fires; zero if it may have fired
	restedAt time.Duration // the end of the previous iteration

	// The inputs of this iteration.
	batch batch
	taken []*request // proposals

	// The last index of the latest batch of proposals, and the value of ticked at that time.
	proposed   core.Index
	proposedAt int64
	// crowded is set if that batch had several proposals. The next one then waits until yieldToProposers sets yielded.
	crowded, yielded bool

	// For Measures: total idle time, the last contact with a leader before this iteration, that leader's term, and the
	// proposals in flight.
	idle, lastContact time.Duration
	leaderTerm        core.Term
	inFlight          proposalBatches

	// waiting holds the requests that the replica has not answered yet, by tag. free holds the tags available for
	// reuse.
	waiting   []*request
	free      []uint64
	proposals []core.Proposal
	saves     []*request // requests that wait for a snapshot

	seen         core.Status // after the previous iteration
	revise       upgrade
	upgrade      upgrade
	promotion    promotion
	fitness      health
	patience     patience.Estimator
	freshness    freshness
	overlap      overlapPace
	space        space
	holding      heldBack
	lags         lags
	refusals     refusals
	resends      shortage.Resends
	backups      int           // the latest value of Config.RetainSnapshots
	nextFetchLog time.Duration // see finishFetch

	// founded is set once the replica may vote and serve; see founding.go. Until then it gets no ticks and no messages.
	founded bool
	stopped bool  // batch will not be processed
	halt    error // why the server has stopped the replica

	// The replica's outputs in this iteration.
	writes []*replica.Write
	work   []work
	links  []*transport.Sender
	chunks *transport.ChunkSource
}

// begin prepares the first iteration.
func (l *loop) begin() {
	l.awaitEarlierCluster()
	if !l.s.empty.Load() { // the first step yields the restore of the snapshot, which must precede any stale read
		l.replica.Tick(0, 0, false)
		l.flush()
	}
	l.restedAt = l.clock.now()
}

// iterate runs one iteration. It returns false, now and ever after, if the server is closed or the replica has halted.
func (l *loop) iterate() bool {
	if l.stopped || l.replica.Halted() != nil {
		return false
	}
	// The batch is taken first, so that whatever a nudge announces is seen below.
	l.batch = l.s.inbox.take(l.batch)
	if l.batch.nudged {
		l.timerAt = 0
	}
	l.stopped = isClosed(l.s.closed)
	if l.stopped {
		return false
	}
	l.now = l.clock.now()
	l.idle += l.now - l.restedAt
	l.s.iterating.Store(int64(max(time.Since(l.s.clock.start), 1)))
	defer l.s.iterating.Store(0)
	// The order matters: a handshake that ends the founding requests its halt first.
	founded := l.founded || l.s.founding.over(l.now)
	if why := l.s.superseded.Load(); why != nil {
		l.halt, l.stopped = *why, true
		return false
	}
	if !l.founded {
		l.ticked, l.founded = int64(l.now/l.tick), founded
	}
	l.deliverTicks()
	l.step(&l.batch)
	l.batch.clear()
	l.reportChanges()
	if l.founded {
		l.checkFitness()
		l.maybePromote()
		l.maybeRefresh()
		l.noteRetention(l.s.tuning.Load().RetainSnapshots)
		l.manageSpace()
		l.watchLags()
		l.maybeOverlapReads()
	}
	l.flush()
	return l.replica.Halted() == nil
}

// deadline returns when the replica next needs a tick.
func (l *loop) deadline() time.Duration {
	if !l.founded {
		return time.Duration(l.ticked+1) * l.tick
	}
	return time.Duration(l.ticked+int64(patience.Deadline(l.replica))) * l.tick
}

func (l *loop) electionTimeout() time.Duration {
	return time.Duration(l.replica.Settings().ElectionTicks) * l.tick
}

func (l *loop) heartbeatInterval() time.Duration {
	return time.Duration(l.replica.Settings().HeartbeatTicks) * l.tick
}

// deliverTicks delivers the ticks that are due. They precede all other inputs: a process that was paused must not rely
// on a lease that has expired meanwhile.
func (l *loop) deliverTicks() {
	l.now = l.clock.now()
	if int64(l.now/l.tick) <= l.ticked {
		return
	}
	l.clock.wake()
	l.now = l.clock.now()
	due := max(int64(l.now/l.tick)-l.ticked, 0)
	l.ticked += due
	ticks := uint32(min(due, 1<<30))
	l.s.peers.SetElectionTicks(l.replica.Settings().ElectionTicks)
	l.replica.SetPatience(l.patience.Update(l.replica, ticks, l.roundTrip))
	l.replica.Tick(ticks, rand.Uint32(), l.replica.WantJitter())
}

// step feeds a batch of inputs to the replica.
func (l *loop) step(b *batch) {
	l.time = l.replica.Core().Status().Clock
	if b.usageSet {
		l.space.files = b.usage
		l.space.trimming = l.space.trimming && !b.trimmed
	}
	if b.free != nil {
		l.noteFree(b.free)
	}
	if b.failed != nil || b.completed > 0 {
		l.fitness.writes.Ended = b.completed
		l.complete(b.completed, b.failed)
	}
	for _, f := range b.fetched {
		l.finishFetch(f)
	}
	for _, t := range b.applied {
		switch t.Kind {
		case replica.TaskRestore:
			l.fitness.restores--
		case replica.TaskSave:
			l.space.policy.NoteSaveEnded()
		}
		l.replica.Applied(t)
		l.updateTrip()
	}
	for _, a := range b.messages {
		if l.founded {
			l.receive(&a.message)
		}
		a.release()
	}
	l.maybeUpgrade()
	for _, r := range l.admit(l.takeProposals(b)) {
		if l.inTerm(r) && l.serves(r) {
			l.proposals = append(l.proposals, core.Proposal{Tag: l.wait(r), Data: r.data})
		}
	}
	clear(l.taken)
	if len(l.proposals) > 0 {
		before := l.replica.Core().Status().Last.Index
		l.replica.ProposeBatch(l.proposals)
		if last := l.replica.Core().Status().Last.Index; last > before {
			l.inFlight = append(l.inFlight, proposalBatch{last, int(last - before), l.now})
			l.proposed, l.proposedAt = last, l.ticked
			l.noteAccepted()
		}
		clear(l.proposals)
		l.proposals = l.proposals[:0]
	}
	for _, r := range b.requests {
		if l.inTerm(r) && l.serves(r) {
			l.request(r)
		}
	}
}

// receive passes a message to the replica, unless the replica cannot act on it now.
func (l *loop) receive(m *core.Message) {
	switch {
	case l.declines(m), m.Kind == core.KindInstallSnapshot && !l.s.disk.gate.IsOpen():
		return
	case m.Kind == core.KindAppendEntries:
		if !l.limitEntries(m) {
			return
		}
	case m.Kind == core.KindAppendEntriesResponse && m.Term == l.seen.Term:
		l.resends.NoteResponse(m)
	case m.Kind == core.KindInstallSnapshotResponse:
		if k := l.link(m.From); k != nil {
			k.NoteChunkAnswered(&m.InstallSnapshotResponse)
		}
	}
	if err := l.replica.Receive(m); err != nil {
		l.s.noteBadMessage(m.From, err)
	}
	if m.Kind == core.KindAppendEntries && m.From == l.replica.Leader() {
		l.leaderMessage = l.now
	}
}

// inTerm refuses a request that was forwarded for another term: its sender may have concluded that it is lost.
func (l *loop) inTerm(r *request) bool {
	if r.term == 0 || r.term == l.replica.Core().SoftState().Term {
		return true
	}
	r.done(Result{}, l.s.refusal(core.RefusedNotLeader, l.replica.Leader()))
	return false
}

// wait registers a request that the replica will answer, and returns its tag.
func (l *loop) wait(r *request) uint64 {
	if n := len(l.free); n > 0 {
		tag := l.free[n-1]
		l.free = l.free[:n-1]
		l.waiting[tag] = r
		return tag
	}
	l.waiting = append(l.waiting, r)
	return uint64(len(l.waiting) - 1)
}

func (l *loop) request(r *request) {
	switch r.kind {
	case requestRead:
		r.time, r.clock = l.readTime(), l.s.leaderClock.Load()
		if !l.founded {
			r.done(Result{}, &RefusedError{Reason: core.RefusedNoLeader})
		} else if r.level == Stale {
			r.age, r.queued = l.freshness.age(l.now), time.Now()
			l.freshness.wanted = true
			l.queueRead(r)
		} else if r.level == Lease && l.s.config.LeaseDriftPPM > 0 && l.s.peers.Drifting() == 0 {
			l.clock.wake()
			l.deliverTicks()
			l.replica.ReadLease(l.wait(r), r.data, l.s.config.LeaseDriftPPM)
		} else {
			r.level, r.since = Linearizable, l.now
			l.replica.Read(l.wait(r), r.data)
		}
	case requestState:
		l.queueRead(r)
	case requestBarrier:
		r.since = l.now
		l.replica.Barrier(l.wait(r))
	case requestChange:
		l.change(r)
	case requestTransfer:
		l.replica.Transfer(l.wait(r), r.target)
	case requestResign:
		l.replica.Resign(l.wait(r))
	case requestSnapshot:
		l.requestSnapshot(r)
	case requestInspect:
		r.inspect(l.replica)
		r.done(Result{Age: min(l.silence(), l.now-l.lastContact)}, nil)
	}
}

// queueRead passes a read that needs no particular index to the state machine.
func (l *loop) queueRead(r *request) {
	if !l.replica.Confirmed() {
		r.done(Result{}, errUnconfirmed)
	} else if l.s.machine.reserve(r) {
		l.work = append(l.work, work{read: r})
	} else {
		r.done(Result{}, &RefusedError{Reason: core.RefusedReadsFull})
	}
}

func (l *loop) change(r *request) {
	if c := l.replica.Core().Configuration(); l.replica.Leader() == l.s.config.ID {
		if err := l.s.checkChange(&c, &r.change); err != nil {
			committed := committedConfiguration(l.replica.Core())
			r.done(Result{Reply: committed.Append(nil)}, err)
			return
		}
	}
	r.change.AnyOrder = true
	l.replica.Change(l.wait(r), r.change)
}

// silence returns the time since the last message from a leader, or zero on the leader.
func (l *loop) silence() time.Duration {
	if l.replica.Leader() == l.s.config.ID {
		return 0
	}
	return l.now - l.leaderMessage
}

// reportChanges publishes what has changed in this iteration, as events, status and measures.
func (l *loop) reportChanges() {
	st := l.replica.Core().Status()
	before := &l.seen
	l.publish(&st) // first, so that a subscriber finds what an event announces
	if st.Leader != before.Leader || (st.Leader != 0 && st.Term != before.Term) {
		l.s.observers.emit(Event{Kind: EventLeader, Replica: st.Leader, Term: st.Term})
	}
	if st.Snapshot.Index > before.Snapshot.Index {
		latest := l.replica.Core().Snapshot()
		l.noteLatest()
		l.s.snapshotIndex.Store(uint64(latest.Index))
		if !l.s.comparison.stopped() {
			l.s.offerSnapshot(latest)
		}
		l.s.observers.emit(Event{Kind: EventSnapshot, Term: st.Term, Index: st.Snapshot.Index})
	}
	l.measure(before, &st)
	l.seen = st
	l.reportSnapshots()
	l.reportRefusals()
	if a := l.s.inbox.auditor; a != nil {
		a.Reported(&l.seen)
	}
}

// publish copies the parts of the core's state that other goroutines need.
func (l *loop) publish(st *core.Status) {
	s := l.s
	s.committed.Store(uint64(st.Commit))
	if st.Lost { // it is never cleared
		s.lost.Store(true)
	}
	l.noteHistory()
	s.empty.Store(st.Term == 0 && st.Last.Index == 0)
	if m := s.membership.Load(); m.committed.EntryID != m.latest.EntryID && st.Commit != l.seen.Commit {
		s.noteMembers(l.replica.Core())
	}
	s.setLeadership(st.Leader, st.Term)
}

// flush hands the replica's outputs to the links, the disk and the state machine.
func (l *loop) flush() {
	if a := l.s.inbox.auditor; a != nil {
		a.iteration(l)
	}
	if r := l.s.recorder; r != nil {
		r.Flush(l.replica.Core().Hash, false)
	}
	l.sendPostponed()
	l.links = slices.DeleteFunc(l.links, func(k *transport.Sender) bool {
		k.Flush()
		return k.Obsolete()
	})
	l.s.disk.queue.add(l.writes)
	l.writes = l.writes[:0]
	l.s.machine.queue.add(l.work)
	clear(l.work)
	l.work = l.work[:0]
}

// shutdown fails all pending requests.
func (l *loop) shutdown() {
	if a := l.s.inbox.auditor; a != nil {
		a.Stopping()
	}
	l.startSave()
	for _, r := range append(l.waiting, l.saves...) {
		if r != nil {
			l.abandon(r)
		}
	}
	for _, r := range slices.Concat(l.holding.proposals, l.batch.requests, l.s.inbox.close()) {
		r.done(Result{}, ErrClosed)
	}
	if r := l.s.recorder; r != nil {
		r.Flush(l.replica.Core().Hash, true)
	}
	if halted := l.replica.Halted(); halted != nil {
		l.halt = halted
	}
	l.s.loopExited(l.halt)
}

func (l *loop) abandon(r *request) {
	if r.changes() {
		r.done(Result{}, ErrUnknown)
	} else {
		r.done(Result{}, ErrClosed)
	}
}

// Send implements replica.Host.
func (l *loop) Send(m *core.Message) {
	if a := l.s.inbox.auditor; a != nil {
		a.send(l.replica.Core(), m)
	}
	k := l.link(m.To)
	if k == nil || l.withholds(m) || l.s.seat.Withholds(m) || l.resends.Withholds(m, l.now) {
		return
	}
	l.reportFitness(m)
	k.Send(m, l.replica.Core(), l.now)
}

// Submit implements replica.Host.
func (l *loop) Submit(w *replica.Write) {
	l.fitness.writes.Begun = w.Seq
	l.s.versions.noteEntries(w.Entries)
	l.space.noteSubmitted(w)
	l.writes = append(l.writes, w)
}

// Apply implements replica.Host.
func (l *loop) Apply(t *replica.Task) {
	if t.Kind == replica.TaskSave {
		l.space.heldSave = t
		l.space.heldAt = l.now
		return
	}
	if t.Kind == replica.TaskSnapshot {
		withData := t.Snapshot.Index == t.Index // a marker leaves out the last entry
		l.space.policy.NoteSave(t.Snapshot.Index, withData)
	}
	if t.Kind == replica.TaskRestore {
		l.fitness.restores++
	}
	l.noteTask(t)
	l.work = append(l.work, work{task: t})
}

// Answer implements replica.Host.
func (l *loop) Answer(a *replica.Answer) {
	r := l.waiting[a.Tag]
	l.waiting[a.Tag] = nil
	l.free = append(l.free, a.Tag)
	if l.withholdsAnswer(r, a) {
		return
	}
	if auditor := l.s.inbox.auditor; auditor != nil {
		auditor.answer(l.replica.Core(), r, a)
	}
	reply := a.Reply
	if r.kind == requestChange {
		members := committedConfiguration(l.replica.Core())
		reply = members.Append(nil)
	}
	switch a.Kind {
	case replica.AnswerApplied:
		logTime := l.time
		if a.Read {
			logTime = max(l.readTime(), r.timeFloor(l.s.leaderClock.Load()))
			if r.level == Linearizable {
				l.freshness.confirm(r.since)
			}
		}
		r.done(Result{Reply: reply, Index: a.Index, Level: r.level, Time: logTime, Leader: a.Leader}, nil)
	case replica.AnswerRefused:
		if r.kind == requestPropose {
			l.refusals.note(a.Reason, l.now)
		}
		r.done(Result{Reply: reply}, &RefusedError{Reason: a.Reason, Leader: a.Leader, Address: l.address(a.Leader)})
	default:
		r.done(Result{}, ErrUnknown)
	}
}

func (l *loop) address(id core.ReplicaID) string {
	if id == 0 {
		return ""
	}
	c := l.replica.Core().Configuration()
	return c.Member(id).Address
}

// Members implements replica.Host.
func (l *loop) Members(c *core.Configuration) {
	l.s.noteMembers(l.replica.Core())
	l.s.observers.emit(Event{Kind: EventMembers, Term: l.replica.Core().Status().Term, Index: c.Index})
}

// Event implements replica.Host.
func (l *loop) Event(e core.Event) {
	if e.Kind == core.EventMembersUnknown {
		l.s.logger.Info("this replica knows no members; it waits until it is added to a cluster")
	} else {
		l.s.logger.Info(e.Kind.String(), "about", e.Replica)
	}
	l.s.observers.emit(Event{Kind: EventKind(e.Kind.String()), Replica: e.Replica,
		Term: l.replica.Core().Status().Term})
}
