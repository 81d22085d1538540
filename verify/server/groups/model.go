package groups

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// groupName is the model of a name, which one incarnation after the other may have.
type groupName struct {
	text     string
	founders []*node
	founding []string // their addresses at that time

	// The fleet's lock guards the following fields.
	nameState
	incarnations []*group // the founded one first
}

// nameState is what fleet.readName copies.
type nameState struct {
	holder *group // the incarnation that is believed to have the name
	vacant bool   // it is believed to have none
	backup []byte // the latest

	recorded  [serversim.Slots]bool // the host has a record of the founding
	forgotten bool                  // some host has lost its memory since the name was chosen

	opened, stopped [serversim.Slots]*sequence // the latest replica, and the one that Stop has stopped
	pauses          [serversim.Slots]int       // operations that are going to resume the replica
	everPaused      bool
	unstartable     *node // where its replica fails to start

	blindRemovals  int  // calls of Remove in progress at hosts that may not know the name
	replacedByName bool // a call of Replace may have ended any incarnation but the latest
	calls          int  // those in progress that may end an incarnation
	stalls, halts  int
}

func (name *groupName) String() string { return name.text }

// group is the model of an incarnation. Its state is the sequence of its writes, and every reply is a position in that.
type group struct {
	name   *groupName
	number int                // counts the incarnations of the name
	bornAt *serversim.Process // where it was restored, or nil

	// A rescued group shares its cluster ID with its parent. Of the replica IDs up to inherited, it has only survivor.
	parent              *group
	survivor, inherited core.ReplicaID

	// The fleet's lock guards the following fields.
	groupState
	open    []*sequence
	digests map[uint64]uint64     // of the state after each number of writes
	applied map[uint64]int        // the position of each write, from 1
	indexes map[uint64]core.Index // of the write at each position
	refused map[uint64]bool       // the writes that must never be applied
}

// groupState is what fleet.read copies. Its slices are replaced, never modified.
type groupState struct {
	cluster   core.ClusterID     // zero until it has a replica
	committed core.Configuration // the latest that any replica has shown; see fleet.membership
	hosts     []*node            // of its voters, in the order of their slots
	size      int                // the number of voters that it must keep, or zero if that is unknown
	replicas  [serversim.Slots]placedReplica
	floor     int           // the highest position in any answer
	base      sequenceState // with which a restored group has begun
	version   uint32        // the highest that any replica has applied
	corrupted []core.ReplicaID

	started    bool // a replica of it has
	confirmed  bool // the call that creates it has succeeded
	challenged bool // a restore of its name has begun since
	removing   bool // a call of Remove may affect it
	replacing  bool // a call of ReplaceGroup has named it
	late       bool // it has acknowledged a write that began after all calls that could end it had returned
	removed    bool // it must not commit anything
	ended      bool // it must not have the name in the end

	damaged    []*node // the hosts that have lost data of it
	rolledBack bool    // one of those runs an old copy
	// excused is set once it may have lost its quorum permanently. void is set once the manual promises nothing about it: its
	// replicas go on, but only crashes and leaks count.
	excused, void bool
}

// placedReplica is what one host has had of an incarnation.
type placedReplica struct {
	opened    core.ReplicaID // the latest that was configured there
	ran, gone core.ReplicaID // the latest that has applied a write there, and the latest that the host has given up
	lost      bool           // its files need not exist
}

func (g *group) String() string {
	if g.number == 0 {
		return g.name.text
	}
	return fmt.Sprint(g.name, "#", g.number)
}

// newName adds a name, and chooses its founders.
func (f *fleet) newName() *groupName {
	name := &groupName{founders: f.pickSome(f.nodes, f.Plan.Replicas)}
	name.founding = addresses(name.founders)
	f.locked(func() {
		name.text = fmt.Sprint("g", len(f.names))
		name.vacant = len(f.names) > 0
		name.holder = name.add(name.founders)
		name.holder.digests[0] = 0
		name.holder.size = len(name.founders)
		f.names = append(f.names, name)
	})
	return name
}

