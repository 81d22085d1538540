package serversim

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
)

func (s *step) diskStall() { s.last(s.node.currentDisk().Begin(hardware.Stalled)) }

func (s *step) diskFull() {
	shortage := hardware.Full
	if s.is("copy-on-write") {
		shortage = hardware.FullCopyOnWrite
	}
	defer s.node.currentDisk().Begin(shortage)()

	s.provoke()
	s.last(s.node.checkReportsFullDisk)
}

func (s *step) descriptors() {
	if s.is("sockets-too") {
		defer s.world.Network.Exhaust(s.site())()
	}
	s.last(s.node.currentDisk().Begin(hardware.NoDescriptors))
}

func (s *step) diskError() {
	f := hardware.Failure{
		Disk:   s.node.currentDisk(),
		Volume: s.volume(),
		Err:    s.errno(),
		Odds:   3,
		Extent: byForm(s, map[string]hardware.Extent{
			"once": hardware.Once, "same-site": hardware.SameSite, "from-then-on": hardware.WholeVolume,
			"many-sites": hardware.OtherSites,
		}),
	}
	switch {
	case s.is("state"): // it has only a few sites
		f.Odds = 2
	case s.is("restart") && !s.is("many-sites"): // a start has dozens
		f.Odds = 20
	}
	defer s.world.injector.Begin(f)()

	if s.is("state") || s.is("snapshots") { // these volumes are idle between snapshots
		s.startSnapshot()
	}
	s.provoke()
	s.last()
}

func (s *step) flakyDisks() {
	odds := 4 << s.world.IntN(3)
	s.last(s.world.injector.Begin(hardware.Failure{Err: s.errno(), Extent: hardware.OtherSites, Odds: odds, Rare: true}))
}

// flakyStart restarts a machine on a disk that fails. Each start gets further than the one before, because the sites that it
// has passed become unlikely to fail.
func (s *step) flakyStart() {
	f := hardware.Failure{Disk: s.node.currentDisk(), Err: s.errno(), Extent: hardware.OtherSites, Odds: 2 << s.world.IntN(2)}
	defer s.world.injector.Begin(f)()

	s.node.down(s.ending())()
	Sleep(s.world.Context(), 10*restartDelay)
	s.last()
}

func (s *step) errno() syscall.Errno {
	return byForm(s, map[string]syscall.Errno{"eio": syscall.EIO, "enospc": syscall.ENOSPC, "emfile": syscall.EMFILE})
}

func (s *step) volume() func(path string) bool {
	if s.is("state") && !s.world.Plan.Durable { // its snapshots hold the state
		return hardware.IsSnapshot
	}
	return byForm(s, map[string]func(string) bool{
		"any-file": nil, "log": hardware.IsLog, "snapshots": hardware.IsSnapshot, "state": hardware.IsState,
		"metadata": hardware.IsMetadata,
	})
}

// provoke gives a faulty disk other work than the steady small writes of the clients.
func (s *step) provoke() {
	s.hit.Begun()
	switch {
	case s.is("burst"):
		s.burst()
	case s.is("backlog"): // several rounds of replication wait for the disk, and reach it as one batch
		defer s.node.currentDisk().Begin(hardware.Stalled)()
		s.writeLarge(8, 4*(s.world.Plan.Latency+s.world.Plan.SyncTime))
	case s.is("snapshot"):
		s.startSnapshot()
	case s.is("restart"):
		s.node.down(ending(s.world.IntN(3)))()
	}
}

func (s *step) startSnapshot() {
	s.world.Go(func() { s.replica().attempt((*Replica).takeSnapshot) })
}

// burst sends writes of all sizes in quick succession, so that they share batches, and together fill a segment or two.
func (s *step) burst() { s.writeLarge(12, s.world.Plan.SyncTime/3) }

// writeLarge starts writes at random members, with a random pause after each.
func (s *step) writeLarge(count int, pauseMax time.Duration) {
	w := s.world
	for range count {
		replicas := replicasOf(s.set)
		if len(replicas) == 0 || w.ReadOnly() {
			return
		}

		r, bytes := anyOf(w, replicas), 1+w.IntN(48<<10>>w.IntN(3))
		w.Go(func() {
			ctx, cancel := context.WithTimeout(w.Context(), attemptTimeout)
			defer cancel()
			_ = s.set.fill(ctx, r, bytes) // it may be refused
		})
		Sleep(w.Context(), time.Duration(w.IntN(int(pauseMax)+1)))
	}
}

// readError makes reads of a member's log and snapshots fail, while it serves a backup and while it starts. The member may
// halt, or give up what it cannot read, and must then get that back from its peers.
func (s *step) readError() {
	w, c, n := s.world, s.cluster, s.node
	if len(c.members()) < 3 || !w.await("convergence before read errors", c.converged) {
		return
	}
	defer w.disturb(n.slot)()

	n.setTampered(true)
	end := w.injector.Begin(hardware.Failure{
		Disk: n.currentDisk(), Err: syscall.EIO, Extent: hardware.OtherSites, Odds: 5, Reads: true,
	})
	if r := s.replica(); r != nil {
		ctx, cancel := context.WithTimeout(w.Context(), attemptTimeout)
		_, _ = r.backUp(ctx, new(backupFile)) // it checks a backup that succeeds
		cancel()
	}
	n.down(ending(w.IntN(3)))()
	Sleep(w.Context(), 2*restartDelay+s.For/4)
	end()

	n.down(kill)() // the process may be about to halt
	n.setTampered(false)
	w.await(fmt.Sprint("the return of ", n), n.isDurable)
}

// checkReportsFullDisk reports a violation if the log or a snapshot has lacked space for a while, and the replica's
// status does not say so.
func (n *node) checkReportsFullDisk() {
	w, p := n.cluster.world, n.serving()
	if p == nil || p.spared.Swap(false) || p.system.RefusedFor() < time.Second {
		return
	}
	if st, err := p.Server.Status(w.Context()); err == nil && !st.Disk.Full && p.system.RefusedFor() >= time.Second {
		w.Fail(plan.TruthfulAnswers, fmt.Sprintf("%v has lacked disk space for %v, and does not report it", n, p.system.RefusedFor()))
	}
}
