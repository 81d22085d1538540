package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/server"
)

// This file has the procedures in which hosts are lost, come back, or have their files tampered with.

// loseDisk restarts a host on an empty disk.
func (s *step) loseDisk() {
	o, n := s.begin(nil), s.Node
	defer o.end()

	up := o.handle(n, serversim.PowerOff)
	o.wipe(n)
	sleep(o.Context(), s.For/4)
	up()

	if s.Is("by-drain") { // whatever it misses is left to Move
		o.rebuildHost(n, o.pick(o.nodes))
	}
	o.repair()
}

// loseJournal deletes or damages a host's journal after a power loss.
func (s *step) loseJournal() {
	o, n := s.begin(nil), s.Node
	defer o.end()
	if o.Plan.Replicas < 3 {
		return
	}

	up := o.handle(n, serversim.PowerOff)
	for _, g := range o.allGroups() {
		o.loseEntries(g, n)
	}
	disk := n.CurrentDisk()
	logs := disk.Logs()
	if journal := logs[hardware.JournalPath]; journal != nil && s.Is("damaged") {
		o.damageFile(journal)
	} else {
		delete(logs, hardware.JournalPath)
	}
	disk.SetLogs(logs)
	sleep(o.Context(), s.For/4)
	up()
	o.repair()
}

// loseHosts loses any number of hosts but all. The groups without a quorum are restored or rescued on the others, all at once.
func (s *step) loseHosts() {
	o := s.begin(nil)
	defer o.end()
	o.introduce()
	groups := o.live()
	var backups sync.WaitGroup
	for _, g := range groups {
		backups.Go(func() { o.backUp(g.name) })
	}
	backups.Wait()

	lost := o.pickSome(o.nodes, 1+o.IntN(len(o.nodes)-1))
	o.Logf("%v are lost", lost)
	bringBack := s.takeAway(o, lost)

	var restores, returns sync.WaitGroup
	back := make(chan struct{})
	for _, g := range groups {
		restores.Add(1)
		returns.Go(func() {
			s.recoverGroup(o, g, lost, func() {
				restores.Done()
				<-back
			})
		})
	}
	restores.Wait()
	sleep(o.Context(), s.For)
	bringBack()
	close(back)
	returns.Wait()
	o.repair()
}

// cutOff separates some hosts from the others.
func (f *fleet) cutOff(side []*node) (heal func()) {
	var undo engine.Undo
	for _, n := range side {
		for _, other := range without(f.nodes, side...) {
			undo.Add(f.Network.Cut(streams.Site(n.Slot), streams.Site(other.Slot)))
			undo.Add(f.Network.Cut(streams.Site(other.Slot), streams.Site(n.Slot)))
		}
	}
	return undo.Run
}

// takeAway makes the hosts lost, in the form of the step.
func (s *step) takeAway(o *operation, lost []*node) (bringBack func()) {
	if s.Is("cut-off") {
		return o.cutOff(lost)
	}

	survivors := without(o.nodes, lost...)
	var undo engine.Undo
	for _, n := range lost {
		undo.Add(n.Down(serversim.PowerOff))
	}
	if s.Is("down") {
		return undo.Run
	}

	// The wiped hosts repeat every Create while nobody can tell them better.
	defer o.ImpairAll()()
	for _, n := range survivors {
		defer n.Down(serversim.Kill)()
	}
	for _, n := range lost {
		release := o.handle(n, serversim.PowerOff)
		o.wipe(n)
		release()
	}
	undo.Run()
	sleep(o.Context(), s.For+2*time.Second)
	return func() {}
}

// recoverGroup does what the manual says for one group after the loss of hosts. It calls awaitReturn once.
func (s *step) recoverGroup(o *operation, old *group, lost []*node, awaitReturn func()) {
	name, hosts := old.name, o.read(old).hosts
	left := without(hosts, lost...)
	if 2*len(left) > len(hosts) {
		awaitReturn()
		return
	}

	if s.Is("rescued") && len(left) > 0 {
		o.rescue(old, left[0])
		awaitReturn()
		o.addVoter(o.holder(name), o.pick(without(o.nodes, left[0])))
		return
	}

	var removal sync.WaitGroup
	var away atomic.Bool // the old majority cannot be reached
	away.Store(!s.Is("wiped"))
	if s.Is("removed-first") && len(left) > 0 && o.mayRemove(name) {
		removal.Go(func() {
			err := o.callAt(left[0], fmt.Sprintf("Remove(%v)", name), 20*time.Second, func(ctx context.Context, h *host) error {
				return o.remove(ctx, h, name)
			})
			if err == nil && away.Load() && o.alone() {
				o.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has removed %v without reaching its majority", left[0], old))
			}
		})
		sleep(o.Context(), s.For)
	}
	survivors := o.pickSome(without(o.nodes, lost...), o.Plan.Replicas)
	o.insistOnRestore(restoration{name: name, backup: o.latestBackup(name), hosts: survivors, replaces: true})

	forked := s.Is("cut-off") && o.writeAt(o.pick(without(hosts, left...)), old) == nil
	away.Store(false)
	awaitReturn()
	removal.Wait()
	if forked {
		o.awaitReport(name.text, lost, "fenced")
	}
}

