package tiny

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// An Observer receives the events of a run. It knows a replica by its position, which is its ID minus 1. It must not
// modify or keep what it is given.
type Observer interface {
	// Tick begins a tick, and Step an event within it. Each reports whether the run may continue.
	Tick(now uint64) bool
	Step() bool

	// These follow the start and the end of a process.
	Started(i int, r *replica.Replica)
	Stopped(i int, power, lostWrites bool)

	// These precede an input to a replica. Delivered is also called if the replica is down.
	Ticked(i int, ticks uint64, jitter uint32)
	Delivered(i int, m *core.Message)
	Synced(i int, write uint64)
	Ran(i int, t *replica.Task, state uint64)
	Requested(i int, tag uint64, q *Request)
	Configured(i int, s core.Settings)
	Called(i int, method string)

	// These report a replica's output. Sent is also called if the message is lost at once.
	Sent(m *core.Message, lost bool)
	Submitted(i int, w *replica.Write)
	Answered(i int, a *replica.Answer, q *Request)
	Reconfigured(i int, c *core.Configuration)
	Told(i int, e core.Event)
	ChangedRole(i int, s *core.Status)

	// Struck reports a fault other than the end of a process, and Dropped a message in flight that it has lost.
	Struck(f *Fault)
	Dropped(m *core.Message)

	// Fail, StartFailed and WriteFailed report a violation, after which Step and Tick must return false.
	Fail(i int, p check.Property, detail string)
	StartFailed(i int, err error)
	WriteFailed(i int, err error)
	Mark(m check.Mark)
	Exemptions() *exempt.Counts
}

// A cluster is the state of one run.
type cluster struct {
	scenario *scenario.Scenario
	source   *choice.Source
	observer Observer
	checker  *check.Checker

	now      uint64 // in ticks
	schedule dice   // order the work
	// workMax bounds the messages, syncs and tasks of one tick. The rest waits, so a low bound makes everything slow.
	workMax int

	founding  core.Configuration
	hosts     []host
	installed int // hosts[:installed] are founders, or were named in a request to add them

	// leadingTerm is the highest term that has had a leader, and ledAt the latest tick in which any replica led.
	leadingTerm core.Term
	ledAt       uint64

	network  network
	faults   faults
	requests requests
	// committed holds the entries that any replica has been told to apply, by index, if replicas may fetch them.
	committed []core.Entry
}

// Run makes the tiny run of a valid scenario, with decisions from source. It returns at the end of the scenario's fault
// phase, or when the observer ends the run.
func Run(s *scenario.Scenario, source *choice.Source, observer Observer) {
	c := newCluster(s, source, observer)
	for c.now = 1; c.now*s.TickNanos <= s.FaultNanos; c.now++ {
		if !observer.Tick(c.now) {
			return
		}
		c.tick()
	}
	c.checker.AtEnd(0)
}

func newCluster(s *scenario.Scenario, source *choice.Source, observer Observer) *cluster {
	c := &cluster{scenario: s, source: source, observer: observer, installed: s.Replicas}
	c.hosts = make([]host, s.Replicas+s.Spares)

	swarm := c.dice("tiny/swarm", 0)
	c.workMax = len(c.hosts) * oneOf(swarm, 32, 8, 3)
	c.faults = newFaults(s, swarm)
	c.requests = newRequests(s, swarm)

	for i := range s.Replicas {
		id := core.ReplicaID(i + 1)
		c.founding.Voters = append(c.founding.Voters, id)
		if i < len(s.Priorities) && s.Priorities[i] != 0 {
			c.founding.Members = append(c.founding.Members, core.Member{ID: id, Priority: s.Priorities[i]})
		}
	}
	for i := range c.hosts {
		members := core.Configuration{}
		if i < s.Replicas {
			members = c.founding
		}
		c.hosts[i] = host{c: c, index: i, id: core.ReplicaID(i + 1), disk: replica.NewMemory(members),
			jitter: c.dice("tiny/jitter", i)}
	}
	c.beginPeriod()
	c.checker = check.New(view{c, observer})
	return c
}

