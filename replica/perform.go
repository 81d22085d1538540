package replica

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// This file is the only place that carries out a core.Ready. It follows the order of the
// fields, except that proposals are registered as waiting before entries are handed to the
// state machine. Everything else relies on three rules:
//
//   - A message that promises something is sent only when what it promises is durable: the write
//     of its own step and every write before it.
//   - An entry is applied only when the core says that it is committed, and in log order.
//   - A read is answered only from a state that has applied the index at which the read was
//     confirmed.

// perform carries out what the core wants after a step.
func (r *Replica) perform(rd *core.Ready) {
	// 1. The disk.
	if rd.WriteSet || rd.ChunkSet || len(rd.Released) > 0 {
		r.submitStep(rd)
	}

	// 2. Messages that promise nothing: they need not wait for the disk.
	for i := range rd.Messages {
		r.send(&rd.Messages[i])
	}

	// 3. Messages that promise something durable: they wait for the writes submitted so far.
	for i := range rd.Held {
		if r.completed == r.submitted {
			r.send(&rd.Held[i])
		} else {
			r.hold(&rd.Held[i])
		}
	}

	// Register waiting proposals before entries are handed over, so that a proposal accepted in
	// this step cannot miss its entry. This order is not visible from outside.
	for _, a := range rd.Accepted {
		if a.Tag == timeTag {
			r.passing.entry = a.ID.Index
			continue
		}
		r.pending.add(a.ID, a.Tag)
		r.requestEnds(a.Tag)
	}
	if rd.LeaderChanged {
		r.leader = rd.Leader
	}

	// 4. The state machine.
	if rd.RestoreSet {
		r.handRestore(&rd.Restore)
	}
	if len(rd.Committed) > 0 {
		r.handPage(rd.Committed)
	}
	if rd.LostLeadership {
		r.giveUpProposals()
		r.passing.entry = 0
	}

	// 5. Reads.
	for _, c := range rd.Reads {
		r.reads.confirm(c.Tag, c.Index)
	}
	r.handQueries()

	// 6. Outcomes of requests about leadership, and refusals.
	for _, d := range rd.Done {
		r.requestEnds(d.Tag)
		r.answer = Answer{Tag: d.Tag, Kind: AnswerApplied, Leader: d.Leader}
		r.host.Answer(&r.answer)
	}
	r.performRefusals(rd)

	// 8. and 9. Members and events.
	if rd.ConfigurationSet {
		c := rd.Configuration // stays as it is
		r.host.Members(&c)
	}
	for _, e := range rd.Events {
		r.host.Event(e)
	}

	// 10. A random number, with the next tick.
	r.wantJitter = r.wantJitter || rd.WantJitter

	// Halt only now: halt answers everything pending, so it must know what was accepted,
	// confirmed or refused in this step.
	if r.unreadable != nil {
		r.halt(HaltRead, r.unreadable)
	}
}

func (r *Replica) performRefusals(rd *core.Ready) {
	for _, f := range rd.Refusals {
		if f.Tag == timeTag {
			r.passing.pause = uint64(r.core.Settings().HeartbeatTicks)
		} else if f.Tag&readTag != 0 {
			r.refuse(r.reads.remove(f.Tag), true, f.Reason, f.Leader)
		} else {
			r.requestEnds(f.Tag)
			r.refuse(f.Tag, false, f.Reason, f.Leader)
		}
	}
}

// submitStep submits the write of a step.
func (r *Replica) submitStep(rd *core.Ready) {
	w := r.takeWrite()
	if rd.WriteSet {
		w.core = true
		w.HardState = rd.HardState
		w.HardStateSet = rd.HardState != r.hardState
		r.hardState = rd.HardState
		w.Truncate = rd.Truncate
		w.Entries = append(w.Entries, rd.Entries...)
		w.Compact = rd.Compact
		w.Mark = rd.LogMark
	}
	if rd.Reset {
		w.Reset, w.ResetTo = true, rd.Restore
	}
	if rd.ChunkSet {
		w.ChunkSet = true
		w.Chunk = rd.Chunk
		w.chunkData = append(w.chunkData, rd.Chunk.Data...)
		w.Chunk.Data = w.chunkData
	}
	for i := range rd.Released {
		if !r.deferRelease(&rd.Released[i]) {
			w.Released = append(w.Released, rd.Released[i])
		}
	}
	if !rd.WriteSet && !rd.ChunkSet && len(w.Released) == 0 {
		r.putWrite(w) // all that was released has to wait
		return
	}
	r.submit(w)
}