// add adds an incarnation. The caller holds the fleet's lock.
func (name *groupName) add(hosts []*node) *group {
	name.challenge()
	g := &group{
		name:    name,
		number:  len(name.incarnations),
		digests: map[uint64]uint64{},
		applied: map[uint64]int{},
		indexes: map[uint64]core.Index{},
		refused: map[uint64]bool{},
	}
	g.hosts = hosts
	g.removing = name.blindRemovals > 0
	name.incarnations = append(name.incarnations, g)
	return g
}

// challenge notes that a restore may set the existing replicas aside. If it fails, it must bring them back. The caller holds
// the fleet's lock.
func (name *groupName) challenge() {
	for _, g := range name.incarnations {
		g.challenged = true
	}
}

// beginCall notes a call that may end incarnations of a name, and give up the writes that they have acknowledged so far.
func (f *fleet) beginCall(name *groupName) (end func()) {
	f.locked(func() {
		name.calls++
		for _, g := range name.incarnations {
			g.late = false
		}
	})
	return func() { f.locked(func() { name.calls-- }) }
}

// candidates returns the incarnations that may have the name in the end. The caller holds the fleet's lock.
func (name *groupName) candidates() []*group {
	return slices.DeleteFunc(slices.Clone(name.incarnations), func(g *group) bool { return g.ended })
}

// certain returns the incarnation that has a name beyond doubt, or nil.
func (f *fleet) certain(name *groupName) (certain *group) {
	f.locked(func() {
		all := name.candidates()
		if len(all) == 1 && all[0].confirmed && !all[0].challenged && !all[0].removing && !all[0].void {
			certain = all[0]
		}
	})
	return certain
}

func (f *fleet) read(g *group) (s groupState) {
	f.locked(func() { s = g.groupState })
	return s
}

func (f *fleet) readName(name *groupName) (s nameState) {
	f.locked(func() { s = name.nameState })
	return s
}

func (f *fleet) holder(name *groupName) *group { return f.readName(name).holder }

func (f *fleet) allNames() (names []*groupName) {
	f.locked(func() { names = slices.Clone(f.names) })
	return names
}

// named returns the model of a name, or nil.
func (f *fleet) named(text string) *groupName {
	for _, name := range f.allNames() {
		if name.text == text {
			return name
		}
	}
	return nil
}

// allGroups returns all incarnations of all names.
func (f *fleet) allGroups() (all []*group) {
	f.locked(func() {
		for _, name := range f.names {
			all = append(all, name.incarnations...)
		}
	})
	return all
}

// live returns the holders of the names that have one. The first name is never removed.
func (f *fleet) live() (all []*group) {
	f.locked(func() {
		for _, name := range f.names {
			if !name.vacant {
				all = append(all, name.holder)
			}
		}
	})
	return all
}

// running returns the state machine of the replica that a host runs under a name, or nil.
func (f *fleet) running(h *host, name *groupName) (m *sequence) {
	if h == nil {
		return nil
	}
	s, err := h.Group(name.text)
	if err != nil {
		return nil
	}

	// A host does not announce that it has started a replica, so the handle is completed when it is first needed.
	var first bool
	f.locked(func() {
		m = h.replicas[serverenv.EnvOf(s).Audit]
		first = m.r.Server == nil
		if first {
			m.r.Server = s
			m.g.started = true
			name.recorded[h.p.Slot] = name.recorded[h.p.Slot] || (h.p.Alive() && m.g.number == 0)
		}
	})
	if first {
		m.r.Monitor()
	}
	return m
}

// membership returns the latest membership of a group that any replica has known to be committed.
func (f *fleet) membership(g *group) *core.Configuration {
	for _, n := range f.nodes {
		f.running(f.host(n), g.name)
	}

	var started []*sequence
	f.locked(func() {
		started = slices.DeleteFunc(slices.Clone(g.open), func(m *sequence) bool { return m.r.Server == nil })
	})
	for _, m := range started {
		m.noteMembership()
	}

	c := f.read(g).committed
	return &c
}

