package sim

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/check/spec"
)

// unrecoveredText says which replicas keep the cluster from recovering, and what each lacks. Every line begins with a
// line break.
func (cm *clusterMonitor) unrecoveredText() string {
	var lines []string
	leader := cm.leader()
	if leader < 0 {
		lines = cm.leaderlessLines()
	} else {
		lines = append(cm.laggingLines(leader), cm.unsettledLines(leader)...)
	}
	lines = append(lines, cm.unansweredLines()...)

	if len(lines) == 0 {
		lines = []string{fmt.Sprintf("replica %d leads, and every member within its reach has applied its log", leader+1)}
	}
	return "\n" + strings.Join(lines, "\n")
}

// leaderlessLines describes each replica of a cluster without a leader.
func (cm *clusterMonitor) leaderlessLines() (lines []string) {
	for i := range cm.installed {
		h := &cm.hosts[i]
		if h.retired {
			continue
		}
		if h.replica == nil {
			lines = append(lines, fmt.Sprintf("replica %d is down", h.id))
			continue
		}

		st := h.replica.Core().Status()
		line := fmt.Sprintf("replica %d is a %v in term %d, and its log ends at %v", h.id, st.Role, st.Term, st.Last)
		if st.DurableTerm < st.Term {
			line += "; its term is not durable"
		}
		if st.Missing != (core.EntryID{}) {
			line += "; it cannot campaign, because its disk has lost entries"
		}
		lines = append(lines, line)
	}
	return lines
}

// laggingLines names the first stage of replication that each member within the leader's reach has not completed.
func (cm *clusterMonitor) laggingLines(leader int) (lines []string) {
	want := cm.hosts[leader].replica.Core().Status()
	reach := check.WithinReach(cm.checker.Standings(), cm.links, leader) | 1<<leader
	for i := range cm.hosts {
		if reach>>i&1 == 0 {
			continue
		}

		st := cm.hosts[i].replica.Core().Status()
		var lacks string
		switch {
		case st.Last != want.Last || st.LastDigest != want.LastDigest:
			lacks = fmt.Sprintf("has a log that ends at %v, but that of leader %d ends at %v", st.Last, want.ID, want.Last)
		case st.Persisted < st.Last.Index:
			lacks = fmt.Sprintf("has synced %d of %d entries", st.Persisted, st.Last.Index)
		case st.Applied < st.Commit:
			lacks = fmt.Sprintf("has applied %d of %d committed entries", st.Applied, st.Commit)
		case st.Commit < st.Last.Index:
			lacks = fmt.Sprintf("has %d entries, but its commit index is %d", st.Last.Index, st.Commit)
		default:
			continue
		}
		lines = append(lines, fmt.Sprintf("replica %d %s", st.ID, lacks))
	}
	return lines
}

// unsettledLines names the transfer or the membership change that the leader has not finished.
func (cm *clusterMonitor) unsettledLines(leader int) (lines []string) {
	if cm.settled() {
		return nil
	}

	raft := cm.hosts[leader].replica.Core()
	st, c := raft.Status(), raft.Configuration()
	add := func(waits string) { lines = append(lines, fmt.Sprintf("replica %d leads, and %s", st.ID, waits)) }
	switch {
	case st.Successor != 0:
		add(fmt.Sprintf("waits for replica %d to take over", st.Successor))
	case st.Commit < c.Index:
		add(fmt.Sprintf("has not committed the configuration of entry %d", c.Index))
	case spec.Joint(&c):
		add(fmt.Sprintf("has not left the joint configuration of entry %d", c.Index))
	case !spec.Votes(&c, st.ID) && !spec.Promotes(&c, st.ID):
		add("has not stepped down, although it is no longer a voter")
	default:
		for _, op := range c.Planned {
			if op.Kind == confchange.Promote {
				add(fmt.Sprintf("has not promoted replica %d", op.ID))
			}
		}
	}
	return lines
}

// unansweredLines counts the requests that each replica holds.
func (cm *clusterMonitor) unansweredLines() (lines []string) {
	held := make([]int, len(cm.hosts))
	for i := range cm.requests.slots {
		if q := &cm.requests.slots[i]; q.out {
			held[q.host]++
		}
	}

	for i, n := range held {
		if n > 0 {
			lines = append(lines, fmt.Sprintf("replica %d has not answered %d of its requests", i+1, n))
		}
	}
	return lines
}
