package server

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/recording"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testleader"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// Replaying the recording of a real replica reproduces its state, across leader changes.
func TestRecordings(t *testing.T) {
	t.Parallel()
	inLab(t, func(l *lab) {
		l.startThree()
		dir := t.TempDir()
		record := func(c *Config) { c.Record = filepath.Join(dir, fmt.Sprint(c.ID)) }
		// Restart each replica in turn, so that all of them record as followers and one as leader.
		for id := core.ReplicaID(1); id <= 3; id++ {
			l.must(l.servers[id].Shutdown(l.t.Context()))
			s := l.start(id, record)
			time.Sleep(5 * time.Second)
			for range 50 {
				l.submit(s, incrementN)
			}
		}
		for id := core.ReplicaID(1); id <= 3; id++ {
			l.stop(id)
			files, err := filepath.Glob(filepath.Join(dir, fmt.Sprint(id), "*"))
			if err != nil || len(files) != 1 {
				l.t.Fatalf("replica %d has the recordings %v: %v", id, files, err)
			}
			f, err := os.Open(files[0])
			l.must(err)
			defer f.Close()
			r, err := recording.Replay(f, nil)
			if err != nil || r.Checked != r.Inputs || r.Inputs < 50 || r.Cut || r.Status.ID != id {
				l.t.Errorf("replica %d: %+v, %v", id, r, err)
			}
		}
	})
}

// A long recording replays too: a replica that was down installs a snapshot, follows, and sees a leader change. At full
// size it receives more than 100,000 inputs.
func TestLongRecording(t *testing.T) {
	testsize.VerySlow(t)
	c := newCluster(t, 3)
	l := c.heldLeader()
	total := testsize.Pick[uint64](20_000, 100_000)
	away := l.config.ID%3 + 1
	config := c.config(away, c.stop(away))
	for i := range 4 { // more than the log keeps
		do(t, l, kv.Command{Op: kv.OpPut, Key: []byte{byte(i)}, Value: make([]byte, kv.ValueBytesMax)})
	}
	testleader.Release(t, c.running()) // the backlog is kept for two of the election timeouts in effect

	for quiet := false; !quiet; time.Sleep(10 * time.Millisecond) { // until then the leader keeps its log for the follower
		st, err := c.leader().Status(t.Context())
		quiet = err == nil && slices.ContainsFunc(st.Followers, func(f Follower) bool {
			return f.Replica == away && f.QuietTicks >= 2*l.config.ElectionTicks
		})
	}
	for _, s := range c.servers {
		if _, err := s.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	testleader.Hold(t, c.running())
	config.Record = t.TempDir()
	s, err := Start(config)
	if err != nil {
		t.Fatal(err)
	}
	c.servers[away] = s

	write := func() {
		l := c.leader()
		stop := time.Now().Add(100 * time.Millisecond)
		var all sync.WaitGroup
		for i := range 64 {
			all.Go(func() {
				command := kv.AppendCommand(nil, &kv.Command{Op: kv.OpIncrement, Key: []byte{byte(i)}, Delta: 1})
				for time.Now().Before(stop) {
					if _, err := l.Propose(t.Context(), command); err != nil {
						return
					}
				}
			})
		}
		all.Wait()
	}
	inputs := func() uint64 {
		n, err := inspect(t.Context(), s, func(*replica.Replica) uint64 { return s.recorder.Inputs() })
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	for inputs() < total/2 {
		write()
	}
	if err := c.leader().Transfer(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	for after := inputs(); inputs() < after+total/2; {
		write()
	}
	delete(c.servers, away)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(config.Record, "*"))
	if err != nil || len(files) != 1 {
		t.Fatal(files, err)
	}
	f, err := os.Open(files[0])
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	installed, leaders := 0, map[core.ReplicaID]bool{}
	r, err := recording.Replay(bufio.NewReader(f), func(s *recording.Step) error {
		if s.Input.Kind == core.InputSnapshotInstalled {
			installed++
		}
		if id := s.Raft.SoftState().Leader; id != 0 {
			leaders[id] = true
		}
		return nil
	})
	if err != nil || r.Checked != r.Inputs || r.Inputs < total || installed == 0 || len(leaders) < 2 {
		t.Errorf("%d snapshots installed, leaders %v, %+v, %v", installed, leaders, r, err)
	}
	t.Logf("%d inputs, compared %d times, hash %016x; %d snapshots installed, leaders %v", r.Inputs, r.Checks, r.Hash, installed, leaders)
}

func TestRefusedStartLeavesNoRecording(t *testing.T) {
	inLab(t, func(l *lab) {
		var disk tallyDisk
		var anchor replica.Anchor
		l.count(l.start(1, foundedBy(1), compactsEarly, withAnchor(&disk, &anchor)), 30)
		l.stop(1)

		record := func(c *Config) { c.Record = l.path("recordings") }
		stopsWith(l.t, l.config(1, foundedBy(1), record, withAnchor(new(tallyDisk), new(replica.Anchor))))
		if left := l.glob("recordings/*"); len(left) > 0 {
			t.Errorf("a start without the state has left %v", left)
		}
	})
}
