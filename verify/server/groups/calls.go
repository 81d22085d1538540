package groups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/multiraft"
)

// Each function in this file makes one call of a multiraft.Host, and judges the result by the call's documentation. The
// verdicts hold whatever else happens meanwhile, because they rest on facts that only move one way: a replica ID that has left
// a group never returns, and neither does an incarnation that has lost its name.

// create calls Create with the name's founders.
func (f *fleet) create(ctx context.Context, h *host, name *groupName) error {
	before := f.certain(name)
	err := h.Create(ctx, name.text, name.founding...)
	if !h.p.Alive() {
		return err
	}

	// A host that has forgotten a group may find only the hosts that are left of it, or others at their addresses.
	exists := before != nil && before.number == 0 && before == f.certain(name) && !f.mayFoundAgain(name)
	misled := hasHad(h.p.Node, damage.Wiped|damage.RolledBack) && !slices.Equal(addresses(name.founders), name.founding)
	if !exists || misled || !isPermanent(err) {
		return err
	}

	const format = "%v has refused to repeat the creation of %v: %v"
	if errors.Is(err, multiraft.ErrInvalid) {
		h.p.Justify(plan.TruthfulAnswers, serversim.HostDeclines, format, h.p, name, err)
	} else {
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf(format, h.p, name, err))
	}
	return err
}

// createAgain repeats the creation of every group, as a program may at each start. That must not revive any replica.
func (f *fleet) createAgain(h *host) {
	for _, name := range f.allNames() {
		f.Go(func() {
			_ = h.call("Create", 4*time.Second, func(ctx context.Context) error { return f.create(ctx, h, name) }) // it may time out
		})
	}
}

// createRival calls Create with other founders, one of which knows the name. fleet.configure fails if that founds a group.
func (f *fleet) createRival(ctx context.Context, h *host, name *groupName) error {
	recorded := f.readName(name).recorded
	witnesses := slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool { return !recorded[n.Slot] })
	if len(witnesses) == 0 {
		return errors.New("no host is known to have the group")
	}

	first := f.pick(witnesses)
	founders := []*node{first, f.pick(without(f.nodes, first))}
	if slices.Equal(without(f.nodes, founders...), without(f.nodes, name.founders...)) {
		founders = founders[:1]
	}
	return h.Create(ctx, name.text, addresses(founders)...)
}

// departure is the members that a call must remove from a host.
type departure struct {
	g       *group
	members []core.Member
	// from is the node, if the call names it by an address. That leads to the node only until it draws another.
	from  *node
	began time.Duration
}

// departure returns the members of a name's incarnation at an address.
func (f *fleet) departure(name *groupName, from string) departure {
	g := f.certain(name)
	if g == nil {
		return departure{}
	}
	members := slices.Clone(f.membership(g).Members)
	members = slices.DeleteFunc(members, func(m core.Member) bool { return m.Address != from })
	return departure{g, members, f.nodeAt(from), f.Now()}
}

// departureFromDisk returns the member of a name's incarnation whose replica is on a node's disk, whatever its address is.
func (f *fleet) departureFromDisk(name *groupName, n *node) departure {
	g := f.certain(name)
	if g == nil {
		return departure{}
	}
	placed := f.read(g).replicas[n.Slot]
	members := slices.Clone(f.membership(g).Members)
	members = slices.DeleteFunc(members, func(m core.Member) bool { return m.ID != placed.ran || placed.lost })
	return departure{g: g, members: members}
}

// resolveTime is how long a call may take to find out which host has an address.
const resolveTime = 4 * time.Second

// checkDeparture reports a violation if one of the members has stayed although a call has succeeded.
func (f *fleet) checkDeparture(h *host, call string, d departure) {
	if d.g == nil || f.certain(d.g.name) != d.g || !h.p.Alive() {
		return
	}
	if d.from != nil {
		at := f.machine(d.from).rescheduledAt
		if at != 0 && at < d.began+resolveTime {
			return
		}
	}

	c := f.membership(d.g)
	for _, m := range d.members {
		if c.Has(m.ID) && (d.from == nil || c.Member(m.ID).Address == m.Address) {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s has succeeded at %v, and replica %d of %v is still a member at %q",
				call, h.p, m.ID, d.g, c.Member(m.ID).Address))
		}
	}
}

// move calls Move.
func (f *fleet) move(ctx context.Context, h *host, name *groupName, from, to string) error {
	leaving := f.departure(name, from)
	err := h.Move(ctx, name.text, from, to)
	stays := f.nodeAt(from) == f.nodeAt(to) // a sound replica under a former address
	if err == nil && !samePeer(from, to) && !stays {
		f.checkDeparture(h, "Move", leaving)
	}
	return err
}

func samePeer(a, b string) bool {
	a, _ = server.SplitAddress(a)
	b, _ = server.SplitAddress(b)
	return a == b
}