func (r *Replica) submit(w *Write) {
	r.submitted++
	w.Seq = r.submitted
	*r.writes.push() = w
	r.host.Submit(w)
}

// performCompleted continues what was waiting for the writes up to seq.
func (r *Replica) performCompleted(seq uint64) {
	r.completed = seq
	for r.held.len() > 0 && r.held.front().seq <= seq {
		r.send(&r.held.pop().message)
	}
	// The steps below may submit further writes, beyond seq. Telling the core about the last of
	// several writes covers the earlier ones, unless there is news of a snapshot in between.
	persisted := core.Persisted{}
	news := false // a write of the core is durable, and the core has not been told
	for r.halted == nil && r.writes.len() > 0 && (*r.writes.front()).Seq <= seq {
		w := *r.writes.pop()
		if w.core {
			persisted = core.Persisted{Log: w.Mark, Term: w.HardState.Term, Vote: w.HardState.Vote}
			news = true
		}
		kind, snapshot := r.snapshotNews(w)
		r.putWrite(w)
		if news && (kind != 0 || r.writes.len() == 0 || (*r.writes.front()).Seq > seq) {
			r.in.Kind, r.in.Persisted = core.InputPersisted, persisted
			_ = r.step()
			news = false
		}
		if kind != 0 {
			r.in.Kind, r.in.Snapshot = kind, snapshot
			_ = r.step()
		}
	}
}

// performApplied continues what was waiting for a task.
func (r *Replica) performApplied(t *Task) {
	kind, index := t.Kind, t.Index
	switch kind {
	case TaskApply, TaskQuery:
		if t.err != nil {
			r.giveUpTask(t)
			break
		}
		answered := len(t.waiters)
		if kind == TaskQuery {
			answered = t.asked
		}
		begin := 0
		for i := range answered {
			w := &t.waiters[i]
			r.answer = Answer{Tag: w.tag, Kind: AnswerApplied, Read: kind == TaskQuery,
				Index: index, Reply: t.replies[begin:w.end]}
			if kind == TaskApply {
				r.answer.Index = t.Entries[w.entry].Index
			}
			begin = w.end
			r.host.Answer(&r.answer)
		}
		r.answer = Answer{}
		if kind == TaskQuery && r.handRest(t) {
			return
		}
	case TaskRestore, TaskSnapshot, TaskSave:
		if t = r.snapshotStage(t); t == nil {
			return
		}
	}
	if kind == TaskApply || kind == TaskRestore {
		r.timeApplied(t)
	}
	r.putTask(t)
	if r.halted != nil {
		return
	}
	switch kind {
	case TaskApply, TaskRestore:
		r.in.Kind, r.in.Applied = core.InputApplied, index
		_ = r.step()
		r.passTime()
	case TaskQuery:
		r.handQueries()
	}
}

// giveUpTask answers the proposals and reads of a task with which the state machine failed, or
// that did not run because of an earlier failure, and halts the replica, if it has not halted before.
func (r *Replica) giveUpTask(t *Task) {
	for i := range t.waiters {
		if t.Kind == TaskQuery {
			r.refuse(t.waiters[i].tag, true, core.RefusedHalted, 0)
		} else {
			r.answer = Answer{Tag: t.waiters[i].tag, Kind: AnswerUnknown, Leader: r.leader}
			r.host.Answer(&r.answer)
		}
	}
	r.halt(HaltStateMachine, t.err)
}

// handPage hands committed entries to the state machine, together with the proposals that wait
// for their replies.
func (r *Replica) handPage(entries []core.Entry) {
	t := r.takeTask(TaskApply)
	// The core keeps a page of committed entries valid until it is reported as applied.
	t.Entries = entries
	for i := range t.Entries {
		e := &t.Entries[i]
		tag, waits, overtaken := r.pending.take(e.EntryID)
		if waits {
			t.waiters = append(t.waiters, waiter{tag: tag, entry: i})
		} else if overtaken && !r.out.LostLeadership {
			panic(fmt.Sprintf("replica: entry %v is committed while a proposal still waits for an earlier one", e.EntryID))
		}
		r.snapshots.bytes += e.Bytes()
	}
	if first := t.Entries[0].Index; first != r.handed+1 {
		panic(fmt.Sprintf("replica: entry %d handed over for application after entry %d", first, r.handed))
	}
	r.handed = t.Entries[len(t.Entries)-1].Index
	r.hand(t)
	r.maybeTakeSnapshot()
}

