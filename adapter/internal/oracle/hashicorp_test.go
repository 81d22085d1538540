package oracle

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A raftCluster is a cluster of hashicorp/raft. Node 0 is its only voter, so that a busy machine causes no election.
type raftCluster struct {
	t         *testing.T
	kind      fsmKind
	recording *recording
	nodes     []*raftNode
	count     uint64 // what the FSMs must reach
}

type raftNode struct {
	*raft.Raft // nil while it is stopped
	fsm        countingFSM
	id         string
	dir        string
	log        *raft.InmemStore
	snapshots  *failingStore
	transport  *raft.InmemTransport
}

// run takes real nodes through the situations of a cluster's life, and checks their counts.
func (k fsmKind) run(t *testing.T, r *recording) {
	c := &raftCluster{t: t, kind: k, recording: r}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			c.stop(n)
		}
	})

	t.Log("restarts without a snapshot")
	leader := c.add()
	c.increment()
	c.restart(leader)
	follower := c.add()
	c.increment()
	c.stop(follower)
	c.increment()
	c.start(follower)
	c.check()

	t.Log("restarts with a snapshot")
	for _, n := range c.nodes {
		must(t, n.Snapshot().Error())
		c.restart(n)
		c.increment()
		c.restart(n)
	}

	t.Log("followers that lag: a stopped one, a running one, and a new one")
	c.stop(follower)
	c.incrementAndCompact()
	c.start(follower)
	c.check()
	leader.transport.DisconnectAll()
	c.incrementAndCompact()
	c.connect()
	c.check()
	c.add()
	c.restart(follower)

	t.Log("commands during Persist")
	p := r.pauseIn("Persist")
	snapshot := leader.Snapshot()
	receive(t, "Persist", p.reached)
	c.increment()
	close(p.resumed)
	must(t, snapshot.Error())

	t.Log("the leader's snapshot between Snapshot and Persist")
	c.restoreBeforePersist(follower)

	t.Log("failing snapshots")
	for _, failing := range []string{"Write", "Close"} {
		c.increment()
		leader.snapshots.failing.Store(&failing)
		t.Logf("with a failing %s, the snapshot's error is %v", failing, leader.Snapshot().Error())
		c.increment()
		c.restart(leader)
	}

	t.Log("stops at any moment")
	for range 10 {
		// Without a Restore at its start, a follower that stops as it installs a snapshot can skip entries, whatever its FSM does.
		if k.noRestoreOnStart || rand.IntN(2) == 0 {
			c.stopWhileBusy(leader)
		} else {
			c.stopWhileBusy(follower)
		}
	}

	t.Log("an export and an import")
	c.increment()
	meta, backup := c.export()
	exported := c.count
	c.increment()
	must(t, leader.Restore(meta, bytes.NewReader(backup), patience()))
	c.count = exported
	c.increment()
	c.restart(leader)
}

// add starts a new node, which founds or joins the cluster.
func (c *raftCluster) add() *raftNode {
	n := &raftNode{id: fmt.Sprint(len(c.nodes)), dir: c.t.TempDir(), log: raft.NewInmemStore()}
	files, err := raft.NewFileSnapshotStore(n.dir, 2, io.Discard)
	must(c.t, err)
	n.snapshots = &failingStore{FileSnapshotStore: files, dir: n.dir}
	c.nodes = append(c.nodes, n)
	c.start(n)

	id, address := raft.ServerID(n.id), raft.ServerAddress(n.id)
	if len(c.nodes) == 1 {
		must(c.t, n.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: id, Address: address}}}).Error())
	} else {
		must(c.t, c.nodes[0].AddNonvoter(id, address, 0, 0).Error())
	}
	c.check()
	return n
}

func (c *raftCluster) start(n *raftNode) {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(n.id)
	config.LogOutput = io.Discard
	config.HeartbeatTimeout = 20 * time.Millisecond
	config.ElectionTimeout = config.HeartbeatTimeout
	config.LeaderLeaseTimeout = config.HeartbeatTimeout
	config.CommitTimeout = 5 * time.Millisecond
	config.NoSnapshotRestoreOnStart = c.kind.noRestoreOnStart
	if n == c.nodes[0] { // A follower that compacts further than its leader may never find a common entry again.
		config.TrailingLogs = 1
	}

	var err error
	n.fsm, err = openFSM(c.recording, n.dir, c.kind.batching)
	must(c.t, err)
	_, n.transport = raft.NewInmemTransport(raft.ServerAddress(n.id))
	n.Raft, err = raft.NewRaft(config, n.fsm, n.log, n.log, n.snapshots, n.transport)
	must(c.t, err)
	c.connect()
}

// connect lets the leader reach the running followers, which only ever reply.
func (c *raftCluster) connect() {
	for _, n := range c.nodes[1:] {
		if n.Raft != nil {
			c.nodes[0].transport.Connect(n.transport.LocalAddr(), n.transport)
		}
	}
}

func (c *raftCluster) stop(n *raftNode) {
	if n.Raft != nil {
		c.nodes[0].transport.Disconnect(n.transport.LocalAddr())
		must(c.t, n.Shutdown().Error())
		n.Raft = nil
	}
}

