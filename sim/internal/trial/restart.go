package trial

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/replica"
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
		return fmt.Errorf("after the lies of a leader, the replica cannot restart from its disk: %w%s",
			err, receivedText(heard))
	}
	return nil
}

// resumed returns the options of a replica whose state machine has only the state that disk cannot supply.
func resumed(disk *replica.Memory) replica.Options {
	if found, err := disk.Clone().Open(); err == nil && found.State.Snapshot.IsMarker() {
		return replica.Options{Persistent: true, Applied: found.State.Snapshot.EntryID}
	}
	return replica.Options{}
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

// The simulated network delivers only what honest replicas have sent, so a run cannot show what a faulty peer can do to
// a replica. Therefore, at the end of a run, each replica is restarted on a copy of its disk and receives messages from
// a leader that lies. Each message is well-formed, but may contradict the others or the log, and the replica accepts
// some of them. It must neither halt nor end up with a disk that it cannot start from; otherwise one peer's bug could
// destroy it.

// liesMax bounds the messages that a replica receives from a liar.
const liesMax = 8

// A liar is a Byzantine leader. Its choices follow from the run, and are not on the tape.
type liar struct {
	core *core.Raft
	id   core.ReplicaID
	term core.Term
	lie  core.Message
	Rand
}

// receiveLies starts a replica on disk, sends it messages from a liar with the ID from, and returns them. An error
// means that the replica has halted.
func receiveLies(config core.Config, disk *replica.Memory, from core.ReplicaID, d Rand, marks *check.Marks) (heard []core.Message, err error) {
	config.Jitter = 1
	config.Limits.UnappliedBytes = 1 << 40 // nothing is applied here
	own := &writingHost{disk: disk}
	r, err := replica.New(config, resumed(disk), disk, own)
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

// receivedText lists the messages that caused a failure.
func receivedText(heard []core.Message) string {
	text := "; it received"
	for i := range heard {
		text += "\n  " + heard[i].String()
	}
	return text
}

// append makes the next lie an AppendEntries at a random position of the log. Some of its entries have the same EntryID
// as one in the log, with the same content or another.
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
			e.Term = own.Term
			if l.below(2) == 0 {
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

// snapshot makes the next lie a snapshot, or its first half, at a position in the log or beyond it.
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

// A writingHost is a replica.Host that appends writes to a disk, and ignores everything else.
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
