package trial

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

// Restart checks that a replica can start from a copy of its stored state, and that it still can after a Byzantine
// leader with the ID liar has sent it messages. It counts in marks which of those were accepted and rejected.
func Restart(config core.Config, state *replica.Memory, liar core.ReplicaID, d Rand, marks *check.Marks) error {
	disk := state.Clone()
	if err := startsFrom(config, disk); err != nil {
		return fmt.Errorf("the replica cannot restart from its disk: %w", err)
	}
	heard, err := receiveLies(config, disk, liar, d, marks)
	if err != nil {
		return fmt.Errorf("a leader that lies stops the replica permanently: %w%s", err, receivedText(heard))
	}
	if err := startsFrom(config, disk); err != nil {
		return fmt.Errorf("after the lies of a leader, the replica cannot restart from its disk: %w%s", err, receivedText(heard))
	}
	return nil
}

// startsFrom starts a replica on a copy of disk.
func startsFrom(config core.Config, disk *replica.Memory) error {
	opened, err := disk.Clone().Open()
	if err != nil {
		return err
	}
	config.Boot = opened.Boot
	_, err = core.New(config, opened.State)
	return err
}

// What a peer's bytes can do. The network delivers only what honest replicas have sent, so the
// run itself cannot tell. At its end each replica is started once more, on a copy of its disk, and
// hears a leader that lies: each of its messages is in order by itself, but may contradict the
// others, or the log. The replica believes some of it. It must neither halt nor end up with a disk
// from which it cannot start: a peer's mistake would otherwise cost it for good.

// liesMax is how many messages a replica hears at most.
const liesMax = 8

// liar is a leader that one replica hears. Its choices follow from the run, and are not on the
// tape.
type liar struct {
	core *core.Raft
	id   core.ReplicaID
	term core.Term
	lie  core.Message
	Rand
}

// hearLies starts the replica of h on disk, has it listen to a liar, and returns what it heard. An
// error means that it has halted.
func receiveLies(config core.Config, disk *replica.Memory, from core.ReplicaID, d Rand, marks *check.Marks) (heard []core.Message, err error) {
	config.Jitter = 1
	config.Limits.UnappliedBytes = 1 << 40 // nothing is applied here
	own := &writingHost{disk: disk}
	r, err := replica.New(config, replica.Options{}, disk, own)
	if err != nil {
		return nil, err
	}
	l := liar{core: r.Core(), id: from, Rand: d}
	l.term = r.Core().Status().Term + 1
	for range 1 + l.below(liesMax) {
		if l.below(3) == 0 {
			l.snapshot()
		} else {
			l.append()
		}
		l.lie.Cluster, l.lie.From, l.lie.To, l.lie.Boot, l.lie.Term = config.Cluster, l.id, config.ID, 1, l.term
		heard = append(heard, l.lie)
		if r.Receive(&l.lie) != nil {
			marks[check.MarkLieRefused]++
		} else {
			marks[check.MarkLieBelieved]++
		}
		if own.err == nil && l.below(4) > 0 {
			own.err = disk.Sync(own.last)
			r.Completed(own.last, own.err)
		}
		if e := r.Halted(); e != nil {
			return heard, e
		}
	}
	return heard, own.err
}

// heardText lists the messages in which a failure has its cause.
func receivedText(heard []core.Message) string {
	text := "; it heard"
	for i := range heard {
		text += "\n  " + heard[i].String()
	}
	return text
}

// append makes the lie an append at some place of the log or at its end. Some of its entries have
// names that the log has too, and then the same content or another.
func (l *liar) append() {
	st := l.core.Status()
	prev := st.First - 1 + core.Index(l.below(uint64(st.Last.Index-st.First)+2))
	if l.below(2) == 0 {
		prev = max(prev, st.Commit)
	}
	a := core.AppendEntries{Sent: 1, Round: 1}
	a.Prev.Index = prev
	a.Prev.Term, a.PrevDigest, _ = l.core.Position(prev)
	at, chain, time := a.Prev, a.PrevDigest, l.core.PositionTime(prev)
	for range l.below(4) {
		e := core.Entry{EntryID: core.EntryID{Term: l.term, Index: at.Index + 1}, Kind: core.EntryCommand, Time: time}
		if own, ok := l.core.Entry(e.Index); ok && own.Term >= at.Term && l.below(3) > 0 {
			if e.Term = own.Term; l.below(2) == 0 {
				e.Kind, e.Time, e.Data = own.Kind, max(time, own.Time), own.Data
			}
		}
		if e.Data == nil {
			e.Data = []byte{byte(l.below(4))}
		}
		e.Digest = e.Chain(chain)
		a.Entries = append(a.Entries, e)
		at, chain, time = e.EntryID, e.Digest, e.Time
	}
	a.Commit = st.Commit + core.Index(l.below(3))
	l.lie = core.Message{Kind: core.KindAppendEntries, AppendEntries: a}
}

// snapshot makes the lie a snapshot, or the first half of one, at a position that the log has, or
// beyond it.
func (l *liar) snapshot() {
	st := l.core.Status()
	s, _ := l.core.SnapshotAt(st.Commit + core.Index(l.below(uint64(st.Last.Index-st.Commit)+1)))
	if l.below(2) == 0 {
		s.Index += 1 + core.Index(l.below(3))
	}
	switch l.below(4) {
	case 0, 1:
		s.Term = l.term
	case 2:
		s.Term = max(s.Term, 2) - 1
	}
	if l.below(4) == 0 {
		s.Time = max(s.Time, 1) - 1
	}
	if l.below(2) == 0 {
		s.Digest = l.below(1 << 32)
	}
	data := make([]byte, 8)
	var sum replica.Checksum
	_, _ = sum.Write(data)
	s.Size, s.Checksum = sum.Size(), sum.Sum64()
	length := 4 + 4*l.below(2)
	l.lie = core.Message{Kind: core.KindInstallSnapshot, InstallSnapshot: &core.InstallSnapshot{
		Snapshot: s, Data: data[:length], Length: uint32(length), Sent: 1, Round: 1,
	}}
}

// writingHost is the Host of a replica that hears lies: it writes, and does nothing else.
type writingHost struct {
	disk *replica.Memory
	last uint64 // the latest write
	err  error
}

func (h *writingHost) Submit(w *replica.Write) {
	if err := h.disk.Append(w); err != nil && h.err == nil {
		h.err = err
	}
	h.last = w.Seq
}

func (*writingHost) Send(*core.Message)          {}
func (*writingHost) Apply(*replica.Task)         {}
func (*writingHost) Answer(*replica.Answer)      {}
func (*writingHost) Members(*core.Configuration) {}
func (*writingHost) Event(core.Event)            {}
func (*writingHost) SaveFailed(error, uint64)    {}