// tick gives every running replica a tick, and then mixes the work that is due with the tick's new requests.
func (c *cluster) tick() {
	if c.now%periodTicks == 0 {
		c.beginPeriod()
	}
	c.paceFaults()

	for i := range c.hosts[:c.installed] {
		h := &c.hosts[i]
		if h.clockStoppedUntil <= c.now {
			h.clock++
		}
		if h.replica == nil && h.downUntil <= c.now {
			h.start()
		} else if h.wakes() {
			h.event(input{kind: inputTick}, func() {})
		}
	}

	d := c.requests.dice
	waiting := c.requests.arrivals(c.now-c.ledAt <= 1)
	for range c.workMax {
		busy := c.work()
		if waiting > 0 && (!busy || c.shuffles(1, 8)) {
			waiting--
			c.request(c.target(d), d)
		} else if !busy {
			return
		}
	}
}

// shuffles decides, with the probability num/den, to depart from the plain order of work. A scenario without reordering
// never does, and so needs few decisions.
func (c *cluster) shuffles(num, den uint32) bool {
	return c.scenario.Links.Reorder != 0 && c.schedule.chance(num, den)
}

// A job is work that a host's disk or state machine can complete now.
type job struct {
	host *host
	do   func(*host)
}

// work completes one sync or task, or delivers one message. It reports whether there was any.
func (c *cluster) work() bool {
	jobs := make([]job, 0, 3*scenario.TinyMachinesMax)
	for i := range c.hosts[:c.installed] {
		h := &c.hosts[i]
		if !h.runs() {
			continue
		}
		if h.synced < h.submitted && h.diskStalledUntil <= c.now {
			jobs = append(jobs, job{h, (*host).sync})
		}
		if len(h.tasks) > 0 && h.machineStalledUntil <= c.now {
			jobs = append(jobs, job{h, (*host).runTask})
		}
		if h.save != nil && h.diskStalledUntil <= c.now {
			jobs = append(jobs, job{h, (*host).runSave})
		}
	}

	if len(jobs) == 0 {
		return c.deliverOne()
	}
	if c.shuffles(1, 2) && c.deliverOne() {
		return true
	}
	next := jobs[0]
	if c.scenario.Links.Reorder != 0 {
		next = jobs[c.schedule.below(len(jobs))]
	}
	next.do(next.host)
	return true
}

// target returns the host for a request or a fault: usually one that takes itself for the leader, perhaps wrongly.
func (c *cluster) target(d dice) *host {
	first := d.below(c.installed)
	if d.chance(1, 4) {
		return &c.hosts[first]
	}
	for k := range c.installed {
		if h := &c.hosts[(first+k)%c.installed]; h.runs() && h.status.Role == core.RoleLeader {
			return h
		}
	}
	return &c.hosts[first]
}

// later returns a tick that is from one tick to eight election timeouts away.
func (c *cluster) later(d dice) uint64 {
	return c.now + d.between(1, uint64(c.scenario.ElectionTicks)*oneOf[uint64](d, 1, 4, 6, 8))
}

// clocksAgree reports whether leases are safe.
func (c *cluster) clocksAgree() bool { return !c.scenario.Faults.Has(scenario.FaultClockStop) }

// view shows the cluster to package check. The observer takes its verdicts.
type view struct {
	c *cluster
	Observer
}

func (v view) ElectionTicks() (least, most uint32) {
	return v.c.requests.timeouts.short, v.c.requests.timeouts.long
}

func (v view) LeaseTicks(i int) uint32 {
	return min(v.c.hosts[i].electionTicks, v.c.hosts[i].agreedTicks)
}

func (v view) Founding() core.Configuration { return v.c.founding }
func (v view) Size() int                    { return len(v.c.hosts) }
func (v view) HeartbeatTicks() uint32       { return v.c.requests.timeouts.heartbeat }
func (v view) LeaseDrift() (uint32, bool)   { return 0, v.c.clocksAgree() }
func (v view) Ticks(i int) uint64           { return v.c.hosts[i].ticks }
func (v view) Core(i int) check.Core        { return v.c.hosts[i].replica.Core() }
func (v view) Disk(i int) check.Disk        { return v.c.hosts[i].disk }
func (v view) State(i int) uint64           { return v.c.hosts[i].state.sum }
func (v view) Revision(int) (uint64, bool)  { return 0, false }
func (v view) Repeated(int) bool            { return false }
func (v view) SnapshotBytes() uint64        { return v.c.scenario.SnapshotBytes }
func (v view) Installed(i int) bool         { return i < v.c.installed }
