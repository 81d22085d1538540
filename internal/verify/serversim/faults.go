package serversim

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/hardware"
)

// The faults of processes, machines and clients.

func (s *step) crash() { s.last(s.node.down(kill)) }

func (s *step) powerLoss() {
	if s.is("at-once") || s.On != "" {
		s.last(s.node.down(powerOff))
		return
	}
	s.last(s.node.losePowerSoon())
}

// losePowerSoon cuts the node's power between two of its next changes to a directory, unless cancel is called first.
func (n *node) losePowerSoon() (cancel func()) {
	w, disk := n.cluster.world, n.currentDisk()
	disk.Trap(1+w.IntN(8), func() {
		w.Logf("%v loses power while it changes a directory", n)
		if p := n.latest(); p != nil {
			p.kill(true)
		}
	})
	return func() { disk.Trap(0, nil) }
}

func (s *step) blackout() {
	var starts engine.Undo
	for _, n := range s.cluster.members() {
		starts.Add(n.down(powerOff))
	}
	s.last(starts...)
}

func (s *step) freeze() {
	var ends engine.Undo
	p := s.node.latest()
	stopped := p != nil && Exact
	if stopped {
		ends.Add(p.execution.freeze())
	}

	// If only the process stops, its kernel still answers.
	if s.is("machine") || !stopped {
		for peer := range clientSite + 2 {
			ends.Add(s.world.Network.Cut(s.site(), peer))
			ends.Add(s.world.Network.Cut(peer, s.site()))
		}
		ends.Add(s.node.currentDisk().Begin(hardware.Stalled))
	}
	s.last(ends...)
}

func (s *step) clockJump() {
	jump := byForm(s, map[string]time.Duration{
		"hour": time.Hour, "seconds": 5 * time.Second, "milliseconds": 300 * time.Millisecond,
	})
	if s.is("backward") {
		jump = -jump
	}

	s.node.moveWallClock(jump)
	s.last()
	s.node.moveWallClock(-jump)
}

func (s *step) slowApply() {
	s.world.locked(func() { s.node.stuck++ })
	s.last()
	s.world.locked(func() { s.node.stuck-- })
}

func (s *step) readOnly() {
	s.world.readOnly.Add(1)
	s.last()
	s.world.readOnly.Add(-1)
}

// ReadOnly reports whether clients should only read.
func (w *World) ReadOnly() bool { return w.readOnly.Load() > 0 }

func (s *step) idle() { s.last(s.world.beginIdle()) }