func (f *fleet) writeAt(n *node, g *group) error {
	return f.callAt(n, fmt.Sprint("a write to ", g), time.Second, func(ctx context.Context, h *host) error {
		return f.submit(ctx, h, g, 0)
	})
}

// groupsAt returns the groups that have a voter on a node.
func (f *fleet) groupsAt(n *node) []*group {
	return slices.DeleteFunc(f.live(), func(g *group) bool { return !slices.Contains(f.read(g).hosts, n) })
}

// degradeHost makes a host fall behind while it stays connected, which must be reported.
func (s *step) degradeHost() {
	o, n := s.begin(nil), s.Node
	defer o.end()
	if s.Is("hung") {
		o.hang(n)
		return
	}

	image := o.image(n)
	sleep(o.Context(), s.For/2)
	for _, g := range o.groupsAt(n) {
		_ = o.writeAt(n, g) // the clients may have written nothing
	}
	up := o.handle(n, serversim.PowerOff)
	o.rollBack(n, image)
	up()

	for _, g := range o.groupsAt(n) {
		o.await(fmt.Sprintf("a report of %v, or its recovery", g), func(ctx context.Context) error {
			if !o.alone() || o.read(g).void || o.reported(ctx, g.name.text, []*node{n}, "failed") == nil {
				return nil
			}
			return o.groupConverged(ctx, g)
		})
	}
	o.rebuildHost(n, o.pick(o.nodes))
	o.repair()
}

func (o *operation) hang(n *node) {
	if o.Plan.Replicas < 3 {
		return
	}
	if o.awaitCalm() {
		o.awaitConvergence(nil)
	}

	defer n.CurrentDisk().Begin(hardware.Stalled)()
	for _, g := range o.groupsAt(n) {
		o.await(fmt.Sprint("a write to ", g), func(context.Context) error { return o.writeAt(o.pick(without(o.nodes, n)), g) })
	}
	for _, g := range o.groupsAt(n) {
		o.awaitReport(g.name.text, o.nodes, "stalled", "degraded", "member_down", "refusing_writes")
	}
	sleep(o.Context(), time.Second)
}

// moveHosts restarts one host, or all at once, at new addresses. One alone must announce that by itself.
func (s *step) moveHosts() {
	o := s.begin(nil)
	defer o.end()
	moving := o.nodes
	if s.Is("one") {
		moving = []*node{s.Node}
	}

	before := addresses(moving)
	var start engine.Undo
	for _, n := range moving {
		start.Add(o.handle(n, s.Ending()))
		n.Readdress()
	}
	sleep(o.Context(), min(s.For/4, time.Second))
	start.Run()

	switch {
	case s.Is("all"):
		// Unlike Locate, Placement passes over a host that a fault has kept from answering.
		began := o.Now()
		o.introduce()
		if !o.CalmSince(began) && o.awaitCalm() {
			o.introduce()
		}
	case s.Is("all-located"):
		at := o.pick(moving)
		for _, n := range without(moving, at) {
			o.insist(fmt.Sprintf("Locate(%v)", n), []*node{at}, func(ctx context.Context, h *host) error {
				return o.accepted(h, h.Locate(ctx, before[n.Slot], n.Address()))
			})
		}
	}
	o.awaitConvergence(nil)
}

// copyHost runs a host and a copy of its disk at once. The one that comes second must be refused.
func (s *step) copyHost() {
	o, n := s.begin(nil), s.Node
	defer o.end()
	began := o.Now()

	image := o.image(n)
	address := o.NewPeerAddress()
	if !s.Is("beside") { // the copy becomes the host, and the original returns
		sleep(o.Context(), s.For/4)
		up := o.handle(n, serversim.ShutDown)
		original := o.image(n)
		if s.Is("outdated") {
			o.rollBack(n, image)
		}
		image = original
		address = n.Readdress()
		up()
		sleep(o.Context(), time.Second+s.For/4)
	}

	known := len(o.groupsAt(n)) > 0 && o.Plan.Replicas > 1
	err := o.intrude(n, image, address)
	refused := errors.Is(err, server.ErrDirectory)
	if !refused && known && o.alone() && o.CalmSince(began) && o.Context().Err() == nil {
		o.Fail(plan.Refusals, fmt.Sprintf("a second process on a copy of %v was not refused: %v", n, err))
	}

	if !refused && s.Is("beside") { // the copy has taken the host's place, and has been given up
		up := o.handle(n, serversim.PowerOff)
		o.wipe(n)
		n.Readdress()
		up()
	} else if !o.alone() { // it may have met the other process as an older copy
		n.Down(serversim.ShutDown)()
	}
	o.repair()
}

