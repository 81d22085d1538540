package serversim

import (
	"context"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/streams"
)

// inject starts a fault, and returns when it has ended.
func (w *World) inject(s plan.Step, n *node) { w.injectAt(s, n, engine.Hit{}) }

// injectAt is like inject, for a fault that may have waited for its moment.
func (w *World) injectAt(s plan.Step, n *node, at engine.Hit) {
	c := n.cluster
	site, disk := streams.Site(n.slot), n.currentDisk()
	w.Logf("%s (variant %d) at %v for %v", s.Kind, s.Variant, n, s.For)
	var end engine.Undo
	defer n.checkIdentity()
	defer end.Run()
	if s.Kind == plan.Idle {
		defer w.beginIdle()()
		Sleep(w.Context(), s.For)
		return
	}
	if s.Kind == plan.ReadOnly {
		w.readOnly.Add(1)
		defer w.readOnly.Add(-1)
		Sleep(w.Context(), s.For)
		return
	}
	if s.Kind == plan.CommandsAtRunning {
		n.commandsAtRunning()
		return
	}
	if s.Kind == plan.Strangers {
		w.sendStrangers(n, s)
		return
	}
	if s.Kind != plan.ClockJump { // no service depends on the wall clock
		end.Add(w.impair(n.slot))
	}
	switch s.Kind {
	case plan.Crash:
		end.Add(n.down(kill))
	case plan.Restart: // of a host; that of a single replica is a procedure
		end.Add(n.down(shutDown))
	case plan.PowerLoss:
		if s.Variant%2 == 0 || s.On != "" {
			end.Add(n.down(powerOff))
			break
		}
		disk.Trap(1+w.IntN(8), func() {
			w.Logf("%v loses power while it changes a directory", n)
			if p := n.latest(); p != nil {
				p.kill(true)
			}
		})
		end.Add(func() { disk.Trap(0, nil) })
	case plan.Blackout:
		end.Add(w.impairAll())
		for _, n := range c.members() {
			end.Add(n.down(powerOff))
		}
	case plan.Isolate:
		for peer := range streams.Site(Slots) {
			if s.Variant%4 != 0 {
				end.Add(w.Network.Cut(site, peer))
			}
			if s.Variant%4 != 1 {
				end.Add(w.Network.Cut(peer, site))
			}
		}
	case plan.CutLink:
		other := c.target(s.Variant).slot
		end.Add(w.impair(other))
		end.Add(w.Network.Cut(site, streams.Site(other)))
		end.Add(w.Network.Cut(streams.Site(other), site))
	case plan.Freeze:
		if p := n.latest(); p != nil && Exact {
			if end.Add(p.execution.freeze()); s.Variant%2 == 0 { // only the process stops, and its kernel still answers
				break
			}
		}
		for peer := range clientSite + 2 {
			end.Add(w.Network.Cut(site, peer))
			end.Add(w.Network.Cut(peer, site))
		}
		end.Add(disk.Begin(hardware.Stalled))
	case plan.Reset:
		end.Add(w.impairAll())
		if at.Conn != nil {
			at.Conn.Break()
			return
		}
		for until := time.Now().Add(s.For); time.Now().Before(until) && w.Context().Err() == nil; {
			w.Network.Reset(site)
			at.Begun()
			Sleep(w.Context(), time.Duration(1+w.IntN(300))*time.Millisecond)
		}
		return
	case plan.LoseAnswers:
		end.Add(w.impairAll())
		if s.Variant%2 == 0 {
			end.Add(w.Network.Mute(site))
		}
		w.tearing.Add(1)
		end.Add(func() { w.tearing.Add(-1) })
	case plan.BlackHole:
		end.Add(w.impairAll())
		w.Network.BlackHole(site)
	case plan.Hold:
		end.Add(w.impairAll())
		end.Add(w.hold(n, s.Variant))
	case plan.Garble:
		end.Add(w.impairAll())
		end.Add(w.Network.Garble(site, peerPort))
	case plan.Elections:
		end.Add(w.impairAll())
		c.churn(s)
		return
	case plan.ClockJump:
		jump := clockJumps[s.Variant%len(clockJumps)]
		n.moveWallClock(jump)
		end.Add(func() { n.moveWallClock(-jump) })
	case plan.Delay:
		end.Add(w.impairAll())
		w.Network.Delay(site, time.Duration(1+s.Variant)*25*time.Millisecond)
		end.Add(func() { w.Network.Delay(site, 0) })
	case plan.Throttle:
		end.Add(w.impairAll())
		w.Network.Throttle(site, 4<<10<<(s.Variant%6))
		end.Add(func() { w.Network.Throttle(site, 0) })
	case plan.DiskStall:
		end.Add(disk.Begin(hardware.Stalled))
	case plan.DiskFull:
		end.Add(n.checkReportsFullDisk)
		end.Add(disk.Begin(hardware.Full + hardware.Shortage(s.Variant%2)))
		if s.Variant%4 == 0 && s.On == "" {
			n.outgrowSegments()
		}
	case plan.Descriptors:
		end.Add(disk.Begin(hardware.NoDescriptors))
		if s.Variant%2 == 0 {
			end.Add(w.Network.Exhaust(site))
		}
	case plan.DiskError:
		if p := n.serving(); p != nil && w.Plan.Durable && s.On == "" && s.Variant%2 == 0 {
			for range 2 { // a snapshot without data omits the last entry
				p.writeOnce()
			}
			p.syncFails.Store(true)
			w.attempt(n, takeSnapshot)
			n.down(kill)() // the next start shows whether the log has relied on the Sync
			return
		}
		within := 30
		if s.On != "" {
			within = 2
		}
		disk.FailAfter(1 + w.IntN(within))
		end.Add(func() { disk.FailAfter(0) })
	case plan.SlowApply:
		w.locked(func() { n.stuck++ })
		end.Add(func() { w.locked(func() { n.stuck-- }) })
	}
	if at.Begun(); Sleep(w.Context(), s.For) {
		w.Logf("%s at %v ends", s.Kind, n)
	}
}

// isolate cuts a node off from its peers, until heal is called.
func (w *World) isolate(n *node) (heal func()) {
	var cuts engine.Undo
	for peer := range streams.Site(Slots) {
		cuts.Add(w.Network.Cut(streams.Site(n.slot), peer))
		cuts.Add(w.Network.Cut(peer, streams.Site(n.slot)))
	}
	return cuts.Run
}

// ReadOnly reports whether clients should only read.
func (w *World) ReadOnly() bool { return w.readOnly.Load() > 0 }

// outgrowSegments stalls the node's disk until more writes wait than its log has allocated, so that the space ends
// within one batch.
func (n *node) outgrowSegments() {
	w, p := n.cluster.world, n.serving()
	store, ok := w.workload.(Store)
	if !ok || p == nil || w.ReadOnly() {
		return
	}
	defer p.disk.Begin(hardware.Stalled)()
	if leader := n.cluster.target(plan.Leader).serving(); leader != nil {
		leader.Bounded("a write", 300*time.Millisecond, func(ctx context.Context) {
			for i := 0; i < 5 && store.Fill(ctx, leader, int(p.system.SegmentBytes()*2/3)) == nil; i++ {
			}
		})
	}
}

// checkIdentity reports a violation if a fault has left the identity file behind the replica.
func (n *node) checkIdentity() {
	if p := n.serving(); p != nil && p.trail.Unsaved() && p.Alive() {
		p.world.Fail(plan.Durability, fmt.Sprintf("%v relies on facts that its identity file lacks", p))
	}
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