// drain calls Drain.
func (f *fleet) drain(ctx context.Context, h *host, from string, to ...string) error {
	var leaving []departure
	h.p.Damage.Note(damage.Drained)
	n := f.nodeAt(from)
	f.locked(func() { f.machines[n.Slot].drained = true })
	rebuilds := slices.ContainsFunc(to, func(target string) bool { return samePeer(target, from) })
	for _, name := range f.allNames() {
		d := f.departure(name, from)
		if hasHad(h.p.Node, damage.Wiped) { // it may not know which disks have had the address before
			d.members = f.departureFromDisk(name, n).members
		}
		if !rebuilds && !hasHad(h.p.Node, damage.RolledBack) {
			leaving = append(leaving, d)
		}
	}

	// Only its own host is certain to answer.
	held := map[string]*sequence{}
	if !rebuilds && from == h.p.Config.Address {
		for _, name := range f.allNames() {
			held[name.text] = f.readName(name).opened[h.p.Slot]
		}
	}

	if err := h.Drain(ctx, from, to...); err != nil {
		return err
	}
	for _, d := range leaving {
		f.checkDeparture(h, "Drain", d)
	}
	for _, text := range h.Groups() {
		if m := held[text]; m != nil && m == f.readName(m.g.name).opened[h.p.Slot] && h.p.Alive() {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has drained itself, and still holds its replica of %v", h.p, m.g))
		}
	}
	return nil
}

// rebuild calls Drain with a wiped node as its own target, which must replace the members that the node has lost.
func (o *operation) rebuild(ctx context.Context, h *host, n *node, lost []departure) error {
	p := n.Running()
	if p == nil {
		return fmt.Errorf("%v is down", n)
	}
	err := o.drain(ctx, h, p.Config.Address, p.Config.Address)
	if err != nil || !p.Alive() || !o.alone() || hasHad(h.p.Node, damage.Wiped|damage.RolledBack) {
		return err
	}

	// The address also stands for a host that has left it unheard, whose replicas the call then rebuilds instead.
	hasMoved := func(other *node) bool { return o.machine(other).rescheduledAt != 0 }
	if !slices.ContainsFunc(without(o.nodes, n, h.p.Node), hasMoved) {
		for _, d := range lost {
			o.checkDeparture(h, "A rebuild", d)
		}
	}
	return nil
}

// drainHost calls DrainHost with the ID that a node had while it ran the given replicas.
func (f *fleet) drainHost(ctx context.Context, h *host, n *node, id multiraft.HostID, leaving []departure) error {
	h.p.Damage.Note(damage.Drained)
	f.locked(func() { f.machines[n.Slot].drained = true })
	err := h.DrainHost(ctx, id, addresses(without(f.nodes, n))...)
	if err == nil && !hasHad(h.p.Node, damage.RolledBack) && !mayBeOutdated(n) {
		for _, d := range leaving {
			f.checkDeparture(h, "DrainHost", d)
		}
	}
	return err
}

// remove calls Remove, which may affect any incarnation that exists, and no later one.
func (o *operation) remove(ctx context.Context, h *host, name *groupName) error {
	defer o.beginCall(name)()
	blind := o.running(h, name) == nil
	outdated := mayBeOutdated(h.p.Node)
	var before []*group
	o.locked(func() {
		name.vacant = true
		before = slices.Clone(name.incarnations)
		for _, g := range before {
			g.removing = true
		}
		if blind {
			name.blindRemovals++
		}
	})

	err := h.Remove(ctx, name.text)

	var removed *group
	o.locked(func() {
		if blind {
			name.blindRemovals--
		}
		if err == nil && h.p.Alive() && len(name.incarnations) == 1 && !outdated {
			removed = before[0]
			removed.removed = true
			removed.ended = !name.forgotten
		}
	})
	if _, err := h.Group(name.text); removed != nil && !errors.Is(err, multiraft.ErrRemoved) && o.alone() {
		o.Fail(plan.Forks, fmt.Sprintf("%v has removed %v, and then answers %v", h.p, name, err))
	}
	return err
}

// removeGroup calls RemoveGroup, which must end one incarnation, and affect no other.
func (f *fleet) removeGroup(ctx context.Context, h *host, g *group) error {
	defer f.beginCall(g.name)()
	cluster := f.read(g).cluster
	f.locked(func() {
		for _, other := range g.name.incarnations {
			other.removing = other.removing || other.cluster == cluster // a rescue keeps the ID
		}
		g.name.vacant = g.name.vacant || g.name.holder.removing
	})

	err := h.RemoveGroup(ctx, g.name.text, cluster)
	f.locked(func() {
		if err == nil && h.p.Alive() && g.parent == nil {
			g.removed = true
			g.ended = !g.name.forgotten
		}
	})
	return err
}

