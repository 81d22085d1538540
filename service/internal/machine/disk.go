package machine

import (
	"encoding/binary"
	"fmt"
)

// A state with its own disk stores a record with each of its commits:
//
//	u8(2) uvarint(index) uvarint(term) uvarint(cluster) uvarint(digest) header
//
// cluster and digest are the replica.Anchor, which format 1 lacks. Format 3 has the header of snapshot format 3.
//
// The header grows with the number of sessions, so the state is committed only when the replica needs it to be durable,
// or when enough work has accumulated to pay for it. That also bounds what a restart has to replay.
const (
	recordFormat       = 2
	recordRevised      = 3
	pendingBytesMax    = 4 << 20
	pendingCommandsMax = 10_000
)

// disk is what has happened since the state's last commit.
type disk struct {
	index, term        uint64    // of the last batch
	anchor, nextAnchor [2]uint64 // of the last batch and of the next
	dirty, restored    bool
	bytes, commands    int
	recordBytes        int
	err                error
}

func (d *disk) note(commandBytes int) {
	d.dirty, d.bytes, d.commands = true, d.bytes+commandBytes, d.commands+1
}

// resume reads the record of a state that has a disk.
func (m *Machine) resume() error {
	if m.hooks.Committed == nil {
		return nil
	}
	record, err := m.hooks.Committed()
	if err != nil || len(record) == 0 {
		return err
	}
	if record[0] == 0 || record[0] > recordRevised {
		return fmt.Errorf("service: Committed has returned a record of the unknown format %d", record[0])
	}
	d := &decoder{rest: record[1:]}
	m.disk.index, m.disk.term = d.uvarint(), d.uvarint()
	if record[0] > 1 {
		m.disk.anchor = [2]uint64{d.uvarint(), d.uvarint()}
	}
	return m.setHeader(d, record[0] == recordRevised)
}

// Applied implements replica.Persistent.
func (m *Machine) Applied() (index, term uint64, ok bool) {
	return m.disk.index, m.disk.term, m.hooks.Commit != nil && !m.Volatile
}

// Anchor implements replica.Anchored.
func (m *Machine) Anchor() (cluster, digest uint64) { return m.disk.anchor[0], m.disk.anchor[1] }

// SetAnchor implements replica.Anchored.
func (m *Machine) SetAnchor(cluster, digest uint64) {
	m.disk.nextAnchor = [2]uint64{cluster, digest}
}

// Commit implements replica.Persistent.
func (m *Machine) Commit(index, term uint64) error {
	d := &m.disk
	d.dirty = d.dirty || index != d.index || term != d.term
	d.index, d.term, d.anchor, d.nextAnchor = index, term, d.nextAnchor, [2]uint64{}
	if d.restored || d.commands >= pendingCommandsMax || d.bytes >= max(pendingBytesMax, d.recordBytes) {
		return m.Sync()
	}
	return nil
}

// Sync implements replica.Persistent.
func (m *Machine) Sync() error {
	d := &m.disk
	if err := m.Err(); err != nil || m.hooks.Commit == nil || !d.dirty {
		return err
	}
	h := m.header()
	record := []byte{recordFormat}
	if m.Revised() {
		record[0] = recordRevised
	}
	for _, x := range [...]uint64{d.index, d.term, d.anchor[0], d.anchor[1]} {
		record = binary.AppendUvarint(record, x)
	}
	record = h.append(record)
	*d = disk{index: d.index, term: d.term, anchor: d.anchor, recordBytes: len(record), err: m.hooks.Commit(record)}
	return d.err
}
