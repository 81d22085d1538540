package reboot

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
)

// A machine makes the calls of an open state machine. An error ends the worker.
type machine struct {
	calls.Instance
	worker *worker
	// At most one of these is set. A state machine with neither replays the log after each start.
	onDisk     onDisk
	persistent persistent
	// index and term are where it has resumed, by its own account.
	index, term uint64
}

// onDisk has the methods of simtest.Adapter.OnDisk.
type onDisk interface {
	Open() (index uint64, err error)
	Sync() error
}

// persistent has the methods that replica.Persistent adds, and anchored those of replica.Anchored.
type (
	persistent interface {
		Applied() (index, term uint64, ok bool)
		Commit(index, term uint64) error
		Sync() error
	}
	anchored interface {
		SetAnchor(cluster, digest uint64)
		Anchor() (cluster, digest uint64)
	}
	entryApplier interface{ ApplyEntries([]core.Entry) [][]byte }
)

const (
	methodOpen   = "Open"
	methodCommit = "Commit"
	methodSync   = "Sync"
	methodClose  = "Close"
)

// clusterID is the first half of each anchor.
const clusterID = 7

// open opens the state machine on the worker's disk.
func open(w *worker) (m *machine, err error) {
	dir := filepath.Join(engine.StableScratch, dataName)
	if w.subject.WorkingDir {
		dir = ""
	}

	m = &machine{worker: w}
	w.call(methodOpen, func() {
		m.Instance, err = w.subject.Open(dir)
		if err != nil {
			return
		}
		if w.subject.OnDisk {
			m.onDisk = m.Machine.(onDisk) // The test has checked that before it was built again.
			m.index, err = m.onDisk.Open()
		} else if p, ok := m.Machine.(persistent); ok {
			m.index, m.term, ok = p.Applied()
			if ok {
				m.persistent = p
			}
		}
	})
	return m, err
}

func (m *machine) replays() bool { return m.onDisk == nil && m.persistent == nil }

// must calls f, and fails the worker if that returns an error or the state machine has one.
func (m *machine) must(method string, f func() error) {
	var err error
	m.worker.call(method, func() {
		err = f()
		if fallible, ok := m.Machine.(interface{ Err() error }); ok && err == nil {
			err = fallible.Err()
		}
	})
	if err != nil {
		m.worker.fail("%s fails: %v", method, err)
	}
}

// apply applies a batch, and returns a reply for each entry.
func (m *machine) apply(entries []core.Entry) (replies [][]byte) {
	own := slices.Clone(entries)
	for i := range own {
		own[i].Data = bytes.Clone(own[i].Data)
	}

	method := m.worker.subject.Names.Apply
	m.must(method, func() error {
		if batches, ok := m.Machine.(entryApplier); ok {
			replies = slices.Clone(batches.ApplyEntries(own))
			return nil
		}
		replies = make([][]byte, len(own))
		for i, e := range own {
			if e.Kind == core.EntryCommand {
				replies[i] = bytes.Clone(m.Machine.Apply(uint64(e.Index), e.Time, e.Data, nil))
			}
		}
		return nil
	})
	if len(replies) != len(entries) {
		m.worker.fail("%s returns %d replies for %d entries", method, len(replies), len(entries))
	}

	for i := range replies {
		replies[i] = bytes.Clone(replies[i])
		if entries[i].Kind != core.EntryCommand {
			replies[i] = nil
		}
	}
	return replies
}

// commit ends a batch or a restore of a persistent state machine.
func (m *machine) commit(last *core.Entry) {
	if m.persistent == nil {
		return
	}
	m.must(methodCommit, func() error {
		if a, ok := m.Machine.(anchored); ok {
			a.SetAnchor(clusterID, last.Digest)
		}
		return m.persistent.Commit(uint64(last.Index), uint64(last.Term))
	})
}

func (m *machine) sync() {
	if m.onDisk != nil {
		m.must(methodSync, m.onDisk.Sync)
	} else {
		m.must(methodSync, m.persistent.Sync)
	}
}

// snapshot takes a snapshot. write may be called on another goroutine, and reports whether it has stored the snapshot.
func (m *machine) snapshot(to storedSnapshot) (write func() bool) {
	w, names := m.worker, m.worker.subject.Names
	var source io.WriterTo
	m.must(names.Snapshot, func() error {
		source = m.Machine.Snapshot()
		if source == nil {
			return errors.New("it returns no snapshot")
		}
		return nil
	})

	return func() bool {
		var data bytes.Buffer
		var err error
		w.call(names.Write, func() {
			_, err = source.WriteTo(&data)
			if c, ok := source.(io.Closer); ok {
				_ = c.Close() // A host ignores this error too.
			}
		})
		if errors.Is(err, replica.ErrSnapshotDeclined) {
			return false
		} else if err != nil {
			w.fail("%s fails: %v", names.Write, err)
		}

		kernel.Outside(func() { err = os.WriteFile(snapshotPath(to), data.Bytes(), 0o600) })
		w.check(err)
		return true
	}
}

func snapshotPath(s storedSnapshot) string {
	return filepath.Join(engine.StableScratch, snapshotsName, s.Name)
}

func (m *machine) restore(from storedSnapshot) {
	var data []byte
	var err error
	kernel.Outside(func() { data, err = os.ReadFile(snapshotPath(from)) })
	m.worker.check(err)

	// A real snapshot has no WriteTo, so that a copy takes many writes.
	source := struct{ io.Reader }{bytes.NewReader(data)}
	m.must(m.worker.subject.Names.Restore, func() error { return m.Machine.Restore(source) })
}

func (m *machine) close() {
	switch {
	case m.Close == nil:
	case m.onDisk != nil:
		m.must(methodClose, func() error {
			m.Close()
			return nil
		})
	default: // The Err method of a closed state machine means nothing.
		m.worker.call(methodClose, m.Close)
	}
}

// entriesText names the entries of a batch.
func entriesText(entries []core.Entry) string {
	if len(entries) == 1 {
		return fmt.Sprintf("entry %d", entries[0].Index)
	}
	return fmt.Sprintf("entries %d to %d", entries[0].Index, entries[len(entries)-1].Index)
}
