package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
)

// This file treats the hosts as an orchestrator such as Kubernetes does: a disk outlives its processes, and an address does
// not.

// addressPool holds the addresses that no node has. The fleet's lock guards it.
type addressPool struct {
	users int      // the steps during which starts draw from it
	free  []string // the latest to be released is the last
}

// openPool makes every start draw its address, whatever has ended the process before it, until the result is called.
func (f *fleet) openPool() (closePool func()) {
	spare := f.NewPeerAddress()
	f.locked(func() {
		f.pool.users++
		f.pool.free = append(f.pool.free, spare)
	})
	return func() { f.locked(func() { f.pool.users-- }) }
}

// drawAddress chooses the address for the start that follows a process. Most often it is the one that was released last.
func (f *fleet) drawAddress(p *serversim.Process) {
	n := p.Node
	if n != f.nodes[p.Slot] { // a copy, which does not start again
		return
	}

	var address string
	lot, now := f.IntN(6), f.Now()
	f.locked(func() {
		free := f.pool.free
		if f.pool.users == 0 || len(free) == 0 || lot == 0 {
			return
		}
		at := len(free) - 1
		if lot == 1 {
			at = 0
		}
		address = free[at]
		f.pool.free = slices.Delete(free, at, at+1)
		if m := &f.machines[n.Slot]; m.rescheduledAt == 0 {
			m.rescheduledAt = now
		}
	})
	if address != "" {
		old := n.MoveTo(address)
		f.locked(func() { f.pool.free = append(f.pool.free, old) })
	}
}

// orchestration is a step in which hosts are rescheduled while a job makes a call.
type orchestration struct {
	*operation
	step *step
	g    *group  // that the job is about
	near []*node // the hosts that the job can reach
	far  []*node // the others
}

// reschedule restarts hosts at addresses that others have had, before and during a job. Afterwards every group must serve
// without any remedy.
func (s *step) reschedule() {
	name := s.selectedName()
	o := &orchestration{operation: s.begin(nil), step: s, near: s.fleet.nodes}
	defer o.end()
	o.introduce()
	o.g = o.holder(name)
	job := o.prepareJob()

	restore := o.ImpairAll()
	closePool := o.openPool()
	heal := func() {}
	if s.Is("partitioned") {
		heal = o.partition()
	}
	job()
	o.writeEverywhere()
	heal()
	closePool()
	restore()

	o.introduce() // all of a host's addresses for the others may be out of date
	for _, name := range o.allNames() {
		o.await(fmt.Sprint("an election in ", name), func(ctx context.Context) error { return o.serves(ctx, name) })
	}
	o.locked(o.overlap) // the job may have left its work unfinished
}

// partition cuts off a majority of the group's voters, or any one host.
func (o *orchestration) partition() (heal func()) {
	voters := o.read(o.g).hosts
	o.far = o.pickSome(voters, len(voters)/2+1)
	if o.step.Is("drain") || o.step.Is("move") || o.step.Is("rebuild") || len(o.far) == len(o.nodes) {
		o.far = o.pickSome(o.nodes, 1)
	}
	o.near = without(o.nodes, o.far...)
	o.Logf("%v are cut off", o.far)
	return o.cutOff(o.far)
}

// restart ends a node's process. The next one may be killed too, before its start has finished.
func (o *orchestration) restart(n *node) {
	o.handle(n, serversim.Ending(o.IntN(3)))()
	if o.IntN(6) == 0 {
		sleep(o.Context(), serversim.RestartDelay+o.moment(20))
		o.handle(n, serversim.PowerOff)()
	}
	sleep(o.Context(), serversim.AnyOf(o.World, []time.Duration{o.moment(20), 400 * time.Millisecond, 1500 * time.Millisecond}))
}

// shuffle restarts a host, and then another one, which tends to get its address.
func (o *orchestration) shuffle(first *node) {
	o.restart(first)
	if others := without(o.near, first); len(others) > 0 {
		o.restart(o.pick(others))
	}
}

// rollOut restarts the hosts one at a time, with a setting that is wrong or right.
func (o *orchestration) rollOut(nodes []*node, wrong bool) {
	for _, n := range nodes {
		o.locked(func() { o.machines[n.Slot].misconfigured = wrong })
		o.restart(n)
	}
}

// prepareJob does what precedes the step's job, and returns that.
func (o *orchestration) prepareJob() (job func()) {
	s, name := o.step, o.g.name
	switch {
	case s.Is("move"):
		return o.moveJob
	case s.Is("drain"):
		return o.drainJob
	case s.Is("rebuild"):
		return o.rebuildJob
	case s.Is("drill"):
		return o.prepareDrill()
	case s.Is("remove") && o.mayRemove(name):
		o.leaveFormerMember()
		return o.removeJob
	case s.Is("remove"), s.Is("replace"):
		o.leaveFormerMember()
		o.backUp(name)
		return o.replaceJob
	}

	return func() {
		nodes := o.pickSome(o.nodes, 3+o.IntN(len(o.nodes)))
		o.rollOut(nodes, true)
		o.rollOut(nodes, false)
	}
}

