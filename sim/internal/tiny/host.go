package tiny

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A host is one machine: a disk, a state machine, and a process that runs the replica. It implements replica.Host.
type host struct {
	c     *cluster
	index int
	id    core.ReplicaID

	// clock counts the ticks of its clock, and ticks those up to which its replica has been given them.
	clock, ticks uint64
	jitter       dice
	timeouts     uint64 // counts the random election timeouts drawn so far
	dice         dice   // decide whether a fault strikes, and what the host does by itself

	disk *replica.Memory
	// beforeTruncation is the disk before its latest truncation, whose entries corruption may bring back. It may be nil.
	beforeTruncation *replica.Memory
	// state is that of the state machine, and syncedState what it was at its last Sync.
	state, syncedState state
	archive            archive
	downUntil          uint64

	process
}

// process is the state of a host that the next start replaces.
type process struct {
	replica *replica.Replica // nil while the process is down
	status  core.Status      // at the end of its last event
	outputs outputs          // of its current event

	// electionTicks is its election timeout, and agreedTicks the one that it knows all replicas to have.
	electionTicks, agreedTicks uint32
	diskFull, machineUnfit     bool // what the replica was last told

	submitted, synced uint64 // the numbers of the latest such writes
	tasks             []*replica.Task
	save, running     *replica.Task

	// These are the ticks at which its faults end.
	diskStalledUntil, machineStalledUntil, pausedUntil, clockStoppedUntil uint64
}

// runs reports whether the process is neither down nor paused.
func (h *host) runs() bool { return h.replica != nil && h.pausedUntil <= h.c.now }

// wakes reports whether the replica is due its ticks. A sleepy host waits for the replica's deadline, as a server does.
func (h *host) wakes() bool {
	return h.runs() && (!h.c.scenario.Sleepy || h.clock-h.ticks >= uint64(h.replica.NextDeadline()))
}

// start starts a process from the contents of the disk.
func (h *host) start() {
	c, s := h.c, h.c.scenario
	if !c.observer.Step() {
		return
	}

	timeouts := &c.requests.timeouts
	h.ticks = h.clock
	h.process = process{electionTicks: timeouts.atStart, agreedTicks: timeouts.atStart}
	config := core.Config{ID: h.id, Cluster: plan.ClusterID, ElectionTicks: h.electionTicks, HeartbeatTicks: timeouts.heartbeat,
		Jitter: h.drawJitter(), Limits: core.Limits(s.Limits)}
	options := replica.Options{SnapshotBytes: s.SnapshotBytes, Applied: h.state.applied, Persistent: s.PersistentState,
		Fetches: c.evicts(), SnapshotData: s.Host.SnapshotData, CheckpointTicks: s.Host.CheckpointTicks}
	r, err := replica.New(config, options, storage{h.disk, h}, h)
	if err != nil {
		c.observer.StartFailed(h.index, err)
		return
	}

	h.replica = r
	c.observer.Started(h.index, r)
	c.checker.OnRestart(h.index)
	c.checker.OnKept(h.index, h.state.applied)
	if s.PersistentState {
		c.checker.OnPersistent(h.index, h.state.applied)
	}
	h.endEvent(input{kind: inputStart})
}

// drawJitter draws the random number for an election timeout. The benign one differs between replicas and each time,
// because two replicas with equal timeouts could split the vote forever.
func (h *host) drawJitter() uint32 {
	h.timeouts++
	own := digest.Finish(digest.Word(digest.Word(0, uint64(h.index)), h.timeouts))
	if h.c.scenario.Links.Reorder == 0 {
		return uint32(own)
	}
	return uint32(own) + uint32(h.jitter.below(64))
}

// stop ends the process, which starts again at the next tick or some time later. A power loss keeps any number of the
// unsynced writes, and may take a persistent state machine back to its last Sync. If corrupt is set, the disk then also
// loses durable entries.
func (h *host) stop(power, corrupt bool, d dice) {
	c, s := h.c, h.c.scenario
	if h.replica == nil || !c.observer.Step() {
		return
	}

	h.replica = nil
	h.downUntil = c.now
	if d.chance(1, 3) {
		h.downUntil = c.later(d)
	}

	switch {
	case s.PersistentState && power && d.chance(1, 2):
		h.state = h.syncedState
	case !s.PersistentState && !s.KeepsState:
		h.state = state{}
	}

	logs, hardStates := h.disk.Unsynced()
	var lostLogs, lostHardStates int
	if power {
		lostLogs = int(d.between(0, uint64(logs)))
		lostHardStates = int(d.between(0, uint64(hardStates)))
	}
	h.disk.PowerLoss(logs-lostLogs, hardStates-lostHardStates)
	c.observer.Stopped(h.index, power, lostLogs+lostHardStates > 0)
	c.checker.OnPowerLoss(h.index)

	if corrupt {
		h.corrupt(d)
	}
}

