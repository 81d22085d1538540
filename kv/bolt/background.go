package bolt

import (
	"cmp"
	"fmt"
	"math"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Background is a Durable that is also a kv.BackgroundEngine, so commands continue while it writes to its file. It also
// saves less often, and holds more changes in memory in return.
type Background struct {
	*Durable
	// MemoryBytes is roughly the most that changes and saves may occupy. The engine uses no more than 192 MiB, which is
	// also what zero means, and no less than a Durable.
	MemoryBytes int64
}

var _ kv.BackgroundEngine = Background{}

// The memory is divided into sixths: one for the pending changes, one for those that are being saved, and the rest for the
// pages that bbolt holds until it commits.
const (
	memoryBytesMax = 192 << 20
	memoryParts    = 6
	pageParts      = 4
	// dueBytes is the result of Unsaved at which a kv.Machine saves.
	dueBytes = 8 << 20
	// changeBytes is the memory of a pending change besides its key and value.
	changeBytes = 96
)

// Unsaved implements kv.DurableEngine. The result is scaled, so that a save is due when the changes fill their part of the
// memory.
//
// Scattered changes cost a page each, unless there are so many that they share pages. If the whole file fits into the
// memory for pages, the engine waits for that. In a larger file waiting gains nothing, so it keeps its saves short.
func (b Background) Unsaved() int {
	part := max(min(cmp.Or(b.MemoryBytes, memoryBytesMax), memoryBytesMax)/memoryParts, 1)
	p := &b.pending
	unsaved := int64(p.bytes + p.pageBytes)
	if held := int64(p.bytes + changeBytes*len(p.values)); b.used+2*held <= pageParts*part { // new pages are half full
		unsaved = held
	}
	scaled := int(min(unsaved*dueBytes/max(part, dueBytes), math.MaxInt32))
	return min(scaled, b.Durable.Unsaved()) // which is less while a save would have to wait for the verification
}

// StartSave implements kv.BackgroundEngine.
func (b Background) StartSave(header []byte) (wait func() error, err error) {
	d, e := b.Durable, b.engine
	if err := d.awaitSave(); err != nil {
		return nil, err
	}

	s := &backgroundSave{pending: d.pending, header: header, name: e.name, done: make(chan struct{}),
		stuck: make(chan struct{})}
	anchor := d.anchor
	begun := make(chan struct{})
	d.saving = s
	d.pending = newPending()
	go func() {
		defer close(s.done)
		s.err = e.do(nil, func() (err error) {
			s.setFile(e.file.db, e.file.spans)
			defer s.setFile(nil, nil)
			close(begun)
			s.used, err = e.save(&s.pending, header, anchor)
			return err
		})
	}()

	select {
	case <-begun:
	case <-s.done:
		err = d.awaitSave()
	}
	return s.wait, err
}

// backgroundSave is a save that holds Engine.mu on a goroutine of its own. Meanwhile reads pass through three layers:
//
//	Durable.pending          the changes since the save began
//	backgroundSave.pending   the changes that it writes
//	the file                 in a read transaction of bbolt
//
// That transaction sees the file before the save or after it. The two differ only in keys that the middle layer hides.
// A transaction lasts for one read, because bbolt waits for all of them when the file outgrows its memory map.
type backgroundSave struct {
	pending pending // immutable
	header  []byte
	name    string
	done    chan struct{}
	// Once done is closed, these are the results of Engine.save.
	used int64
	err  error

	// stuck is closed if bbolt has panicked while it began a read transaction. It then holds a lock that the save needs.
	stuck chan struct{}

	mu    sync.Mutex
	db    *bbolt.DB // nil unless the save holds Engine.mu, without which a compaction may close it
	spans spans     // as of before the save
}

func (s *backgroundSave) setFile(db *bbolt.DB, spans spans) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.db = db
	s.spans = spans
}

// read calls f with the file, which f may only read. It reports false instead if the save, which may be nil, has ended.
// visiting is as for guarded.
func (s *backgroundSave) read(visiting *bool, f func(*file) error) (running bool, err error) {
	if s == nil || isClosed(s.stuck) {
		return false, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.db == nil {
		return false, nil
	}

	began := false
	err = guarded(s.name, visiting, func() error {
		tx, err := s.db.Begin(false)
		began = true
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // it fails only for a transaction that has ended
		return f(&file{keys: tx.Bucket(bucket), spans: s.spans})
	})
	if !began {
		close(s.stuck)
	}
	return true, err
}

// wait returns the save's result. Any goroutine may call it.
func (s *backgroundSave) wait() error {
	select {
	case <-s.done:
	case <-s.stuck:
	}
	if isClosed(s.stuck) {
		return fmt.Errorf("bolt: cannot read %s: %w", s.name, kv.ErrDamaged)
	}
	return s.err
}

// awaitSave waits for the save in the background, if there is one. Its failure stays until Clear.
func (d *Durable) awaitSave() error {
	s := d.saving
	if s == nil {
		return nil
	}
	if err := s.wait(); err != nil {
		return err
	}
	d.header = s.header
	d.used = s.used
	d.saving = nil
	return nil
}

// getSaved returns the value of a key without the pending changes.
func (d *Durable) getSaved(key []byte) (value []byte, err error) {
	s := d.saving
	if running, err := s.read(nil, func(f *file) (err error) {
		var changed bool
		if value, changed = s.pending.get(key); !changed {
			value, err = f.get(f.spans.locate(key))
		}
		return err
	}); running {
		return value, err
	}

	if err := d.awaitSave(); err != nil {
		return nil, err
	}
	return d.engine.Get(key)
}

// scanSaved returns a function that visits a range without the pending changes.
func (d *Durable) scanSaved(reverse bool) scanner {
	return func(from, end []byte, visit func(key, value []byte) bool) error {
		s, visiting := d.saving, false
		if running, err := s.read(&visiting, func(f *file) error {
			return s.pending.scan(func(from, end []byte, visit func(key, value []byte) bool) error {
				return f.visit(from, end, reverse, visit)
			}, from, end, reverse, flagged(&visiting, visit))
		}); running {
			return err
		}

		if err := d.awaitSave(); err != nil {
			return err
		}
		if reverse {
			return d.engine.Descend(from, end, visit)
		}
		return d.engine.Ascend(from, end, visit)
	}
}
