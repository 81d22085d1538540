package hosttest

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// disk is what the checker knows about the storage of one process.
//
// Only a promise binds the disk. Reading back may also show writes that are not synced yet, and a power loss may take
// those away. So Synced merely permits promises:
//
//	promised.write <= synced <= latest write
type disk struct {
	history
	promised promises
	// synced is the latest write, and syncedSnapshot the latest snapshot, that Synced has found. readBack is all that it
	// found last.
	synced         int
	syncedSnapshot core.Index
	readBack       *image
	// receiving means that the core has asked to store some chunks of a snapshot, but not the last.
	receiving bool
}

// promises is what a host has declared durable, by a report to its core or by a message.
type promises struct {
	write    int
	snapshot core.Snapshot // until there is one, it has the founding configuration
}

func (d *disk) start(st *core.State, found *image) {
	d.history = newHistory(st, found)
	d.promised.snapshot = found.snapshot
	d.syncedSnapshot = found.snapshot.Index
	d.readBack = found
}

// Synced announces that a sync has completed. Call it after each sync of the log or of a snapshot, and before you report
// that work or send the messages that wait for it.
//
// read must return what the next start would load: the hard state, the latest snapshot's metadata, and the log with its
// base, before or after replica.Recover. It must decode them from storage, not from a copy in memory, and must not see
// a snapshot and a log from different moments. An error from read is a violation.
func (p *Process) Synced(read func() (core.State, error)) {
	if p == nil {
		return
	}

	// Other goroutines may make further promises while read runs, and its result need not keep those.
	promised, checked := p.promisesSoFar()
	if !checked {
		return
	}
	state, err := read()
	if err == nil && state.Evicted == nil {
		var opened replica.Opened
		opened, err = replica.Recover(p.boot, state)
		state = opened.State
	}

	defer p.cluster.unlock()
	if !p.lock() {
		return
	}
	p.cluster.announce(&p.member.syncs)
	p.cluster.seen[sawSynced] = true
	if err != nil {
		p.fail(storedAsWritten, "after a sync, the stored state cannot be recovered: %v", err)
		return
	}

	d, found := &p.disk, imageOf(&state)
	upTo, wrong := p.match(found, promised)
	if wrong != "" {
		p.fail(storedAsWritten, "after a sync, the disk has %s", wrong)
	}
	p.note(topicDisk, "Synced finds %v", found)
	if d.latest() > 0 {
		p.cluster.checked[checkedSyncs]++
	}
	d.synced = max(d.synced, upTo)
	d.syncedSnapshot = max(d.syncedSnapshot, found.snapshot.Index)
	d.readBack = found
}

func (p *Process) promisesSoFar() (promised promises, checked bool) {
	defer p.cluster.unlock()
	checked = p.lock() && !p.superseded()
	return p.disk.promised, checked
}

// match returns the latest of p's writes that a disk holds in full. If the disk breaks a promise, or holds something that
// was never written, wrong says what it has.
func (p *Process) match(found *image, promised promises) (upTo int, wrong string) {
	d := &p.disk
	hard, log := d.hardStateUpTo(found, promised.write), d.logUpTo(found, promised.write)
	const neither = "%s, which matches neither %v, the last that was declared durable, nor a later write"
	switch {
	case hard == noWrite:
		return noWrite, fmt.Sprintf(neither, hardText(found.hard), d.writes[promised.write])
	case log == noWrite:
		return noWrite, fmt.Sprintf(neither, fmt.Sprintf("a log up to %v", found.last.EntryID), d.writes[promised.write])
	}

	s, durable := &found.snapshot, &promised.snapshot
	switch {
	case s.Index < durable.Index:
		return noWrite, fmt.Sprintf("snapshot %v, but snapshot %v was declared durable", s.EntryID, durable.EntryID)
	case s.Index == durable.Index && !s.IsZero() && !s.Same(durable) && !p.cluster.wasTaken(s):
		return noWrite, fmt.Sprintf("snapshot %v with size %d and checksum %x, but it was reported with %d and %x",
			s.EntryID, s.Size, s.Checksum, durable.Size, durable.Checksum)
	}
	return min(hard, log), p.cluster.mislabelled(found)
}

func (c *Cluster) wasTaken(s *core.Snapshot) bool {
	return slices.ContainsFunc(c.snapshots[s.EntryID], func(taken core.Snapshot) bool { return taken.Same(s) })
}

