package main

import (
	"bytes"
	"context"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/hosttest"
)

// heldMax bounds the messages that wait for one batch. Heartbeats keep arriving while a disk is stalled, and each has a
// response. The core's Limits bound the writes.
const heldMax = 1024

// A writer stores one batch at a time on its own goroutine. Meanwhile the loop collects the next batch, so one sync
// covers many steps, and the writes stay in order.
type writer struct {
	store      *store
	check      *hosttest.Process
	todo, done chan *batch

	// The loop owns these.
	next *batch
	busy bool // a batch is between todo and done
}

// A batch is the work for one sync.
type batch struct {
	writes []core.Ready
	// snapshot, if not nil, is a local snapshot of data.
	snapshot *core.Snapshot
	data     []byte
	// held must not be sent until this batch is durable. All earlier ones are durable by then.
	held []core.Message

	// The result: the inputs that report the work to the core, or an error.
	reports []core.Input
	err     error
}

func newWriter(s *store, check *hosttest.Process) *writer {
	return &writer{store: s, check: check, todo: make(chan *batch, 1), done: make(chan *batch, 1), next: &batch{}}
}

// add copies the storage work and the Held messages of a Ready into the next batch.
func (w *writer) add(out *core.Ready) {
	b := w.next
	if out.WriteSet || out.ChunkSet || len(out.Released) > 0 {
		write := core.Ready{WriteSet: out.WriteSet, HardState: out.HardState, Reset: out.Reset, Restore: out.Restore,
			Truncate: out.Truncate, Entries: slices.Clone(out.Entries), LogMark: out.LogMark, Compact: out.Compact,
			ChunkSet: out.ChunkSet, Chunk: out.Chunk, Released: slices.Clone(out.Released)}
		write.Chunk.Data = bytes.Clone(out.Chunk.Data)
		b.writes = append(b.writes, write)
	}

	// A step without a write may still acknowledge an earlier one, so its messages wait too.
	for i := range out.Held {
		if len(b.held) < heldMax {
			b.held = append(b.held, out.Held[i].Clone())
		}
	}
}

// addSnapshot adds a local snapshot to the next batch. It replaces an older one that is still waiting there.
func (w *writer) addSnapshot(s core.Snapshot, data []byte) {
	w.next.snapshot = &s
	w.next.data = data
}

// flush starts the next batch, unless one is in progress. It returns the held messages that have nothing to wait for.
func (w *writer) flush() (free []core.Message) {
	if w.busy {
		return nil
	}
	b := w.next
	if len(b.writes) == 0 && b.snapshot == nil {
		free = b.held
		b.held = nil
		return free
	}

	w.next = &batch{}
	w.busy = true
	w.todo <- b
	return nil
}

func (w *writer) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case b := <-w.todo:
			b.err = w.commit(b)
			w.done <- b
		}
	}
}

// commit makes a batch durable, and fills in its reports.
func (w *writer) commit(b *batch) error {
	for i := range b.writes {
		write := &b.writes[i]
		snapshotFailed, err := w.store.Write(write)
		if err != nil {
			return err
		}
		b.reports = append(b.reports, reportsOf(write, snapshotFailed)...)
	}
	if b.snapshot != nil {
		err := w.store.SaveSnapshot(b.snapshot, b.data)
		if err != nil {
			return err
		}
		b.reports = append(b.reports, core.Input{Kind: core.InputSnapshotTaken, Snapshot: *b.snapshot})
	}

	err := w.store.Sync()
	if err != nil {
		return err
	}
	w.check.Synced(w.store.load)
	return nil
}

// reportsOf returns the inputs that are due once a write is durable. They have the values of that write, because the
// core may have moved on.
func reportsOf(write *core.Ready, snapshotFailed bool) (reports []core.Input) {
	if write.WriteSet {
		reports = append(reports, core.Input{Kind: core.InputPersisted,
			Persisted: core.Persisted{Log: write.LogMark, Term: write.HardState.Term, Vote: write.HardState.Vote}})
	}
	if snapshotFailed {
		reports = append(reports, core.Input{Kind: core.InputSnapshotFailed, Snapshot: write.Chunk.Snapshot})
	} else if write.ChunkSet && write.Chunk.Last {
		reports = append(reports, core.Input{Kind: core.InputSnapshotInstalled, Snapshot: write.Chunk.Snapshot})
	}
	return reports
}
