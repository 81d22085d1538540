package replica

import (
	"errors"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A replica that has halted refuses all that it is asked for, and takes its own snapshot no further.
func TestHaltedReplicaRefusesEverything(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.Propose(1, []byte("a command"))
	n.settle()
	if !n.replica.TakeSnapshot() {
		t.Fatal("no snapshot")
	}
	n.replica.Propose(2, []byte("another"))
	n.replica.Completed(n.writes[0].Seq, errTest)
	for len(n.tasks) > 0 {
		n.run()
	}
	if len(n.saves) > 0 {
		t.Error("the snapshot is to be saved")
	}
	if n.replica.TakeSnapshot() {
		t.Error("it takes another snapshot")
	}
	n.replica.Change(10, core.Change{})
	n.replica.Transfer(11, 0)
	n.replica.Campaign(12)
	n.replica.Resign(13)
	for tag := uint64(10); tag <= 13; tag++ {
		if a := n.answers[tag]; a.Kind != AnswerRefused || a.Reason != core.RefusedHalted {
			t.Errorf("request %d: %+v", tag, a)
		}
	}
	if err := n.replica.Configure(n.replica.Settings()); !errors.Is(err, errTest) {
		t.Errorf("settings: %v", err)
	}
}

// short has lost the end of its snapshots.
type short struct{ *Memory }

func (s short) ReadSnapshot(k *core.Snapshot, o uint64, p []byte) (int, error) {
	n, err := s.Memory.ReadSnapshot(k, o, p)
	return n / 2, err
}

// A disk that gives less of a snapshot than there was has broken its promise, and the follower gets nothing of it.
func TestShortSnapshotIsNotSent(t *testing.T) {
	c, n := laggingCluster(t)
	n.replica.storage = short{n.disk}
	for range 100 {
		if _, err := n.replica.UnreadableSnapshots(); err != nil {
			break
		}
		n.tick()
		n.sync(len(n.writes))
		for _, m := range n.take() {
			if m.Kind == core.KindInstallSnapshot {
				t.Fatalf("%+v was sent", m.InstallSnapshot)
			}
			to := c.hosts[m.To-1]
			if err := to.replica.Receive(&m); err != nil {
				t.Fatal(err)
			}
			to.settle()
			for _, k := range to.take() {
				if k.To == n.id && n.replica.Halted() == nil {
					if err := n.replica.Receive(&k); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	}
	if _, err := n.replica.UnreadableSnapshots(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the snapshot's error is %v", err)
	}
}

// One large reply must not occupy memory forever.
func TestRoomOfALargeReplyIsLetGo(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.Propose(1, make([]byte, 1<<20))
	n.settle()
	if a := n.answers[1]; a.Kind != AnswerApplied || len(a.reply) <= 1<<20 {
		t.Fatalf("%v with %d bytes", a.Kind, len(a.reply))
	}
	if len(n.replica.freeTasks) == 0 {
		t.Fatal("no task is free")
	}
	for _, task := range n.replica.freeTasks {
		if kept := max(cap(task.replies), cap(task.scratch)); kept > arenaKeepBytes {
			t.Errorf("a task keeps %d bytes", kept)
		}
		if task.Queries() != 0 {
			t.Errorf("a task that is done answers %d reads", task.Queries())
		}
	}
}

// Reads with large replies are answered a few at a time, so that the replies of all never take memory together.
func TestLargeRepliesToReads(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.settle()
	const reads, size = 20, 300 << 10
	for i := range reads {
		n.replica.Read(uint64(i), make([]byte, size))
	}
	for len(n.tasks) > 0 {
		before := len(n.answers)
		n.run()
		if more := len(n.answers) - before; (more-1)*size > repliesBytes {
			t.Errorf("%d replies at once", more)
		}
	}
	for i := range reads {
		if a := n.answers[^uint64(i)]; a.Kind != AnswerApplied || len(a.reply) < size {
			t.Errorf("read %d: %v with %d bytes", i, a.Kind, len(a.reply))
		}
	}
}

// A host that modifies a write and reports it as durable is detected. Work that waited for later writes does not
// proceed.
func TestWriteThatTheHostHasChanged(t *testing.T) {
	n := newCluster(t, 1, Options{}).elect(1)
	n.replica.Propose(1, []byte("one"))
	n.replica.Propose(2, []byte("two"))
	n.writes[0].Mark.Index += 100
	n.replica.Completed(n.writes[0].Seq, nil)
	if h := n.replica.Halted(); h == nil || h.Reason != HaltCore {
		t.Fatalf("halted: %v", h)
	}
	for tag := uint64(1); tag <= 2; tag++ {
		if a := n.answers[tag]; a.Kind != AnswerUnknown {
			t.Errorf("proposal %d: %+v", tag, a)
		}
	}
}