// replaceGroup calls ReplaceGroup. However often that is repeated, it must end no other incarnation than old.
func (f *fleet) replaceGroup(ctx context.Context, h *host, old *group, r restoration) error {
	defer f.beginCall(r.name)()
	cluster := f.read(old).cluster
	f.locked(func() {
		r.name.challenge()
		for _, other := range r.name.incarnations {
			other.replacing = other.replacing || other.cluster == cluster
		}
	})

	err := h.ReplaceGroup(ctx, r.name.text, cluster, r.reader(), addresses(r.hosts)...)
	if err != nil || !h.p.Alive() {
		return err
	}

	var succeeded bool
	f.locked(func() {
		old.ended = !r.name.forgotten
		succeeded = slices.ContainsFunc(r.name.incarnations[old.number+1:], func(g *group) bool { return g.bornAt != nil })
	})
	if !succeeded {
		f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has replaced %v, and no new group has started", h.p, old))
	}
	return nil
}

// restoration is the arguments of Restore or Replace.
type restoration struct {
	name     *groupName
	backup   []byte
	hosts    []*node
	replaces bool
}

func (r restoration) reader() *bytes.Reader { return bytes.NewReader(r.backup) }

func (r restoration) String() string {
	if r.replaces {
		return fmt.Sprintf("Replace(%v, %v)", r.name, r.hosts)
	}
	return fmt.Sprintf("Restore(%v, %v)", r.name, r.hosts)
}

// restore calls Restore or Replace, which must begin a new incarnation with the state of the backup. Replace
// must end the others that its host knows.
func (o *operation) restore(ctx context.Context, h *host, r restoration) error {
	name, call := r.name, h.Restore
	if r.replaces {
		call = h.Replace
	}
	defer o.beginCall(name)()
	own := o.running(h, name)
	var earlier []*group
	o.locked(func() {
		name.replacedByName = name.replacedByName || r.replaces
		name.challenge()
		earlier = slices.Clone(name.incarnations)
	})

	err := call(ctx, name.text, r.reader(), addresses(r.hosts)...)
	if err != nil || !h.p.Alive() {
		return err
	}

	// An operation that is alone introduces the hosts, and calls Remove before a Restore or Replace after it.
	alone := o.alone()
	var born []*group
	o.locked(func() {
		for _, g := range earlier {
			g.ended = g.ended || alone || (r.replaces && own != nil && own.g == g)
		}
		born = slices.DeleteFunc(slices.Clone(name.incarnations[len(earlier):]), func(g *group) bool { return g.bornAt != h.p })
	})
	switch len(born) {
	case 0:
		o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has succeeded at %v, which has started no new group", r, h.p))
	case 1:
		o.confirmRestore(born[0], r)
	}
	return nil
}

func (o *operation) confirmRestore(g *group, r restoration) {
	_, snapshot, _ := bytes.Cut(r.backup, []byte("\n"))
	want, _ := readSequence(bytes.NewReader(snapshot)) // Replica.backUp has checked it
	voters := len(o.membership(g).Voters)
	alone := o.alone()
	if got := o.read(g); (got.base != want && !got.void) || (alone && voters != len(r.hosts)) {
		o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has succeeded with %d voters and the state %+v; the backup has %+v",
			r, voters, got.base, want))
	}

	o.locked(func() {
		g.confirmed = true
		g.name.holder = g
		g.name.vacant = g.removing
		if alone {
			g.size = voters
		}
	})
}

// stop calls Stop, after which the replica must not start until Resume; see fleet.checkStart.
func (f *fleet) stop(ctx context.Context, h *host, name *groupName) error {
	return h.inOrder(ctx, func() error {
		slot := h.p.Slot
		var before *sequence
		f.locked(func() {
			name.everPaused = true
			before = name.opened[slot]
		})
		if err := h.Stop(ctx, name.text); err != nil {
			return err
		}

		m := f.running(h, name)
		f.locked(func() {
			if h.p.Alive() && name.opened[slot] == before {
				name.stopped[slot] = before
			}
		})
		if m != nil && m == before && h.p.Alive() {
			f.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has stopped %v, and still runs it", h.p, name))
		}
		return nil
	})
}

// resume calls Resume, unless an operation keeps the replica stopped.
func (f *fleet) resume(ctx context.Context, h *host, name *groupName) error {
	return h.inOrder(ctx, func() error {
		var paused bool
		f.locked(func() {
			paused = name.pauses[h.p.Slot] > 0
			if !paused {
				name.stopped[h.p.Slot] = nil
			}
		})
		if paused {
			return errors.New("the operator keeps it stopped")
		}
		return h.Resume(ctx, name.text)
	})
}

func (h *host) inOrder(ctx context.Context, call func() error) error {
	select {
	case h.resuming <- struct{}{}:
		defer func() { <-h.resuming }()
		return call()
	case <-ctx.Done():
		return ctx.Err()
	}
}