// noteMembership adds what a replica knows to its group's model.
func (m *sequence) noteMembership() {
	seat := m.env.Seat
	if seat == nil || seat.Replica == nil { // it has failed to start
		return
	}

	f, g, c := m.f, m.g, seat.Replica.View().Committed
	f.locked(func() {
		g.started = true
		if len(c.Voters) == 0 || (len(g.committed.Voters) > 0 && c.Index <= g.committed.Index) {
			return
		}
		g.committed = c.Clone()
		g.hosts = slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool {
			return !slices.ContainsFunc(c.Voters, func(id core.ReplicaID) bool { return f.nodeAt(c.Member(id).Address) == n })
		})
	})
}

// checkRemoval reports a violation if a replica is closed because its group was removed, and no call was meant to end that.
func (m *sequence) checkRemoval() {
	f, g, h := m.f, m.g, m.f.hostIn(m.r.Process)
	if h == nil || !m.r.Alive() || m.env.Seat == nil || m.env.Seat.Replica == nil {
		return
	}

	// A restore ends a group only after it has begun its own.
	mayEnd := g.parent != nil
	f.locked(func() {
		succeeded := g.number < len(g.name.incarnations)-1
		mayEnd = mayEnd || g.removing || (succeeded && (g.replacing || g.name.replacedByName))
	})
	if _, err := h.Group(g.name.text); errors.Is(err, multiraft.ErrRemoved) && !mayEnd {
		f.Fail(plan.NoLoss, fmt.Sprintf("%v is removed, although nobody has removed or replaced that group", m.r))
	}
}

// noteReplica notes whether a host has given up its replica, which must then never start again.
func (f *fleet) noteReplica(h *host, name *groupName) {
	g := f.holder(name)
	f.membership(g)

	ran := f.read(g).replicas[h.p.Slot].ran
	if slices.Contains(h.Groups(), name.text) {
		return
	}
	f.locked(func() {
		if h.p.Alive() && !g.challenged { // a Replace that fails brings the replica back
			g.replicas[h.p.Slot].gone = ran
		}
	})
}

// involves reports whether a group has had a replica or a member on a node. The caller holds the fleet's lock.
func (f *fleet) involves(g *group, n *node) bool {
	return g.replicas[n.Slot].opened != 0 || slices.Contains(g.hosts, n) ||
		slices.ContainsFunc(g.committed.Members, func(m core.Member) bool { return f.nodeAt(m.Address) == n })
}

// damage notes that a node loses data of a group. Three voters tolerate that on one host. The caller holds the fleet's lock.
func (f *fleet) damage(g *group, n *node) {
	if !f.involves(g, n) {
		return
	}

	g.damaged = append(without(g.damaged, n), n)
	if len(g.damaged) > 1 || len(g.committed.Voters) < 3 || !g.confirmed {
		g.excused = true
		if g.rolledBack {
			g.makeVoid()
		}
	}
}

// makeVoid ends the checks of a group. The caller holds the fleet's lock.
func (g *group) makeVoid() {
	g.void = true
	g.excused = true
	for _, m := range g.open {
		m.disregard()
	}
}

// forget notes that a node no longer knows what has happened to the names. The caller holds the fleet's lock.
func (f *fleet) forget(n *node) {
	for _, name := range f.names {
		name.forgotten = true
		name.recorded[n.Slot] = false
		name.stopped[n.Slot] = nil
		for _, g := range name.incarnations {
			g.ended = false // it may have been the only one to know
		}
	}
}

// mayFoundAgain reports whether nothing but ForbidFounding keeps the founders from founding a name a second time.
func (f *fleet) mayFoundAgain(name *groupName) bool {
	state := f.readName(name)
	return state.forgotten && !slices.ContainsFunc(name.founders, func(n *node) bool { return state.recorded[n.Slot] })
}

var (
	// errInjected is wrapped by the errors that the simulation itself gives to a host.
	errInjected = serversim.MachineError.Mark(errors.New("an injected error"))
	// errRefused is such an error that a second attempt would meet again.
	errRefused = fmt.Errorf("the simulation refuses this start with %w", errInjected)
)