// leaveFormerMember may move a replica, so that a host has a record of the group, and no vote.
func (o *orchestration) leaveFormerMember() {
	voters := o.read(o.g).hosts
	spare := without(o.nodes, voters...)
	if len(spare) == 0 || o.IntN(3) == 0 {
		return
	}

	from, to := o.pick(voters), o.pick(spare)
	o.insist(fmt.Sprintf("Move(%v, %v, %v)", o.g, from, to), voters, func(ctx context.Context, h *host) error {
		return o.move(ctx, h, o.g.name, from.Address(), to.Address())
	})
	o.membership(o.g)
}

// jobTimeout is enough for a call to pass over the hosts that are silent.
const jobTimeout = 8 * time.Second

// repeat makes a call while meanwhile runs. Its host may crash at any point, and the job may lose the result. It then makes
// the call again.
func (o *orchestration) repeat(what string, at *node, call func(context.Context, *host) error, meanwhile func()) {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(meanwhile)

	for range 3 {
		if o.host(at) == nil {
			sleep(o.Context(), 1500*time.Millisecond)
		}
		if o.IntN(3) == 0 {
			delay := o.moment(120)
			others.Go(func() {
				sleep(o.Context(), delay)
				o.restart(at)
			})
		}

		err := o.callAt(at, what, jobTimeout, call)
		o.writeEverywhere()
		if o.IntN(3) == 0 || (err == nil && o.IntN(2) == 0) {
			return
		}
	}
}

// writeEverywhere tries a write to each incarnation of the job's name, on either side of the partition.
func (o *orchestration) writeEverywhere() {
	var writes sync.WaitGroup
	for _, n := range o.nodes {
		if m := o.running(o.host(n), o.g.name); m != nil {
			writes.Go(func() { _ = o.writeAt(n, m.g) }) // submit judges the answer
		}
	}
	writes.Wait()
}

// moveJob moves a replica to a host that fails around the time at which it gets that.
func (o *orchestration) moveJob() {
	voters := o.read(o.g).hosts
	spare := without(o.near, voters...)
	if len(spare) == 0 || len(o.near) < 2 {
		o.shuffle(o.pick(o.nodes))
		return
	}

	from, to := o.pick(voters), o.pick(spare)
	opened := o.read(o.g).replicas[to.Slot].opened
	call := func(ctx context.Context, h *host) error {
		return o.move(ctx, h, o.g.name, from.Address(), to.Address())
	}
	o.repeat(fmt.Sprintf("Move(%v, %v, %v)", o.g, from, to), o.pick(without(o.near, to)), call, func() {
		for end := o.Now() + patience; o.Now() < end && o.read(o.g).replicas[to.Slot].opened == opened; {
			if !sleep(o.Context(), o.Plan.Latency+o.Plan.SyncTime) {
				return
			}
		}
		heal := o.cutOff([]*node{to})
		sleep(o.Context(), o.moment(40))
		up := o.handle(to, serversim.PowerOff)
		heal()
		next := without(o.near, to)
		if len(spare) > 1 { // only a host without a replica can take the target's place
			next = without(spare, to)
		}
		o.restart(o.pick(next))
		sleep(o.Context(), o.step.For+patience)
		up()
	})
}

// drainJob drains a host by its ID. The host is rescheduled meanwhile, and may then stay down.
func (o *orchestration) drainJob() {
	n := o.pick(o.read(o.g).hosts)
	h := o.host(n)
	if h == nil || len(without(o.near, n)) == 0 {
		return
	}
	id := h.Status(o.Context()).ID
	var leaving []departure
	for _, name := range o.allNames() {
		if o.running(h, name) != nil {
			leaving = append(leaving, o.departureFromDisk(name, n))
		}
	}

	meanwhile := func() { o.shuffle(n) }
	if o.IntN(2) == 0 { // its replicas cannot record the new address
		o.rollOut([]*node{n}, true)
		o.locked(func() { o.machines[n.Slot].misconfigured = false })
		next := o.pick(without(o.near, n))
		for range 2 { // it takes the address, and passes it on
			o.restart(next)
			sleep(o.Context(), time.Second)
		}
		defer o.handle(n, serversim.PowerOff)()
		meanwhile = func() {}
	}
	call := func(ctx context.Context, h *host) error { return o.drainHost(ctx, h, n, id, leaving) }
	o.repeat(fmt.Sprintf("DrainHost(%v)", n), o.pick(without(o.near, n)), call, meanwhile)
}

