package hosttest

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A position is an entry with its chain digest. It identifies the whole log up to that entry.
type position struct {
	core.EntryID
	digest uint64
}

func positionOf(e *core.Entry) position { return position{e.EntryID, e.Digest} }

// An image summarizes a core.State whose log is known to be consistent.
type image struct {
	hard     core.HardState
	snapshot core.Snapshot
	// base and last are the ends of the log. Both are the snapshot's position if there is no log.
	base, last position
	baseTime   uint64
}

func imageOf(st *core.State) *image {
	m := &image{hard: st.HardState, snapshot: st.Snapshot, base: position{st.Base, st.BaseDigest}, baseTime: st.BaseTime}
	m.snapshot.Configuration = st.Snapshot.Configuration.Clone()
	if len(st.Entries) == 0 && st.Evicted == nil {
		m.base = m.snapshotPosition()
		m.baseTime = st.Snapshot.Time
	}

	m.last = m.base
	if len(st.Entries) > 0 {
		m.last = positionOf(&st.Entries[len(st.Entries)-1])
	}
	return m
}

func (m *image) snapshotPosition() position { return position{m.snapshot.EntryID, m.snapshot.Digest} }

func (m *image) String() string {
	text := fmt.Sprintf("%s, a log up to %v", hardText(m.hard), m.last.EntryID)
	if !m.snapshot.IsZero() {
		text += fmt.Sprintf(", snapshot %v", m.snapshot.EntryID)
	}
	return text
}

func hardText(h core.HardState) string {
	return fmt.Sprintf("term %d, vote %d, commit %d", h.Term, h.Vote, h.Commit)
}

func configurationText(c *core.Configuration) string {
	return fmt.Sprintf("the configuration %v (voters %v, outgoing %v, learners %v, members %v, planned %v)",
		c.EntryID, c.Voters, c.Outgoing, c.Learners, c.Members, c.Planned)
}

// mislabelled compares the metadata of m's snapshot and base with what the cluster has committed. It returns the
// difference, or "". Positions from before the test are unknown, and pass.
func (c *Cluster) mislabelled(m *image) string {
	s := &m.snapshot
	e, known := c.committed[s.Index]
	if known && (e.position != m.snapshotPosition() || e.time != s.Time) {
		return fmt.Sprintf("snapshot %v with digest %x and log time %d, but the committed entry is %v with %x and %d",
			s.EntryID, s.Digest, s.Time, e.EntryID, e.digest, e.time)
	}

	taken := c.snapshots[s.EntryID]
	if len(taken) > 0 && !s.Configuration.Equal(&taken[0].Configuration) {
		return fmt.Sprintf("snapshot %v with %s, but it was taken with %s",
			s.EntryID, configurationText(&s.Configuration), configurationText(&taken[0].Configuration))
	}

	e, known = c.committed[m.base.Index]
	if known && (e.position != m.base || e.time != m.baseTime) {
		return fmt.Sprintf("the base %v with digest %x and log time %d, but the committed entry is %v with %x and %d",
			m.base.EntryID, m.base.digest, m.baseTime, e.EntryID, e.digest, e.time)
	}
	return ""
}