// inject records that a state machine or a callback returns an error to its host, and returns that error.
func inject(p *serversim.Process, err error) error {
	p.Damage.Note(damage.MachineFailed)
	return err
}

// configure is multiraft.Config.Configure.
func (f *fleet) configure(h *host, text string, c *server.Config) error {
	p, name := h.p, f.named(text)
	switch {
	case h.intruder, h.refuses:
		return inject(p, errRefused)
	case name == nil && strings.HasSuffix(text, copySuffix) && !hasOriginal(p, c):
		return inject(p, errRefused)
	case name == nil:
		f.Fail(plan.Refusals, fmt.Sprintf("%v starts a replica of %q, which nobody has created", p, text))
		return inject(p, errRefused)
	}

	g := f.incarnation(p, name, c)
	if g == nil {
		if !f.readName(name).forgotten {
			f.Fail(plan.Forks, fmt.Sprintf("%v founds a second group %q", p, name))
		}
		return inject(p, errRefused)
	}

	c.ForbidFounding = f.mayFoundAgain(name)
	if len(c.Founding) == 0 || !c.ForbidFounding {
		f.checkStart(p, g, c)
	}
	if f.readName(name).unstartable == p.Node {
		c.Storage = func(core.Configuration) (replica.Storage, error) {
			return nil, inject(p, errRefused)
		}
	}

	c.SnapshotBytes = f.Plan.SnapshotBytes
	c.Limits = serversim.Limits(f.Plan.Tight)
	c.LeaseDriftPPM = serversim.ClockDriftPPM
	c.CompareInterval = time.Second
	c.ClusterVersionMax = f.machine(p.Node).versionMax
	if f.Plan.Tight {
		c.Tick = 20 * time.Millisecond
	}

	m := f.newSequence(h, g, c)
	c.Machine = m
	return m.load()
}

// incarnation returns the model of a replica that is about to start, or nil if it founds a second group.
func (f *fleet) incarnation(p *serversim.Process, name *groupName, c *server.Config) (g *group) {
	forbidden := f.mayFoundAgain(name)
	stranger := func(m core.Member) bool { return !slices.Contains(name.founding, m.Address) }
	sameFounders := len(c.Founding) == len(name.founding) && !slices.ContainsFunc(c.Founding, stranger)

	f.locked(func() {
		g = f.incarnations[c.Cluster]
		switch founded := name.incarnations[0]; {
		case g != nil:
			for g.parent != nil && c.ID <= g.inherited && c.ID != g.survivor {
				g = g.parent
			}
			return
		case len(c.Founding) == 0:
			g = name.add([]*node{p.Node})
			g.bornAt = p
		case founded.cluster == 0:
			g = founded
		case sameFounders && (founded.confirmed || forbidden):
			// Wiped founders arrive at another cluster ID. Their replicas must not start, so the checks of the first
			// group apply.
			g = founded
			return
		default:
			return
		}
		g.cluster = c.Cluster
		f.incarnations[c.Cluster] = g
	})
	return g
}

// checkStart reports a violation if a replica starts that its host has given up or stopped.
func (f *fleet) checkStart(p *serversim.Process, g *group, c *server.Config) {
	var before placedReplica
	var revived bool
	f.locked(func() {
		if !p.Alive() {
			return
		}

		// A learner may have met only its leader. If both disks are lost, it looks new, and no quorum has depended on it.
		placed := &g.replicas[p.Slot]
		isLearner := g.committed.Has(c.ID) && !g.committed.Votes(c.ID)
		if isLearner && placed.gone == c.ID && placed.lost && len(g.damaged) > 1 {
			placed.gone--
		}

		before = *placed
		stopped := g.name.stopped[p.Slot]
		revived = !g.void && (c.ID <= before.gone || c.ID < before.ran ||
			(stopped != nil && stopped.g == g && stopped.r.Config.ID == c.ID))
		placed.opened = c.ID
	})
	if revived {
		f.Fail(plan.Forks, fmt.Sprintf("%v starts replica %d of %v, which was deleted or stopped there: %+v", p, c.ID, g, before))
	}
}
