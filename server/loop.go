package server

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// loop is the only one who uses the replica, and its Host.
type loop struct {
	s       *Server
	replica *replica.Replica

	// A tick is due every tick nanoseconds; ticked are delivered.
	clock  clock
	tick   time.Duration
	ticked int64
	now    time.Duration // as this turn began
	time   uint64        // the log time then, by this replica's clock
	heard  time.Duration // when a message of the leader came last

	// For measures: how long there was nothing to do, the last contact with a leader before this turn, its term, and commands.
	idle, contact time.Duration
	led           core.Term
	underway      underway

	// waiting are the requests that the replica has, by tag; free are tags to be used again.
	waiting   []*request
	free      []uint64
	proposals []core.Proposal
	saves     []*request // which wait for a snapshot

	seen    core.Status // after the last turn
	upgrade upgrade
	// founded is set once the replica may vote and serve; see founding.go. Until then it gets no ticks and no messages.
	founded bool
	halt    error // why the server has stopped the replica

	// What the replica has asked for during this turn.
	writes []*replica.Write
	work   []work
	links  []*link
}

// run takes turns until the server is closed or the replica halts.
func (l *loop) run() {
	l.awaitEarlierCluster()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	var b batch
	empty := false
	for l.replica.Halted() == nil && !isClosed(l.s.closed) {
		if b, empty = l.s.inbox.take(b); empty {
			asleep := l.clock.now()
			alarm.Reset(l.deadline() - asleep)
			select {
			case <-l.s.inbox.wake:
			case <-alarm.C:
			case <-l.s.closed:
			}
			l.now = l.clock.now()
			l.idle += l.now - asleep
		}
		// In this order: a handshake that ends the founding has requested its halt before.
		founded := l.founded || l.s.founding.over(l.clock.now())
		if why := l.s.superseded.Load(); why != nil {
			l.halt = *why
			l.refuseAll(&b)
			break
		}
		if !l.founded {
			l.ticked, l.founded = int64(l.clock.now()/l.tick), founded
		}
		l.bringTicks()
		l.turn(&b)
		l.notice()
		l.flush()
	}
	l.end()
}

// deadline returns until when the replica has nothing to do by itself.
func (l *loop) deadline() time.Duration {
	if !l.founded {
		return time.Duration(l.ticked+1) * l.tick
	}
	return time.Duration(l.ticked+int64(l.replica.NextDeadline())) * l.tick
}

// bringTicks delivers the ticks that are owed. They come before anything else: a process that was stopped must not take
// an old lease for a new one.
func (l *loop) bringTicks() {
	if l.now = l.clock.now(); int64(l.now/l.tick) <= l.ticked {
		return
	}
	l.clock.wake()
	l.now = l.clock.now()
	owed := max(int64(l.now/l.tick)-l.ticked, 0)
	l.ticked += owed
	l.replica.Tick(uint32(min(owed, 1<<30)), rand.Uint32(), l.replica.WantJitter())
}

// turn tells the replica what has gathered in the inbox.
func (l *loop) turn(b *batch) {
	l.time = l.replica.Core().Status().Clock
	if b.failed != nil || b.completed > 0 {
		l.replica.Completed(b.completed, b.failed)
	}
	for _, t := range b.applied {
		l.replica.Applied(t)
	}
	for _, a := range b.messages {
		if !l.founded {
			a.release()
			continue
		}
		if err := l.replica.Receive(&a.message); err != nil {
			l.s.noteBadMessage(a.message.From, err)
		}
		if a.message.Kind == core.KindAppendEntries && a.message.From == l.replica.Leader() {
			l.heard = l.now
		}
		a.release()
	}
	l.maybeUpgrade()
	for _, r := range b.proposals {
		if l.inTerm(r) {
			l.proposals = append(l.proposals, core.Proposal{Tag: l.wait(r), Data: r.data})
		}
	}
	if len(l.proposals) > 0 {
		before := l.replica.Core().Status().Last.Index
		l.replica.ProposeBatch(l.proposals)
		if last := l.replica.Core().Status().Last.Index; last > before {
			l.underway = append(l.underway, taken{last, int(last - before), l.now})
		}
		clear(l.proposals)
		l.proposals = l.proposals[:0]
	}
	for _, r := range b.requests {
		if l.inTerm(r) {
			l.request(r)
		}
	}
	if b.snapshot {
		l.replica.TakeSnapshot()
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

// refuseAll answers the requests of a batch that gets no turn.
func (l *loop) refuseAll(b *batch) {
	for _, r := range slices.Concat(b.proposals, b.requests) {
		r.done(Result{}, ErrClosed)
	}
}

// wait returns a tag for a request that will be answered.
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
		if !l.founded {
			r.done(Result{}, &RefusedError{Reason: core.RefusedNoLeader})
		} else if r.level == Stale {
			r.age = l.silence()
			r.time = l.time
			l.work = append(l.work, work{read: r})
		} else if r.level == Lease && l.s.config.LeaseDriftPPM > 0 && l.s.apart.Load() == 0 {
			l.clock.wake()
			l.bringTicks()
			l.replica.ReadLease(l.wait(r), r.data, l.s.config.LeaseDriftPPM)
		} else {
			r.level = Linearizable
			l.replica.Read(l.wait(r), r.data)
		}
	case requestState:
		l.work = append(l.work, work{read: r})
	case requestBarrier:
		l.replica.Barrier(l.wait(r))
	case requestChange:
		l.replica.Change(l.wait(r), r.change)
	case requestTransfer:
		l.replica.Transfer(l.wait(r), r.target)
	case requestResign:
		l.replica.Resign(l.wait(r))
	case requestSnapshot:
		r.upto = l.replica.Core().Status().Applying
		l.saves = append(l.saves, r)
	case requestLook:
		r.look(l.replica)
		r.done(Result{Age: min(l.silence(), l.now-l.contact)}, nil)
	}
}

