package serversim

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// The faults of processes, machines and clients.

func (s *Step) crash() { s.last(s.Node.Down(Kill)) }

func (s *Step) powerLoss() {
	if s.Is("at-once") || s.On != "" {
		s.last(s.Node.Down(PowerOff))
		return
	}
	s.last(s.Node.losePowerSoon())
}

// losePowerSoon cuts the node's power between two of its next changes to a directory, unless cancel is called first.
func (n *Node) losePowerSoon() (cancel func()) {
	w, disk := n.cluster.world, n.CurrentDisk()
	disk.Trap(1+w.IntN(8), func() {
		w.Logf("%v loses power while it changes a directory", n)
		if p := n.latest(); p != nil {
			p.Kill(true)
		}
	})
	return func() { disk.Trap(0, nil) }
}

func (s *Step) blackout() {
	var starts engine.Undo
	for _, n := range s.cluster.Members() {
		release := n.Down(PowerOff)
		if s.Is("staggered") { // any majority may be the first to return
			time.AfterFunc(time.Duration(s.world.IntN(int(s.For)+1)), release)
		} else {
			starts.Add(release)
		}
	}
	s.last(starts...)
}

func (s *Step) freeze() {
	var ends engine.Undo
	p := s.Node.latest()
	stopped := p != nil && Exact
	if stopped {
		ends.Add(p.execution.freeze())
	}

	// If only the process stops, its kernel still answers.
	if s.Is("machine") || !stopped {
		for peer := range frailSite + 1 {
			ends.Add(s.world.Network.Cut(s.site(), peer))
			ends.Add(s.world.Network.Cut(peer, s.site()))
		}
		ends.Add(s.Node.CurrentDisk().Begin(hardware.Stalled))
	}
	s.last(ends...)
}

func (s *Step) clockJump() {
	jump := ByForm(s, map[string]time.Duration{
		"hour": time.Hour, "seconds": 5 * time.Second, "milliseconds": 300 * time.Millisecond,
	})
	if s.Is("backward") {
		jump = -jump
	}

	s.Node.MoveWallClock(jump)
	s.last()
	s.Node.MoveWallClock(-jump)
}

func (s *Step) slowApply() {
	s.world.locked(func() { s.Node.stuck++ })
	if r := s.replica(); r != nil && s.Is("in-state") {
		s.world.Go(func() {
			ctx, cancel := context.WithTimeout(r.open, s.For)
			defer cancel()
			_ = r.Server.State(ctx, func(replica.StateMachine) { <-ctx.Done() }) // the replica may be closing
		})
	}
	s.last()
	s.world.locked(func() { s.Node.stuck-- })
}

func (s *Step) readOnly() {
	s.world.readOnly.Add(1)
	s.last()
	s.world.readOnly.Add(-1)
}

// ReadOnly reports whether clients should only read.
func (w *World) ReadOnly() bool { return w.readOnly.Load() > 0 }

func (s *Step) idle() { s.last(s.world.beginIdle()) }
