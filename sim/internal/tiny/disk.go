package tiny

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/threshold"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// evicts reports whether replicas evict entries from memory, and fetch them from their disks.
func (c *cluster) evicts() bool { return c.scenario.Retention.MemoryBytes != 0 }

// keepForFetches keeps committed entries. Only those are ever evicted, and they are the same on every disk.
func (c *cluster) keepForFetches(entries []core.Entry) {
	if !c.evicts() {
		return
	}
	for _, e := range entries {
		for core.Index(len(c.committed)) <= e.Index {
			c.committed = append(c.committed, core.Entry{})
		}
		c.committed[e.Index] = e
	}
}

// append passes a write to the disk. It answers a fetch with a single entry, so that a follower needs many.
func (h *host) append(w *replica.Write) {
	c := h.c
	if w.Truncate != 0 && c.scenario.Faults.Has(scenario.FaultDiskTail) {
		h.beforeTruncation = h.disk.Clone()
	}

	h.submitted = w.Seq
	if err := h.disk.Append(w); err != nil {
		c.observer.WriteFailed(h.index, err)
	}
	if f := w.Fetch; f != nil {
		f.PrevDigest = c.committed[f.First-1].Digest
		f.Entries = []core.Entry{c.committed[f.First]}
	}
}

// storage is a replica.Memory that offers fetches.
type storage struct {
	*replica.Memory
	h *host
}

// ThresholdShift implements threshold.Source.
func (s storage) ThresholdShift() threshold.Shift {
	return threshold.Shift(s.h.c.scenario.Host.ThresholdShift)
}

// Open may leave the committed entries unloaded, except for the last, as a log on disk does.
func (s storage) Open() (replica.Opened, error) {
	opened, err := s.Memory.Open()
	opened.Fetches = true
	st := &opened.State
	if err != nil || !s.h.c.evicts() || st.HardState.Commit <= st.Snapshot.Index+1 || !s.h.dice.chance(1, 2) {
		return opened, err
	}

	evicted := st.Entries[st.Snapshot.Index-st.Base.Index : st.HardState.Commit-1-st.Base.Index]
	s.h.c.keepForFetches(evicted)
	st.Evicted = &core.Evicted{}
	for _, e := range evicted {
		st.Evicted.Runs = append(st.Evicted.Runs, core.Run{Last: e.EntryID, Bytes: e.Bytes()})
		if e.Kind == core.EntryConfiguration {
			st.Evicted.Configuration = e
		}
	}

	last := evicted[len(evicted)-1]
	st.Entries = st.Entries[last.Index-st.Base.Index:]
	st.Base = last.EntryID
	st.BaseDigest = last.Digest
	st.BaseTime = last.Time
	return opened, nil
}

// corrupt takes up to four entries from the end of the log of a host that is down, and records the loss as a storage must.
// It does nothing while another disk misses entries, because a committed entry could then be lost permanently.
func (h *host) corrupt(d dice) {
	c := h.c
	for i := range c.hosts {
		if i != h.index && c.hosts[i].disk.Durable().HardState.Missing != (core.EntryID{}) {
			return
		}
	}

	// Opening a Memory cannot fail, and neither can reading the snapshot that it names.
	end := h.disk.Durable().Last
	found, _ := h.disk.Clone().Open()
	st := &found.State

	// If the record of a truncation is lost, the entries that it removed are back.
	if h.beforeTruncation != nil && d.chance(1, 2) {
		old, _ := h.beforeTruncation.Clone().Open()
		if old.State.Snapshot.Same(&st.Snapshot) {
			hard := st.HardState
			hard.Commit = min(hard.Commit, old.State.HardState.Commit)
			*st = old.State
			st.HardState = hard
		}
	}

	afterSnapshot := len(st.Entries) - int(st.Snapshot.Index-st.Base.Index)
	if afterSnapshot <= 0 {
		return
	}
	st.Entries = st.Entries[:len(st.Entries)-1-d.below(min(afterSnapshot, 4))]
	last := st.Base.Index + core.Index(len(st.Entries))
	st.HardState.Commit = min(st.HardState.Commit, last)
	if end.UpToDate(st.HardState.Missing) {
		st.HardState.Missing = end
	}

	data := make([]byte, st.Snapshot.Size)
	_, _ = h.disk.ReadSnapshot(&st.Snapshot, 0, data)
	h.disk.Replace(&found, data)
	c.checker.OnCorrupted(h.index, end)
	h.beforeTruncation = nil
	c.observer.Struck(&Fault{Kind: scenario.FaultDiskTail, Host: h.index,
		What: fmt.Sprintf("the log of r%d, which ended in %v, is readable up to entry %d", h.id, end, last)})
}