// intrude runs a second process on an image of a node's disk for a while, and returns the error of its start. It is given no
// state machines: nothing is promised about a group in which two replicas have the same ID.
func (f *fleet) intrude(original *node, image diskImage, address string) error {
	return original.RunTwin(address, 2*time.Second, func(d *hardware.Disk) { d.Load(image.Image) })
}

// copySuffix ends the name of a copied directory. fleet.configure fails if a host starts it.
const copySuffix = "-copy"

// hasOriginal reports whether a host still has the replica whose copy has the settings c.
func hasOriginal(p *serversim.Process, c *server.Config) bool {
	dir := strings.TrimSuffix(c.Dir, copySuffix)
	var record struct {
		State   string
		Cluster core.ClusterID
		ID      core.ReplicaID
	}
	if json.Unmarshal(p.System.Peek(dir+".json"), &record) != nil || p.System.Peek(filepath.Join(dir, "replica.json")) == nil {
		return false
	}
	return record.Cluster == c.Cluster && record.ID == c.ID && (record.State == "running" || record.State == "stopped")
}

// copyGroup copies a replica's directory beside it, and deletes the copy once its host has reported it.
func (s *step) copyGroup() {
	name := s.selectedName()
	o := s.begin(name)
	defer o.end()
	o.awaitConvergence(name)

	n := o.pick(o.read(o.holder(name)).hosts)
	from := "/groups/" + name.text
	to := from + copySuffix
	restartWith := func(change func(diskImage)) {
		defer o.handle(n, s.Ending())()
		edit(n, change)
	}

	restartWith(func(i diskImage) {
		if i.Files[from+"/replica.json"] != nil && i.Logs[from+"/log"] != nil {
			i.Files[to+"/replica.json"] = i.Files[from+"/replica.json"]
			i.Logs[to+"/log"] = i.Logs[from+"/log"].Clone()
		}
	})
	o.awaitReport(name.text+copySuffix, []*node{n}, "refused")
	sleep(o.Context(), s.For)
	restartWith(func(i diskImage) { i.deleteBelow(to) })
}

// expireRemoved lets a day pass on a host's wall clock. The replicas that it has set aside must be deleted, except those that
// it reports as fenced, and its backups must stay.
func (s *step) expireRemoved() {
	f := s.fleet
	if !serversim.Exact || f.Plan.Secure { // the wall clock is real, or certificates would expire
		return
	}
	keeping := func() []*node {
		return slices.DeleteFunc(slices.Clone(f.nodes), func(n *node) bool { return len(setAside(n)) == 0 })
	}
	if len(keeping()) == 0 {
		s.Then(plan.MoveGroup, s.Node, s.For)
		f.AwaitRecovery()
	}
	if len(keeping()) == 0 {
		return
	}

	n := f.pick(keeping())
	alarms := slices.DeleteFunc(f.allNames(), func(name *groupName) bool {
		return f.reported(f.Context(), name.text, []*node{n}, "fenced") != nil
	})
	for _, g := range f.allGroups() {
		f.locked(func() { g.replicas[n.Slot].lost = true })
	}

	const day, sweepInterval = 25 * time.Hour, 30 * time.Second
	n.MoveWallClock(day)
	defer n.MoveWallClock(-day)
	f.Await(fmt.Sprint("the expiry of the removed replicas at ", n), func(context.Context) error {
		for _, item := range setAside(n) {
			text, _, _ := strings.Cut(item, ".")
			if !strings.HasSuffix(item, ".fenced") || !slices.Contains(alarms, f.named(text)) {
				return serversim.Delayed(fmt.Errorf("it still has %s", item), sweepInterval)
			}
		}
		return nil
	})

	for _, name := range alarms {
		if !slices.ContainsFunc(setAside(n), func(item string) bool { return strings.HasPrefix(item, name.text+".") }) {
			f.Fail(plan.NoLoss, fmt.Sprintf("%v has deleted its fenced replica of %v", n, name))
		}
	}
	f.checkRetained(n)
}
