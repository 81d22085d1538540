package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// This is TestWalk with Persistent state machines, which store their state independently of the log. Whichever Commit a
// crash leaves, the replica must start, and must apply each command once. Bursts of proposals make tasks of several
// batches, and partitions leave uncommitted entries that a later leader replaces.
func TestWalkWithPersistentMachines(t *testing.T) {
	for seed := range testsize.Scale[uint64](20, 60, 200) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			w := newWalk(t, seed, []int{3, 3, 5}[seed%3])
			for _, n := range w.hosts {
				n.stored = &storedLedger{walk: w, host: n, commits: []machineState{{ledger: *n.sm}}}
				n.applyBytes = 1 << 20
				w.reopen(n)
			}
			for range 8 {
				w.disturbLeader()
			}
			w.finish()
		})
	}
}

// disturbLeader gives a leader a burst of proposals, and may cut it off for long enough to be replaced. Its disk is slow
// when it returns.
func (w *walk) disturbLeader() {
	i := w.rng.IntN(len(w.hosts))
	for j, n := range w.hosts {
		if w.up[j] && n.replica.Leader() == n.id {
			i = j
		}
	}
	n := w.hosts[i]
	if w.up[i] {
		for range w.rng.IntN(2 * batchEntriesMax) {
			w.propose(n)
		}
	}

	for range w.rng.IntN(2) * 1500 {
		w.flight = slices.DeleteFunc(w.flight, func(m core.Message) bool { return m.From == n.id || m.To == n.id })
		w.step(true)
	}
	w.slowDisk = n
	for range 1000 {
		w.step(true)
	}
	w.slowDisk = nil
}

// reopen starts a replica whose state machine is at any Commit since its last Sync.
func (w *walk) reopen(n *host) {
	m := n.stored
	m.commits = m.commits[:1+w.rng.IntN(len(m.commits))]
	m.machineState = m.commits[len(m.commits)-1]

	o := w.options
	o.Resume(m)
	n.start(o)
	n.sm = &m.ledger
}

// storedLedger is an Anchored ledger.
type storedLedger struct {
	machineState
	walk    *walk
	host    *host
	commits []machineState // the first is that of the last Sync
}

func (m *storedLedger) Applied() (index, term uint64, ok bool) { return m.index, m.term, true }
func (m *storedLedger) Anchor() (cluster, digest uint64)       { return m.cluster, m.anchor }
func (m *storedLedger) SetAnchor(cluster, digest uint64)       { m.cluster, m.anchor = cluster, digest }

// Apply and Commit check that a Commit names exactly the commands that the state has, because a crash may follow any Commit.
func (m *storedLedger) Apply(index, time uint64, command, reply []byte) []byte {
	if index <= m.index {
		m.walk.t.Fatalf("entry %d is applied after a Commit at %d", index, m.index)
	}
	return m.ledger.Apply(index, time, command, reply)
}

func (m *storedLedger) Commit(index, term uint64) error {
	if index < m.ledger.index {
		m.walk.t.Fatalf("a Commit at %d follows entry %d", index, m.ledger.index)
	}
	m.index, m.term, m.commands = index, term, slices.Clip(m.commands)
	m.commits = append(m.commits, m.machineState)
	m.checkStart()
	return nil
}

// checkStart starts a copy of the replica as if the power had failed now, and the state had survived. The walk's own
// crashes seldom fall between a Commit and the log's next sync.
func (m *storedLedger) checkStart() {
	w, n := m.walk, m.host
	disk := n.disk.Clone()
	logs, hards := disk.Unsynced()
	disk.PowerLoss(w.rng.IntN(logs+1), w.rng.IntN(hards+1))

	o := w.options
	o.Resume(m)
	(&host{t: w.t, id: n.id, disk: disk}).start(o)
	m.checkLostState(disk)
}

// checkLostState checks that a replica refuses to start from a marker if its state is older, or is not Persistent. The
// marker has no data, so the replica could not make up for the difference.
func (m *storedLedger) checkLostState(disk *Memory) {
	marker := disk.Durable().Snapshot
	if !marker.IsMarker() {
		return
	}

	older := core.EntryID{Term: marker.Term, Index: marker.Index - 1}
	for _, o := range []Options{{}, {Persistent: true}, {Persistent: true, Applied: older}} {
		n := &host{t: m.walk.t, id: m.host.id, disk: disk}
		_, err := New(testConfig(n.id), o, disk, n)
		otherTerm := o.Applied == older && errors.Is(err, ErrForeignState) // the marker's entry may be the first of its term
		if !errors.Is(err, ErrStateLost) && !otherTerm {
			m.walk.t.Fatalf("with a marker at %v and a state at %v, New returns %v", marker.EntryID, o.Applied, err)
		}
	}
}

func (m *storedLedger) Sync() error {
	m.commits = m.commits[len(m.commits)-1:]
	return nil
}
