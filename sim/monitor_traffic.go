package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/netsim"
)

// A cluster that sends twice as much as necessary, or makes progress only with the next heartbeat, is still correct. So
// two drills count the messages of a fault-free cluster and time its requests: one during single writes, and one while
// a replica catches up. Because links, disks and clocks are healthy, the budget is known.

// traffic counts the messages between replicas, and measures their latency.
type traffic struct {
	w        *world
	counting bool // cleared when a replica starts, because it then needs more messages
	hosts    int
	term     core.Term     // the term of the leader, which must not change
	links    []linkTraffic // by sender, then receiver
	// flightNanosMax is the longest time that a message was in flight.
	flightNanosMax uint64
}

type linkTraffic struct {
	appends, chunks uint64 // messages; appends include heartbeats
	pages           uint64 // appends with entries
	entries, bytes  uint64 // in those appends
	rejections      uint64
	others          uint64
}

// begin resets the counts and starts counting.
func (s *traffic) begin(w *world, leader *host) {
	w.workNanos = 0
	*s = traffic{w: w, counting: true, term: leader.role.term, hosts: len(w.hosts),
		links: make([]linkTraffic, len(w.hosts)*len(w.hosts))}
}

func (s *traffic) link(from, to int) *linkTraffic { return &s.links[from*s.hosts+to] }

// sent counts a message.
func (s *traffic) sent(from, to int, m *core.Message, arrives []netsim.Delivery) {
	for i := range arrives {
		s.flightNanosMax = max(s.flightNanosMax, arrives[i].At-s.w.now)
	}
	l := s.link(from, to)
	switch m.Kind {
	case core.KindAppendEntries:
		l.appends++
		if entries := m.AppendEntries.Entries; len(entries) > 0 {
			l.pages++
			l.entries += uint64(len(entries))
			for i := range entries {
				l.bytes += entries[i].Bytes()
			}
		}
	case core.KindAppendEntriesResponse:
		if m.AppendEntriesResponse.Reject {
			l.rejections++
		}
		l.appends++
	case core.KindInstallSnapshot:
		l.chunks++
	case core.KindTimeoutNow: // leadership moves to a voter of higher priority
	default:
		l.others++
	}
}

// checkTimely checks the latency of a request. A write takes one round trip, one disk write, and then the state
// machine. A read takes one round trip, a second if a heartbeat round is already in flight, and one more at a follower.
// A disk or state machine may first have to finish its current work.
func (s *traffic) checkTimely(h *host, q *request) {
	if !s.counting || s.w.over() || h.role.term != s.term {
		return
	}
	ways, works, what := uint64(2), uint64(5), "a write"
	if q.read {
		ways, works, what = 4, 2, "a read"
		if h.role.role != core.RoleLeader {
			ways = 6
		}
	}
	if !q.read && s.w.scenario.Limits.InflightMessages == 1 {
		ways += 2 // the leader's own entry for an expiring key may be in flight
	}
	if took := s.w.now - q.since; took > ways*s.flightNanosMax+works*s.w.workNanos+s.w.scenario.BatchNanos {
		s.w.failAt(Liveness, h.index, propertyPromises, fmt.Sprintf(
			"without faults, %s took %d ns, although no message took more than %d ns, and no disk or state machine more than %d ns",
			what, took, s.flightNanosMax, s.w.workNanos))
	}
}
