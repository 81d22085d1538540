package serversim

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
)

// The monitors in this file see every state, status and introduction of a replica. A monitor that sampled would forgive
// whatever the next write or election overwrites.

// A statePoint is a position at which all states must be equal.
type statePoint struct {
	cluster *Cluster
	index   core.Index
	// firstBuild is set for version 1 of a service, whose default digest tells nil from empty.
	firstBuild bool
}

type witnessedDigest struct {
	digest  uint64
	witness string
}

// Applied compares the state with that of the first replica that has stopped at the same entry.
func (o *observer) Applied(index core.Index) {
	w, p, m := o.world, o.Process, o.Config.Machine
	if o.hosted() { // the state machine of a group compares each of its states with a model
		return
	}
	ahead := stateIndex(m) > uint64(index) // of its log, after a power loss
	if ahead || p.hasPlantedState(index) || o.Wrong.Load() || !o.Alive() {
		return
	}

	at := statePoint{cluster: p.ClusterAt(uint64(index)), index: index}
	if versioned, ok := m.(replica.Versioned); ok && w.Plan.Service {
		_, supported := versioned.Versions()
		at.firstBuild = supported == 1
	}
	own := witnessedDigest{m.Digest(), o.name}
	var first witnessedDigest
	w.locked(func() {
		if _, seen := w.digests[at]; !seen {
			w.digests[at] = own
		}
		first = w.digests[at]
	})
	if first.digest != own.digest {
		w.Fail(plan.Agreement, fmt.Sprintf("at index %d, %s has the digest %x, and %s had %x",
			index, own.witness, own.digest, first.witness, first.digest))
	}
}

// hasPlantedState reports whether a step has made the process's state at an index wrong on purpose. That step judges it.
func (p *Process) hasPlantedState(index core.Index) (corrupted bool) {
	p.world.locked(func() { corrupted = index <= p.Node.wrongUntil })
	return corrupted || p.isSuspect()
}

// Saved checks that a snapshot can be restored, and holds the state at its index.
func (o *observer) Saved(index core.Index, data []byte) {
	w := o.world
	if o.Process.hasPlantedState(index) || !o.Alive() {
		return
	}

	if err := o.Set.CheckSnapshot(index, bytes.NewReader(data)); err != nil {
		w.Fail(plan.Agreement, fmt.Sprintf("%v has saved a snapshot at index %d, but: %v", o, index, err))
	}
}

// statusMonitor is what a subscriber to a replica's events knows.
type statusMonitor struct {
	mu     sync.Mutex
	events <-chan server.Event // nil until the replica has started, and after events were lost
	known  *eventState         // nil until the first status after the subscription
}

// eventState is the part of a status that events announce.
type eventState struct {
	leader            core.ReplicaID
	term              core.Term // of the leader, if there is one
	snapshot, members core.Index
}

func eventStateOf(st *core.Status) eventState {
	state := eventState{leader: st.Leader, snapshot: st.Snapshot.Index, members: st.Configuration.Index}
	if st.Leader != 0 {
		state.term = st.Term
	}
	return state
}

func (m *statusMonitor) subscribe(events <-chan server.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events = events
}

// advance takes the waiting events, and returns the state that they announce. That is st's own if the monitor cannot know.
func (m *statusMonitor) advance(st *core.Status) eventState {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.events) > 0 {
		switch e := <-m.events; {
		case e.Lost > 0:
			m.events = nil
		case m.known == nil:
		case e.Kind == server.EventLeader && e.Replica == 0:
			m.known.leader = 0
			m.known.term = 0
		case e.Kind == server.EventLeader:
			m.known.leader = e.Replica
			m.known.term = e.Term
		case e.Kind == server.EventSnapshot:
			m.known.snapshot = e.Index
		case e.Kind == server.EventMembers:
			m.known.members = e.Index
		}
	}

	if m.events == nil {
		return eventStateOf(st)
	}
	if m.known == nil {
		m.known = new(eventStateOf(st))
	}
	return *m.known
}

// Reported checks a status against the previous one, the other replicas, and the events.
func (o *observer) Reported(st *core.Status) {
	before := o.reported
	o.reported = st.SoftState
	o.checkIndexes(st)
	o.checkQueues(st)
	if st.Term < before.Term || (st.Role == core.RoleLeader) != (st.Leader == st.ID) {
		o.Require(false, "after %+v, the status is %+v", before, *st)
	}
	if st.Configuration.Index != before.Configuration.Index || before.Commit < st.Configuration.Index {
		o.reconfigured.Store(int64(o.world.Now())) // links follow both the latest membership and the committed one
	}
	if now := phaseOf(st); now != o.phase {
		o.phase = now
		o.enterPhase()
	}
	if st.Leader != before.Leader || st.Term != before.Term {
		o.noteLeader(st.Term, st.Leader)
	}

	announced, actual := o.status.advance(st), eventStateOf(st)
	if announced != actual && st.Halted == core.HaltNone {
		o.Require(false, "the events announce %+v, and the status has %+v", announced, actual)
	}
}

// checkIntroduction reports a violation if b, which a member writes to a peer in the clear, introduces it with a directory
// ID that its identity file lacks. After a restart, it would no longer notice that the replica with that ID was wiped.
func (w *World) checkIntroduction(c *streams.Conn, b []byte) {
	at := bytes.Index(b, []byte(`{"build":`))
	var introduction struct{ Lives map[core.ReplicaID]string }
	if at < 0 || w.Plan.Groups > 0 || json.Unmarshal(b[at:], &introduction) != nil {
		return
	}

	from, _ := c.Sites()
	for _, n := range w.current().Members() {
		if n.Slot != int(from) || n.cluster.Name != c.Peer().PeerLabel() || n.serving() == nil || n.isSuspect() {
			continue
		}
		identity := n.CurrentDisk().Files()[identityName]
		for _, life := range introduction.Lives {
			if !bytes.Contains(identity, []byte(life)) {
				w.Fail(plan.Durability, fmt.Sprintf("%v introduces itself with %s, and its identity file is %s", n, b[at:], identity))
			}
		}
	}
}

// checkCaller reports a violation unless server.Caller, which a proxy uses, finds a replica of a slot in its hello.
func (w *World) checkCaller(slot int, hello []byte) {
	id, read, err := server.Caller(bytes.NewReader(hello))
	var known bool
	w.locked(func() {
		known = slices.ContainsFunc(w.processes, func(p *Process) bool { return p.Slot == slot && p.Config.ID == id })
	})
	if w.Plan.Groups == 0 && (err != nil || !known || !bytes.HasPrefix(hello, read)) {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("in the hello %x of slot %d, Caller finds replica %d: %v", hello, slot, id, err))
	}
}