// checkRestart compares what p has found at its start with the writes and promises of the previous process.
func (p *Process) checkRestart(previous *Process, found *image) {
	c, d := p.cluster, &previous.disk
	c.checked[checkedRestarts]++
	c.noteRecovery(d, found)

	if found.hard.Missing != (core.EntryID{}) {
		// The storage has declared a loss, which the protocol repairs. Only the term and the vote must have survived.
		sameVote := func(w write) bool { return w.hard.Term == found.hard.Term && w.hard.Vote == found.hard.Vote }
		if !slices.ContainsFunc(d.writes[d.promised.write:], sameVote) {
			p.fail(restartKeepsPromises, "it starts with %s, but %v was declared durable",
				hardText(found.hard), d.writes[d.promised.write])
		}
		return
	}

	upTo, wrong := previous.match(found, d.promised)
	if wrong != "" {
		p.fail(restartKeepsPromises, "it starts with %s", wrong)
	}
	if upTo < d.latest() {
		c.seen[sawWriteLost] = true
	}

	founding := &d.promised.snapshot.Configuration
	if found.snapshot.IsZero() && !found.snapshot.Configuration.Equal(founding) {
		p.fail(restartKeepsPromises, "it starts with %s in State.Snapshot, but was founded with %s",
			configurationText(&found.snapshot.Configuration), configurationText(founding))
	}
}

// noteRecovery records which paths of recovery a start has taken. d is the disk of the previous process.
func (c *Cluster) noteRecovery(d *disk, found *image) {
	c.seen[sawRestart] = true
	if !found.snapshot.IsZero() {
		c.seen[sawRestartFromSnapshot] = true
	}
	if d.receiving {
		c.seen[sawRestartInTransfer] = true
	}
	if d.replacedBySnapshot(d.writes[d.latest()].last, found) {
		c.seen[sawRestartBeforeReset] = true
	}
}

// noteWrite records the write of the latest step, if it has one.
func (p *Process) noteWrite() {
	out, seen := &p.out, &p.cluster.seen
	if out.ChunkSet {
		chunk := &out.Chunk
		p.note(topicDisk, "the core asks to store bytes %d to %d of snapshot %v, which has %d",
			chunk.Offset, chunk.Offset+uint64(len(chunk.Data)), chunk.Snapshot.EntryID, chunk.Snapshot.Size)
		seen[sawSecondChunk] = seen[sawSecondChunk] || chunk.Offset > 0
		p.disk.receiving = !chunk.Last
	}
	if !out.WriteSet {
		return
	}

	p.note(topicDisk, "the core asks for %v", p.disk.add(out))
	seen[sawTruncation] = seen[sawTruncation] || out.Truncate != 0
	seen[sawCompaction] = seen[sawCompaction] || out.Compact != 0
	seen[sawReset] = seen[sawReset] || out.Reset
}

// checkDurabilityReports checks what an input says about the disk.
func (p *Process) checkDurabilityReports(in *core.Input) {
	if in.Kind == core.InputPersisted || in.Persisted != (core.Persisted{}) {
		p.checkPersisted(in.Persisted)
	}

	switch in.Kind {
	case core.InputSnapshotTaken:
		p.cluster.seen[sawSnapshotTaken] = true
		p.promiseSnapshot(&in.Snapshot, "taken")
	case core.InputSnapshotInstalled:
		p.cluster.seen[sawSnapshotInstalled] = true
		p.promiseSnapshot(&in.Snapshot, "installed")
	case core.InputSnapshotFailed:
		p.fail(wholeSnapshot, "the host reports that snapshot %v does not match its checksum", in.Snapshot.EntryID)
	}
}

func (p *Process) checkPersisted(report core.Persisted) {
	p.cluster.checked[checkedReports]++
	n := p.disk.reports[report]
	if n == 0 {
		p.fail(trueDurability, "the host reports %+v, but no Ready with a write had these values", report)
		return
	}
	if n > p.disk.promised.write {
		p.promiseWrite(n, trueDurability, "the host reports InputPersisted")
	}
}

// promiseWrite records that an act of the host declares the writes up to n durable. It breaks the rule r if they are not.
func (p *Process) promiseWrite(n int, r *rule, act string) {
	d := &p.disk
	if n > d.synced {
		p.failIfAnnounced(&p.member.syncs, r, "%s, which needs %v to be durable, but the last sync left %v",
			act, d.writes[n], d.readBack)
	}
	p.note(topicDisk, "%s, which declares write %d durable", act, n)
	d.promised.write = n
}

func (p *Process) promiseSnapshot(s *core.Snapshot, how string) {
	d := &p.disk
	p.cluster.checked[checkedReports]++
	if s.Index > d.syncedSnapshot {
		p.failIfAnnounced(&p.member.syncs, trueDurability, "the host reports snapshot %v as %s, but the last sync left %v",
			s.EntryID, how, d.readBack)
	}
	p.note(topicDisk, "the host reports snapshot %v as %s", s.EntryID, how)

	if s.Index > d.promised.snapshot.Index {
		d.promised.snapshot = core.Snapshot{EntryID: s.EntryID, Size: s.Size, Checksum: s.Checksum}
	}
}

// noteSnapshot records the metadata of a local snapshot, which the core has just verified.
func (p *Process) noteSnapshot(s *core.Snapshot) {
	c := p.cluster
	if c.wasTaken(s) {
		return
	}
	own := *s
	own.Configuration = s.Configuration.Clone()
	c.snapshots[s.EntryID] = append(c.snapshots[s.EntryID], own)
}
