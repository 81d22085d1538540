package kv

import (
	"bytes"
	"cmp"
	"slices"
)

// Change describes a command's effect on one key.
type Change struct {
	Key Text `json:"key"`
	// Value is the key's new value, unless Gone is set. It is unchanged if the command only changed the deadline.
	Value Text `json:"value,omitzero"`
	// Version is the store's revision after this change, and also the key's version if the key still exists. A change
	// with a lower version than the one a client has read is older than that read.
	Version uint64 `json:"version"`
	// Deadline is the key's deadline, as in Reply. It is a log time, which has no meaning outside the cluster.
	Deadline uint64 `json:"-"`
	Gone     Gone   `json:"gone,omitempty"`
}

// Gone is the reason why a key no longer exists. It is empty if the key exists.
type Gone string

const (
	GoneDeleted Gone = "deleted"
	// GoneExpired means that the key's deadline was reached. It is reported when the key is removed, which may be a few
	// commands after the deadline.
	GoneExpired Gone = "expired"
)

// Observer is notified of every change to a Machine, in order. Its methods run on the goroutine that uses the machine,
// so they must be fast.
type Observer interface {
	// Changed reports a change to a key. The key and value are valid only during the call. A command reports only its
	// net effect on each key, except that writing a key just after its deadline may first report the expiry.
	Changed(Change)
	// Applied reports that the changes since the previous call are the complete effect of the entry at index. It is not
	// called for entries that change nothing.
	Applied(index uint64)
	// Restored reports that the state has been replaced by the state as of the entry at index. The changes up to that
	// entry are not reported.
	Restored(index uint64)
}

// RangeObserver is an Observer that may skip the notification for each key when a large range is deleted. The machine
// applies no other command while it lists the keys.
type RangeObserver interface {
	Observer
	// SkipRange announces that a range with that many keys is being deleted; bytes is their share of Usage.Bytes. If it
	// returns true, Changed is not called for them. The range is valid only during the call.
	SkipRange(r KeyRange, keys int, bytes uint64) bool
}

// Observe registers o for all future changes, and immediately calls o.Restored. The observer is not part of the state:
// snapshots and clones do not include it, and Restore keeps it.
func (m *Machine) Observe(o Observer) {
	m.observer = o
	o.Restored(m.index)
}

// notify reports a changed or removed record to the observer. A transaction defers its notifications to its end.
func (m *Machine) notify(r *record, gone Gone) {
	if m.observer == nil || m.inTxn {
		return
	}
	c := Change{Key: r.key, Version: m.revision, Gone: gone}
	switch gone {
	case "":
		c.Value, c.Version, c.Deadline = r.value, r.version, r.deadline
	case GoneDeleted:
		c.Version++
	}
	m.observer.Changed(c)
	m.notified = true
}

// notifyRange reports the records of a range that is about to be dropped.
func (m *Machine) notifyRange(r KeyRange, all tally) {
	if o, ok := m.observer.(RangeObserver); ok && o.SkipRange(r, all.n, all.bytes) {
		m.notified = true
	} else if m.observer != nil {
		m.records.peek(r.Start, r.End, func(r *record) bool {
			if m.expired(r) {
				m.notify(r, GoneExpired)
			} else {
				m.notify(r, GoneDeleted)
			}
			return true
		})
	}
}

// notifyTransaction reports the net changes of a transaction.
func (m *Machine) notifyTransaction() {
	if m.observer == nil {
		return
	}
	order := m.sortUndo()
	for i := 0; i < len(order); i++ {
		u := m.undo[order[i].at] // the first undo record has the state before the transaction, and the last one that after it
		for i+1 < len(order) && bytes.Equal(u.key, m.undo[order[i+1].at].key) {
			i++
		}
		existed := u.old != nil
		if existed && m.expired(u.old) {
			m.notify(u.old, GoneExpired)
			existed = false
		}
		if r := m.undo[order[i].at].now; r != nil && !m.expired(r) {
			m.notify(r, "")
		} else if existed {
			m.notify(u.old, GoneDeleted)
		}
	}
}

// undoRank stands for an undo record in a sort, which then moves no pointers and rarely loads a key.
type undoRank struct {
	head uint64 // of the key, after the prefix that all keys share
	at   int
}

// sortUndo returns the undo records in the order of their keys, and those of one key in the order of writing.
func (m *Machine) sortUndo() []undoRank {
	skip := KeyBytesMax
	for i := range m.undo {
		key := m.undo[i].key
		skip = commonPrefix(m.undo[0].key, key[:min(skip, len(key))])
	}
	m.ranks = m.ranks[:0]
	for i := range m.undo {
		m.ranks = append(m.ranks, undoRank{headOf(m.undo[i].key[skip:]), i})
	}
	slices.SortFunc(m.ranks, func(a, b undoRank) int {
		if a.head != b.head {
			return cmp.Compare(a.head, b.head)
		}
		return cmp.Or(bytes.Compare(m.undo[a.at].key, m.undo[b.at].key), a.at-b.at)
	})
	return m.ranks
}