func (c *raftCluster) restart(n *raftNode) {
	c.t.Helper()
	c.stop(n)
	c.start(n)
	c.check()
}

// settle waits until the leader has applied its whole log.
func (c *raftCluster) settle() {
	c.t.Helper()
	eventually(c.t, func() error { return c.nodes[0].Barrier(0).Error() })
}

// check waits until all running nodes have applied the log, and have the right count.
func (c *raftCluster) check() {
	c.t.Helper()
	c.settle()
	last := c.nodes[0].LastIndex()
	for _, n := range c.nodes {
		eventually(c.t, func() error {
			if got := n.fsm.read().Count; n.Raft != nil && (n.AppliedIndex() < last || got != c.count) {
				return fmt.Errorf("node %s counts %d instead of %d, at index %d of %d", n.id, got, c.count, n.AppliedIndex(), last)
			}
			return nil
		})
	}
}

// propose commits a few commands, which may form a batch.
func (c *raftCluster) propose() {
	c.t.Helper()
	var futures []raft.ApplyFuture
	for range 3 {
		futures = append(futures, c.nodes[0].Apply(increment(nil), 0))
	}
	for _, f := range futures {
		must(c.t, f.Error())
		c.count++
	}
}

func (c *raftCluster) increment() {
	c.t.Helper()
	c.propose()
	c.check()
}

func (c *raftCluster) incrementAndCompact() {
	c.t.Helper()
	c.propose()
	must(c.t, c.nodes[0].Snapshot().Error())
	c.propose()
}

// restoreBeforePersist has a follower take a snapshot while its main goroutine receives one from the leader. That goroutine
// has the FSM restore it, and only then answers the request for the configuration that precedes Persist.
func (c *raftCluster) restoreBeforePersist(n *raftNode) {
	c.t.Helper()
	c.increment()
	c.nodes[0].transport.DisconnectAll()
	c.incrementAndCompact()

	receiving := c.recording.pauseIn("Create")
	n.snapshots.pausing.Store(c.recording)
	c.nodes[0].transport.Connect(n.transport.LocalAddr(), n.transport)
	receive(c.t, "the leader's snapshot", receiving.reached)
	n.snapshots.pausing.Store(nil)

	taking := c.recording.pauseIn("Snapshot")
	snapshot := n.Snapshot()
	receive(c.t, "Snapshot", taking.reached)
	close(taking.resumed)
	close(receiving.resumed)

	persisted := make(chan struct{})
	go func() {
		defer close(persisted)
		_ = snapshot.Error() // only its end matters
	}()
	receive(c.t, "Persist after Restore", persisted)
	c.connect()
	c.increment()
	must(c.t, n.Snapshot().Error()) // The library now takes the older snapshot for its latest.
	c.check()
}

// stopWhileBusy restarts a node while the leader applies commands, and the node takes snapshots.
func (c *raftCluster) stopWhileBusy(n *raftNode) {
	c.t.Helper()
	leader, node := c.nodes[0].Raft, n.Raft
	var stopped atomic.Bool
	var proposed atomic.Uint64
	go func() { // A future may never end if its node shuts down, so nothing waits for these goroutines.
		for !stopped.Load() {
			_ = node.Snapshot().Error()
		}
	}()
	var proposer sync.WaitGroup
	proposer.Go(func() {
		for !stopped.Load() {
			proposed.Add(1)
			leader.Apply(increment(nil), 0)
			time.Sleep(200 * time.Microsecond)
		}
	})

	time.Sleep(rand.N(10 * time.Millisecond))
	c.stop(n)
	stopped.Store(true)
	proposer.Wait()
	c.start(n)

	c.settle()
	got := c.nodes[0].fsm.read().Count
	if got < c.count || got > c.count+proposed.Load() {
		c.t.Fatalf("the leader counts %d instead of %d to %d", got, c.count, c.count+proposed.Load())
	}
	c.count = got
	c.check()
}

func (c *raftCluster) export() (*raft.SnapshotMeta, []byte) {
	snapshot := c.nodes[0].Snapshot()
	must(c.t, snapshot.Error())
	meta, r, err := snapshot.Open()
	must(c.t, err)
	backup, err := io.ReadAll(r)
	must(c.t, errors.Join(err, r.Close()))
	return meta, backup
}

// A failingStore can make its next sink fail. The sink's directory is then removed, so that the library's own Close fails.
type failingStore struct {
	*raft.FileSnapshotStore
	dir     string
	failing atomic.Pointer[string]    // the first method to fail, or nil
	pausing atomic.Pointer[recording] // has the pause for Create, or is nil
}

func (s *failingStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64,
	transport raft.Transport) (raft.SnapshotSink, error) {
	if r := s.pausing.Load(); r != nil {
		r.await("Create", nil)
	}
	sink, err := s.FileSnapshotStore.Create(version, index, term, c, configurationIndex, transport)
	failing := s.failing.Swap(nil)
	if err != nil || failing == nil {
		return sink, err
	}

	err = os.RemoveAll(filepath.Join(s.dir, "snapshots", sink.ID()+".tmp"))
	if *failing == "Write" {
		return fullSink{sink}, err
	}
	return sink, err
}

type fullSink struct{ raft.SnapshotSink }

func (fullSink) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }
