package sim

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/netsim"
)

// A cluster that does twice as much as it has to, or only with the next heartbeat, is as correct as any other. So two drills count
// what replicas send while nothing is wrong, and how long they take: one with a write at a time, one while a replica gets what it has
// missed. What they may need is known, because links, disks and clocks are well.

// spending counts messages between replicas, and notes how long things take.
type traffic struct {
	w     *world
	on    bool // until a replica starts, which then needs more than others
	hosts int
	term  core.Term     // of the leader, which is to stay
	links []linkTraffic // by sender, then receiver
	// wayNanos is the longest that a message was on its way, and workNanos the longest that a disk or a state machine took.
	wayNanos uint64
}

type linkTraffic struct {
	appends, chunks uint64 // messages; an append may be a heartbeat
	pages           uint64 // appends with entries
	entries, bytes  uint64 // in them
	rejections      uint64
	others          uint64
}

// begin begins to count.
func (s *traffic) begin(w *world, leader *host) {
	w.workNanos = 0
	*s = traffic{w: w, on: true, term: leader.role.term, hosts: len(w.hosts), links: make([]linkTraffic, len(w.hosts)*len(w.hosts))}
}

func (s *traffic) link(from, to int) *linkTraffic { return &s.links[from*s.hosts+to] }

// sent counts a message.
func (s *traffic) sent(from, to int, m *core.Message, arrives []netsim.Delivery) {
	for i := range arrives {
		s.wayNanos = max(s.wayNanos, arrives[i].At-s.w.now)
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
	case core.KindTimeoutNow: // to a voter of higher priority
	default:
		l.others++
	}
}

// checkTimely: a write takes a round trip, in which disks write once, and then the state machine. A read takes a round trip, or two if
// a round is out, and one more if a follower is asked. A disk or state machine may have to end what it is doing first.
func (s *traffic) checkTimely(h *host, q *request) {
	if !s.on || s.w.over() || h.role.term != s.term {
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
		ways += 2 // an entry that the leader proposes itself, when a key expires, may be on its way
	}
	if took := s.w.now - q.since; took > ways*s.wayNanos+works*s.w.workNanos+s.w.scenario.BatchNanos {
		s.w.failAt(Liveness, h.index, PropertyPromises, fmt.Sprintf("in calm weather %s took it %d ns, although no message took more than %d ns, and no disk or state machine more than %d ns",
			what, took, s.wayNanos, s.w.workNanos))
	}
}
