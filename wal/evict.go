package wal

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// evicted describes the entries that recovery has read and dropped from memory; see Options.LoadBytes. They are the first
// ones of the log, and are committed.
type evicted struct {
	count int
	// runs and configurations may also have entries that were compacted later.
	runs           []core.Run
	configurations []core.Entry
	loaded         uint64 // the size of the other entries
}

// unload drops the first n of the entries in memory.
func (m *image) unload(n int) {
	for i := range m.entries[:n] {
		m.evicted.loaded -= m.entries[i].Bytes()
	}
	clear(m.entries[:n])
	m.entries = m.entries[n:]
}

// evict drops the oldest entries before commit from memory, if more than bytesMax are loaded. It drops an eighth more than
// necessary, so that the runs are few.
//
// The entry at commit stays, because a marker ends one entry before the last applied one, and the core can describe only
// positions from the last evicted entry on. Without it, an idle replica could take no marker until the next write.
func (m *image) evict(bytesMax uint64, commit core.Index) {
	v := &m.evicted
	if v.loaded <= bytesMax {
		return
	}

	n, left := 0, v.loaded
	for ; n < len(m.entries) && m.entries[n].Index < commit && left > bytesMax-bytesMax/8; n++ {
		e := m.entries[n]
		if n == 0 || e.Term != m.entries[n-1].Term {
			v.runs = append(v.runs, core.Run{})
		}
		run := &v.runs[len(v.runs)-1]
		run.Last = e.EntryID
		run.Bytes += e.Bytes()
		left -= e.Bytes()
		if e.Kind == core.EntryConfiguration {
			e.Data = bytes.Clone(e.Data) // it would keep its frame in memory
			v.configurations = append(v.configurations, e)
		}
	}
	v.count += n
	m.unload(n)
}

// truncate keeps the first n entries of the log during recovery.
func (m *image) truncate(n int) {
	v := &m.evicted
	m.trail.keep(n)
	for i := max(n-v.count, 0); i < len(m.entries); i++ {
		v.loaded -= m.entries[i].Bytes()
	}
	m.entries = m.entries[:max(n-v.count, 0)]
	if n >= v.count {
		return
	}

	// No correct replica truncates committed entries, but the files may say anything.
	last := m.last().EntryID
	v.count = n
	v.configurations = slices.DeleteFunc(v.configurations, func(e core.Entry) bool { return e.Index > last.Index })
	v.runs = append(slices.DeleteFunc(v.runs, func(r core.Run) bool { return r.Last.Index >= last.Index }), core.Run{Last: last})
}

// recover is replica.Recover for a log whose first entries may be evicted. latest is the snapshot that recovery has chosen.
func (m *image) recover(boot core.Boot, hard core.HardState, latest *core.Snapshot) (replica.Opened, error) {
	base := m.base
	if n := m.evicted.count; n > 0 {
		base = m.trail.at(n - 1)
	}
	st := core.State{HardState: hard, Snapshot: *latest, Base: base.EntryID, BaseDigest: base.digest, BaseTime: base.time, Entries: m.entries}
	if base.Index <= latest.Index || m.base.Index > latest.Index {
		return replica.Recover(boot, st)
	}

	at := m.base
	if latest.Index > m.base.Index {
		at = m.trail.at(int(latest.Index - m.base.Index - 1))
	}
	if at.EntryID != latest.EntryID || at.digest != latest.Digest {
		return replica.Opened{}, fmt.Errorf("%w: the log has committed %v, but its snapshot ends in %v", replica.ErrCorrupt, at.EntryID, latest.EntryID)
	}

	// The loaded entries must continue the evicted ones, as they would a snapshot.
	st.Snapshot = core.Snapshot{EntryID: base.EntryID, Digest: base.digest, Time: base.time}
	o, err := replica.Recover(boot, st)
	if err != nil {
		return o, err
	}
	o.State.Snapshot = *latest
	o.State.Evicted = m.evicted.after(latest.Index)
	return o, nil
}

// after describes the evicted entries after index i.
func (v *evicted) after(i core.Index) *core.Evicted {
	e := &core.Evicted{Runs: slices.DeleteFunc(slices.Clone(v.runs), func(r core.Run) bool { return r.Last.Index <= i })}
	if n := len(v.configurations); n > 0 && v.configurations[n-1].Index > i {
		e.Configuration = v.configurations[n-1]
	}
	return e
}