// event gives the replica the ticks that it has missed, and then one input, by calling give. It does nothing if the
// process is down or paused.
func (h *host) event(in input, give func()) {
	c := h.c
	if !h.runs() || !c.observer.Step() {
		return
	}

	h.outputs = 0
	if missed := h.clock - h.ticks; missed > 0 {
		c.checker.OnWake(h.index, h.replica, missed)
		h.ticks = h.clock
		jitter, wanted := uint32(0), h.replica.WantJitter()
		if wanted {
			jitter = h.drawJitter()
		}
		c.observer.Ticked(h.index, missed, jitter)
		h.replica.Tick(uint32(missed), jitter, wanted)
	}
	give()

	if c.evicts() && h.dice.chance(1, 4) {
		retention := &c.scenario.Retention
		c.checker.OnEvict(h.index)
		h.replica.SetRetention(replica.Retention{MemoryBytes: retention.MemoryBytes, BacklogBytes: retention.BacklogBytes})
	}
	h.endEvent(in)
}

// endEvent checks the replica, and gives the faults their chance.
func (h *host) endEvent(in input) {
	c := h.c
	if err := h.replica.Halted(); err != nil {
		c.checker.OnError(h.index, err)
	}
	c.checker.AfterEvent(h.index)

	s := &h.status
	role, term, leader, configuration := s.Role, s.Term, s.Leader, s.Configuration
	h.replica.Core().ReadStatus(s)
	if s.Role != role || s.Term != term || s.Leader != leader {
		c.observer.ChangedRole(h.index, s)
	}

	if s.Role == core.RoleLeader {
		c.leadingTerm = max(c.leadingTerm, s.Term)
		c.ledAt = c.now
	}
	c.maybeStrike(h, situation{
		input:   in,
		outputs: h.outputs,
		role:    s.Role,
		conditions: bitsOf(s.Role != role, s.Term != term, s.Configuration != configuration, s.Commit < s.Configuration.Index,
			s.Missing != core.EntryID{}, s.Successor != 0, s.Applied > s.Persisted, s.Role == core.RoleLeader && s.Term < c.leadingTerm),
	})
}

func (h *host) receive(m *core.Message) {
	c := h.c
	if h.replica == nil {
		c.observer.Delivered(h.index, m)
		return
	}
	h.event(input{kind: inputMessage, detail: shapeOf(m)<<1 | bitsOf(m.Term < h.status.Term)}, func() {
		c.observer.Delivered(h.index, m)
		c.checker.OnReceive(h.index, m)
		c.checker.OnError(h.index, h.replica.Receive(m))
	})
}

// sync completes all writes, or only the oldest.
func (h *host) sync() {
	c := h.c
	h.event(input{kind: inputSync}, func() {
		if c.shuffles(1, 2) {
			h.synced++
		} else {
			h.synced = h.submitted
		}
		if err := h.disk.Sync(h.synced); err != nil {
			c.observer.WriteFailed(h.index, err)
		}
		c.observer.Synced(h.index, h.synced)
		c.checker.OnCompleted(h.index, h.synced)
		h.replica.Completed(h.synced, nil)
	})
}

// Send implements replica.Host.
func (h *host) Send(m *core.Message) {
	h.outputs.addMessage(m)
	h.c.send(m)
	h.c.checker.OnSend(h.index, m)
}

// Submit implements replica.Host.
func (h *host) Submit(w *replica.Write) {
	h.outputs.addWrite(w)
	h.c.observer.Submitted(h.index, w)
	h.c.checker.OnSubmit(h.index, w)
	h.append(w)
}

// Apply implements replica.Host. A snapshot is saved in the background, and the other tasks run in order.
func (h *host) Apply(t *replica.Task) {
	h.c.checker.OnTask(h.index, t)
	h.c.keepForFetches(t.Entries)
	if t.Kind == replica.TaskSave {
		h.save = t
	} else {
		h.tasks = append(h.tasks, t)
	}
}

// Members implements replica.Host.
func (h *host) Members(members *core.Configuration) {
	h.c.observer.Reconfigured(h.index, members)
	h.c.checker.OnMembers(h.index, members)
}

// Event implements replica.Host.
func (h *host) Event(e core.Event) {
	h.outputs.addEvent(e)
	h.c.observer.Told(h.index, e)
	h.c.checker.OnEvent(h.index, e)
}

// SaveFailed implements replica.Host. No fault of a tiny run excuses that.
func (h *host) SaveFailed(err error, _ uint64) { h.c.observer.WriteFailed(h.index, err) }
