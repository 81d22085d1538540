package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
)

// settings is the driver that reconfigures running replicas. A change of timeouts takes two rounds. In the first, every
// replica gets the new timeouts; one that restarts meanwhile reads the old ones, and must get the new ones again. After
// that, replicas start with the new timeouts, and the second round notifies each that all the others have them.
type settings struct {
	w        *world
	details  choice.Stream
	times    choice.Stream
	next     timing
	round    int      // of the change in progress, or zero
	notified []uint32 // by position: the incarnation that was notified in this round
	healed   bool
}

func (s *settings) begin() {
	w := s.w
	s.details = w.stream("settings/detail", 0, 0)
	s.times = w.stream("settings/time", 0, 0)
	s.notified = make([]uint32, len(w.hosts))
	if w.scenario.Settings.EveryNanos != 0 {
		w.queue.push(s.pause(), eventSettings, 0, 0)
	}
}

func (s *settings) handle(e event) {
	if e.kind == eventSettings {
		s.move()
	} else {
		s.configure(&s.w.hosts[e.who], e.arg)
	}
}

func (s *settings) pause() uint64 {
	return s.w.now + s.w.scenario.Settings.EveryNanos/8*uint64(1+s.w.source.Choose(s.times, 16))
}

// move handles an eventSettings: it picks one replica to reconfigure.
func (s *settings) move() {
	w := s.w
	if s.round == 0 && s.healed {
		return
	}
	s.advance()
	if s.round == 1 && s.next != w.timeouts && w.source.Chance(w.stream("settings/back", 0, 0), 1, 8) {
		s.next = w.timeouts // the change is taken back
		clear(s.notified)
	}
	for k, from := 0, w.source.Choose(s.details, w.installed); k < w.installed; k++ {
		i := (from + k) % w.installed
		if h := &w.hosts[i]; h.replica != nil && (s.round == 0 || s.notified[i] != h.incarnation) {
			w.queue.push(w.now, eventConfigure, uint8(i), h.incarnation)
			break
		}
	}
	w.queue.push(s.pause(), eventSettings, 0, 0)
}

// advance moves to the next round once every replica is up and has been notified.
func (s *settings) advance() {
	w := s.w
	other := timing{w.scenario.Settings.ElectionTicks, w.scenario.Settings.HeartbeatTicks}
	if other.election == 0 {
		return
	}
	for i := range w.hosts[:w.installed] {
		if h := &w.hosts[i]; s.round != 0 && !h.retired && (h.replica == nil || s.notified[i] != h.incarnation) {
			return
		}
	}
	clear(s.notified)
	switch s.round {
	case 0:
		s.round = 1
		s.next = other
		if w.timeouts == other {
			s.next = timing{w.scenario.ElectionTicks, w.scenario.HeartbeatTicks}
		}
	case 1:
		s.round, w.timeouts = 2, s.next
	case 2:
		s.round = 0
		w.mark(check.MarkTimeoutsChanged)
	}
}

// configure gives a replica new limits, and the timeouts of the current round.
func (s *settings) configure(h *host, incarnation uint32) {
	if h.incarnation != incarnation || h.replica.Halted() != nil {
		return
	}
	now := h.replica.Settings()
	now.Limits = s.limits()
	if s.round != 0 {
		now.ElectionTicks, now.HeartbeatTicks, now.Everywhere = s.next.election, s.next.heartbeat, s.round == 2
		s.notified[h.index] = h.incarnation
	}
	h.w.emit(TraceSettings, h.index, uint64(now.ElectionTicks), uint64(now.HeartbeatTicks), flag(now.Everywhere),
		uint64(now.Limits.Reads))
	if err := h.replica.Configure(now); err != nil {
		h.w.failAt(Safety, h.index, propertySettings, fmt.Sprintf("it refuses %+v: %v", now, err))
		return
	}
	if wrong := now; h.w.source.Choose(s.details, 8) == 1 {
		wrong.ElectionTicks, wrong.Everywhere = now.ElectionTicks+1, true
		if h.replica.Configure(wrong) == nil || h.replica.Settings().ElectionTicks != now.ElectionTicks {
			h.w.failAt(Safety, h.index, propertySettings, fmt.Sprintf(
				"it accepts %+v, which not every replica can have received", wrong))
		}
	}
	h.w.mark(check.MarkLimitsChanged)
	h.configured.own = timing{now.ElectionTicks, now.HeartbeatTicks}
	if now.Everywhere {
		h.configured.agreed = h.configured.own
	}
	h.monitor.reconfigured()
}

// limits draws limits: the scenario's or, during the faults, smaller or larger ones. EntryBytes never changes.
func (s *settings) limits() core.Limits {
	l := core.Limits(s.w.scenario.Limits)
	if s.healed {
		return l
	}
	draw := func(lo, hi uint64) uint64 { return s.w.source.ChooseLog(s.details, lo, hi) }
	switch s.w.source.Choose(s.details, 6) {
	case 1:
		l.Reads = uint32(draw(1, 64))
	case 2:
		l.InflightMessages, l.InflightBytes = uint32(draw(1, 64)), draw(256, 1<<20)
	case 3:
		l.UnappliedBytes, l.ApplyBytes = draw(512, 1<<20), draw(64, 64<<10)
	case 4:
		l.TrailingBytes = draw(64, 64<<10)
	case 5:
		l.MessageBytes, l.ChunkBytes = draw(64, 64<<10), uint32(draw(128, 64<<10))
	}
	return l
}

// heal implements faultDriver. It gives every replica the scenario's limits. A change of timeouts that is in progress
// runs to completion.
func (s *settings) heal() {
	s.healed = true
	if s.w.scenario.Settings.EveryNanos == 0 {
		return
	}
	for i := range s.w.hosts {
		if h := &s.w.hosts[i]; h.replica != nil {
			s.w.queue.push(s.w.now, eventConfigure, uint8(i), h.incarnation)
		}
	}
}