// silence returns how long nothing has come from a leader, unless this replica leads.
func (l *loop) silence() time.Duration {
	if l.replica.Leader() == l.s.config.ID {
		return 0
	}
	return l.now - l.heard
}

// notice tells what has changed in this turn.
func (l *loop) notice() {
	st := l.replica.Core().Status()
	before := &l.seen
	if st.Leader != before.Leader || st.Leader != 0 && st.Term != before.Term {
		l.s.observers.tell(Event{Kind: EventLeader, Replica: st.Leader, Term: st.Term})
	}
	l.publish(&st)
	if st.Snapshot.Index > before.Snapshot.Index {
		latest := l.replica.Core().Snapshot()
		l.s.disk.snapshotBytes.Store(int64(latest.Size))
		l.s.observers.tell(Event{Kind: EventSnapshot, Term: st.Term, Index: st.Snapshot.Index})
	}
	l.measure(before, &st)
	l.seen = st
	l.saves = slices.DeleteFunc(l.saves, func(r *request) bool {
		if st.Snapshot.Index < r.upto {
			l.replica.TakeSnapshot() // unless one is under way
			return false
		}
		r.done(Result{Index: st.Snapshot.Index}, nil)
		return true
	})
}

// publish shows other goroutines what they need to know of the core.
func (l *loop) publish(st *core.Status) {
	s := l.s
	s.committed.Store(uint64(st.Commit))
	s.empty.Store(st.Term == 0 && st.Last.Index == 0)
	if m := s.membership.Load(); m.committed.EntryID != m.latest.EntryID && st.Commit != l.seen.Commit {
		s.noteMembers(l.replica.Core())
	}
	if old := s.leadership.Load(); old.leader != st.Leader || old.term != st.Term {
		s.leadership.Store(&leadership{st.Leader, st.Term, make(chan struct{})})
		close(old.ended)
	}
}

// flush passes on what the replica has asked for.
func (l *loop) flush() {
	if r := l.s.recorder; r != nil {
		r.flush(l.replica.Core().Hash, false)
	}
	for _, k := range l.links {
		k.flush()
	}
	l.s.disk.queue.add(l.writes)
	l.writes = l.writes[:0]
	l.s.machine.queue.add(l.work)
	clear(l.work)
	l.work = l.work[:0]
}

// end answers everybody who still waits. What was taken from the inbox has had its turn.
func (l *loop) end() {
	for _, r := range append(l.waiting, l.saves...) {
		if r != nil {
			l.giveUp(r)
		}
	}
	for _, r := range l.s.inbox.close() {
		r.done(Result{}, ErrClosed)
	}
	if r := l.s.recorder; r != nil {
		r.flush(l.replica.Core().Hash, true)
	}
	if halted := l.replica.Halted(); halted != nil {
		l.halt = halted
	}
	l.s.ended(l.halt)
}

func (l *loop) giveUp(r *request) {
	if r.changes() {
		r.done(Result{}, ErrUnknown)
	} else {
		r.done(Result{}, ErrClosed)
	}
}

// Send implements replica.Host.
func (l *loop) Send(m *core.Message) {
	for _, k := range l.links {
		if k.id == m.To {
			k.add(m)
			return
		}
	}
	if k := l.s.link(m.To); k != nil {
		l.links = append(l.links, k)
		k.add(m)
	}
}

// Submit implements replica.Host.
func (l *loop) Submit(w *replica.Write) {
	l.s.versions.noteEntries(w.Entries)
	l.writes = append(l.writes, w)
}

// Apply implements replica.Host.
func (l *loop) Apply(t *replica.Task) { l.work = append(l.work, work{task: t}) }

// Answer implements replica.Host.
func (l *loop) Answer(a *replica.Answer) {
	r := l.waiting[a.Tag]
	l.waiting[a.Tag] = nil
	l.free = append(l.free, a.Tag)
	reply := a.Reply
	if r.kind == requestChange {
		members := committedConfiguration(l.replica.Core())
		reply = members.Append(nil)
	}
	switch a.Kind {
	case replica.AnswerApplied:
		r.done(Result{Reply: reply, Index: a.Index, Level: r.level, Time: l.time, Leader: a.Leader}, nil)
	case replica.AnswerRefused:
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
	l.s.observers.tell(Event{Kind: EventMembers, Term: l.replica.Core().Status().Term, Index: c.Index})
}

// Event implements replica.Host.
func (l *loop) Event(e core.Event) {
	if e.Kind == core.EventMembersUnknown {
		l.s.logger.Info("this replica knows no members; it waits until it is added to a cluster")
	} else {
		l.s.logger.Info(e.Kind.String(), "about", e.Replica)
	}
	l.s.observers.tell(Event{Kind: EventKind(e.Kind.String()), Replica: e.Replica, Term: l.replica.Core().Status().Term})
}

// SaveFailed implements replica.Host.
func (l *loop) SaveFailed(err error, retryTicks uint64) {
	l.s.measures.SnapshotsFailed.Add(1)
	l.s.logger.Error("a snapshot could not be saved; the log grows until one can", "error", err, "retry", time.Duration(retryTicks)*l.tick)
	for _, r := range l.saves {
		r.done(Result{}, err)
	}
	l.saves = nil
}