// handQueries hands over the reads whose index has already been handed over: tasks run in
// order, so it will have been applied. Only one such task is out at a time, so further reads
// gather for the next.
func (r *Replica) handQueries() {
	if r.queryOut || !r.reads.ripe(r.handed) {
		return
	}
	t := r.takeTask(TaskQuery)
	t.waiters = r.reads.takeRipe(r.handed, t.waiters)
	r.queryOut = true
	r.hand(t)
}

// handRest hands over the reads that a TaskQuery has left, as another one. It reports false if there are none.
func (r *Replica) handRest(t *Task) bool {
	rest := t.waiters[t.asked:]
	if r.halted != nil {
		for i := range rest {
			r.refuse(rest[i].tag, true, core.RefusedHalted, 0)
		}
		rest = nil
	}
	if r.queryOut = len(rest) > 0; !r.queryOut {
		return false
	}
	next := r.takeTask(TaskQuery)
	next.waiters = append(next.waiters, rest...)
	r.putTask(t)
	r.hand(next)
	return true
}

// hand gives the task to the host. By the time the task has run, the state machine has applied
// everything handed over so far.
func (r *Replica) hand(t *Task) {
	t.Index = r.handed
	t.stage = taskHanded
	if t.Kind == TaskSave {
		r.snapshots.save = t
	} else {
		*r.tasks.push() = t
	}
	r.host.Apply(t)
}

// giveUpProposals answers the waiting proposals as unknown: other replicas decide about their
// entries.
func (r *Replica) giveUpProposals() {
	for r.pending.queue.len() > 0 {
		r.answer = Answer{Tag: r.pending.queue.pop().tag, Kind: AnswerUnknown, Leader: r.leader}
		r.host.Answer(&r.answer)
	}
}

func (r *Replica) refuse(tag uint64, read bool, reason core.RefusalReason, leader core.ReplicaID) {
	r.answer = Answer{Tag: tag, Kind: AnswerRefused, Read: read, Reason: reason, Leader: leader}
	r.host.Answer(&r.answer)
}

// send sends a message, and first reads the bytes of a snapshot chunk from the disk.
func (r *Replica) send(m *core.Message) {
	if m.Kind == core.KindInstallSnapshot {
		s := m.InstallSnapshot
		if cap(r.chunk) < int(s.Length) {
			r.chunk = make([]byte, s.Length)
		}
		s.Data = r.chunk[:s.Length]
		n, err := r.storage.ReadSnapshot(&s.Snapshot, s.Offset, s.Data)
		if err == nil && n < len(s.Data) {
			err = ErrCorrupt
		}
		if err != nil {
			r.unreadable = fmt.Errorf("snapshot %v at %d: %w", s.Snapshot.EntryID, s.Offset, err)
			return
		}
	}
	r.host.Send(m)
}

// heldMax bounds the messages that wait for the disk; more are dropped. The leader's window
// does not bound them: heartbeats and rounds go on while a disk is stalled, and each is
// answered.
const heldMax = 1024

// heldMessage is a message that waits for the writes up to seq.
type heldMessage struct {
	seq     uint64
	message core.Message
}

// hold keeps a message until everything submitted so far is durable. It copies the message,
// because the Ready that contains it is reused. A held message has no entries: only a leader
// sends those, and its term is durable.
func (r *Replica) hold(m *core.Message) {
	if r.held.len() == heldMax {
		return // lost, as on any network
	}
	h := r.held.push()
	h.seq = r.submitted
	h.message = *m
}

func (r *Replica) takeWrite() *Write {
	if n := len(r.freeWrites); n > 0 {
		w := r.freeWrites[n-1]
		r.freeWrites = r.freeWrites[:n-1]
		return w
	}
	return &Write{}
}

func (r *Replica) putWrite(w *Write) {
	clear(w.Entries)
	clear(w.Released)
	entries, released, chunkData := w.Entries[:0], w.Released[:0], keepArena(w.chunkData)
	*w = Write{} // a literal with fields would be made elsewhere, and copied
	w.Entries, w.Released, w.chunkData = entries, released, chunkData
	r.freeWrites = append(r.freeWrites, w)
}

func (r *Replica) takeTask(kind TaskKind) *Task {
	var t *Task
	if n := len(r.freeTasks); n > 0 {
		t = r.freeTasks[n-1]
		r.freeTasks = r.freeTasks[:n-1]
	} else {
		t = &Task{}
	}
	t.Kind = kind
	t.storage, t.spoilt = r.storage, &r.spoilt
	return t
}

func (r *Replica) putTask(t *Task) {
	t.reset()
	r.freeTasks = append(r.freeTasks, t)
}
