package tiny

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// state is that of a state machine: a hash of all its commands, and the last entry that it has applied.
type state struct {
	sum     uint64
	applied core.EntryID
}

// runTask runs the oldest task.
func (h *host) runTask() {
	c, t := h.c, h.tasks[0]
	h.event(input{kind: inputTask, detail: uint16(t.Kind)}, func() {
		h.tasks = h.tasks[1:]
		h.running = t
		c.observer.Ran(h.index, t, h.state.sum)
		t.Run(machine{h})

		switch {
		case t.Err() != nil: // the replica halts
		case t.Kind == replica.TaskRestore && t.Skipped():
			c.checker.OnRestoreSkipped(h.index)
		case t.Kind == replica.TaskRestore:
			h.state.applied = t.Snapshot.EntryID
			c.checker.OnInstall(h.index, t.Snapshot)
		case t.Kind == replica.TaskApply && !t.Skipped():
			h.state.applied = t.Entries[len(t.Entries)-1].EntryID
		}
		h.replica.Applied(t)
	})
}

// runSave saves the snapshot that the replica has taken.
func (h *host) runSave() {
	t := h.save
	h.event(input{kind: inputTask, detail: uint16(t.Kind)}, func() {
		h.save = nil
		h.c.observer.Ran(h.index, t, 0)
		t.Run(machine{h})
		h.replica.Applied(t)
	})
}

// machine is the state machine of a host. It implements replica.Persistent, which counts only if the scenario says so.
type machine struct{ h *host }

func (m machine) Apply(index, time uint64, command, reply []byte) []byte {
	h := m.h
	h.state.sum = digest.Bytes(h.state.sum, command)
	reply = binary.BigEndian.AppendUint64(reply, h.state.sum)

	entries := h.running.Entries
	entry := &entries[core.Index(index)-entries[0].Index]
	h.c.checker.OnApply(h.index, core.Index(index), time, entry, reply, h.state.sum)
	return reply
}

func (m machine) Snapshot() io.WriterTo {
	return bytes.NewReader(binary.BigEndian.AppendUint64(nil, m.h.state.sum))
}

// Restore reads to the end, where a storage reports a wrong checksum. No data stands for the empty state.
func (m machine) Restore(r io.Reader) error {
	data, err := io.ReadAll(r)
	m.h.state.sum = 0
	if err != nil || len(data) == 0 {
		return err
	}
	_, err = binary.Decode(data, binary.BigEndian, &m.h.state.sum)
	return err
}

func (m machine) Sync() error {
	m.h.syncedState = m.h.state
	return nil
}

func (m machine) Query(_, reply []byte) []byte { return reply }
func (m machine) Digest() uint64               { return m.h.state.sum }
func (m machine) Commit(_, _ uint64) error     { return nil }

func (m machine) Applied() (index, term uint64, ok bool) {
	return uint64(m.h.state.applied.Index), uint64(m.h.state.applied.Term), true
}