// rebuildJob wipes a host, which tends to return at another address, and rebuilds it. The job may have begun before the host
// is rescheduled again.
func (o *orchestration) rebuildJob() {
	n := o.pick(o.read(o.g).hosts)
	if len(without(o.near, n)) == 0 {
		return
	}
	at := o.pick(without(o.near, n))
	former := n.Address()

	up := o.handle(n, serversim.PowerOff)
	var lost []departure
	for _, name := range o.allNames() {
		lost = append(lost, o.departureFromDisk(name, n))
	}
	o.wipe(n)
	up()
	sleep(o.Context(), 2*time.Second)

	if o.IntN(2) == 0 {
		_ = o.callAt(at, fmt.Sprintf("Move(%v, %v, %[2]v)", o.g, n), o.moment(120), func(ctx context.Context, h *host) error {
			return o.move(ctx, h, o.g.name, former, n.Address()) // it may be given up
		})
		o.restart(n)
	}
	call := func(ctx context.Context, h *host) error { return o.rebuild(ctx, h, n, lost) }
	o.repeat(fmt.Sprintf("Drain(%v, %[1]v)", n), at, call, func() {})
}

// reuseVoterAddress reschedules a voter, preferably one that is cut off, and then a host on the job's side. It returns the
// host for the job.
func (o *orchestration) reuseVoterAddress() (at *node) {
	voters := o.read(o.g).hosts
	if len(o.far) > 0 {
		o.shuffle(o.pick(o.far))
	} else {
		o.shuffle(o.pick(voters))
	}
	sleep(o.Context(), 2*time.Second)

	if reachable := without(voters, o.far...); len(reachable) > 0 {
		return o.pick(reachable)
	}
	return o.pick(o.near)
}

func (o *orchestration) removeJob() {
	call := func(ctx context.Context, h *host) error { return o.removeGroup(ctx, h, o.g) }
	what := fmt.Sprintf("RemoveGroup(%v)", o.g)
	if o.IntN(2) == 0 {
		call = func(ctx context.Context, h *host) error { return o.remove(ctx, h, o.g.name) }
		what = fmt.Sprintf("Remove(%v)", o.g.name)
	}
	o.repeat(what, o.reuseVoterAddress(), call, func() {})
}

func (o *orchestration) replaceJob() {
	at := o.reuseVoterAddress()
	hosts := append(o.pickSome(without(o.near, at), o.Plan.Replicas-1), at)
	r := restoration{o.g.name, o.latestBackup(o.g.name), hosts, true}
	call := func(ctx context.Context, h *host) error { return o.replaceGroup(ctx, h, o.g, r) }
	o.repeat(fmt.Sprintf("ReplaceGroup(%v, %v)", o.g, hosts), at, call, func() {})
}

// prepareDrill restores a backup under the group's name on a host that is cut off. The job removes that again. The host may
// be a new one, which hears of the live group only between two attempts of the job.
func (o *orchestration) prepareDrill() (job func()) {
	name := o.g.name
	spare := without(o.nodes, o.read(o.g).hosts...)
	if len(spare) == 0 {
		return o.moveJob
	}

	at := o.pick(spare)
	r := restoration{name: name, backup: o.backUp(name), hosts: []*node{at}}
	restore := o.Impair(at.Slot)
	heal := o.cutOff(r.hosts)
	isNew := o.IntN(2) == 0
	if isNew {
		up := o.handle(at, serversim.PowerOff)
		o.wipe(at)
		up()
		sleep(o.Context(), 2*time.Second)
	}
	_ = o.callAt(at, r.String(), restoreTimeout, func(ctx context.Context, h *host) error { // it may fail
		defer o.beginCall(name)()
		return h.Restore(ctx, name.text, r.reader(), at.Address())
	})
	drill := o.running(o.host(at), name)
	defer restore()
	defer heal()
	if drill == nil || drill.g == o.g {
		return func() {}
	}

	what := fmt.Sprintf("RemoveGroup(%v)", drill.g)
	call := func(ctx context.Context, h *host) error { return o.removeGroup(ctx, h, drill.g) }
	if isNew {
		_ = o.callAt(at, what, jobTimeout, call) // the job loses the result
	}
	return func() {
		sleep(o.Context(), 2*time.Second) // the others reach the host
		o.repeat(what, at, call, func() { o.shuffle(o.pick(o.nodes)) })
	}
}

// serves returns nil if some incarnation of a name has a leader, or none needs to have one.
func (f *fleet) serves(ctx context.Context, name *groupName) error {
	state := f.read(f.holder(name))
	if f.readName(name).vacant || state.excused || !state.confirmed {
		return nil
	}

	errs := []error{errors.New("no replica serves")}
	for _, n := range f.nodes {
		h := f.host(n)
		if m := f.running(h, name); m != nil {
			err := m.r.Server.Barrier(ctx)
			if err == nil {
				return nil
			}
			errs = append(errs, fmt.Errorf("%v: %w", m.r, err))
		}
	}
	return errors.Join(errs...)
}
