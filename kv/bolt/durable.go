package bolt

import (
	"bytes"
	"fmt"
	"math"

	"github.com/google/btree"

	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Durable is a kv.AnchoredEngine, a kv.SuspectEngine and a kv.RangeDeleter. It holds changes in memory until Save writes
// them in one transaction, so the file always has the state of some Save, whenever the background work commits.
type Durable struct {
	engine  *Engine
	dir     system.Pin
	suspect bool
	header  []byte
	anchor  []byte // for the next Save
	pending pending

	unsaved  int
	largest  int    // length of the longest value that the file may hold
	last     []byte // the key of the latest change
	shuffled bool   // the changes did not come in the order of their keys
	cleared  bool
}

var _ interface {
	kv.AnchoredEngine
	kv.SuspectEngine
	kv.RangeDeleter
} = (*Durable)(nil)

// OpenDurable opens the engine in file, and creates it if it does not exist. Only one process can have it open. The error
// wraps kv.ErrDamaged if the file is corrupt. Of a large file only the free list and the header are verified at once, and
// the rest in the background. Reads verify what they need meanwhile, and Save waits. Damage then makes the engine fail.
// A file that is suspect is verified at once.
func OpenDurable(file string) (*Durable, error) {
	suspect, deferFrom := isSuspect(file), int64(backgroundBytesMin)
	if suspect {
		deferFrom = math.MaxInt64
	}
	f, err := recoverFile(file, deferFrom)
	if err != nil {
		return nil, fmt.Errorf("bolt: %s: %w", file, err)
	}
	d := newDurable(file, f)
	d.suspect = suspect && f.saves > 0
	if suspect && !d.suspect { // the damaged file is gone
		_ = d.SetSuspect(false) // on failure, the next start merely verifies the new one
	}

	e := d.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if u := f.unverified; u != nil {
		e.worker.Go(func() { e.verifyInBackground(u) })
	}
	e.maybeReclaim()
	return d, nil
}

func newDurable(name string, f *file) *Durable {
	e := &Engine{name: name, file: f, closed: make(chan struct{}), reclaim: reclaimer{settle: settleTime}}
	if f.unverified != nil {
		e.verified = make(chan struct{})
	}
	return &Durable{engine: e, dir: f.dir, header: f.header, anchor: f.anchor, largest: f.largest, pending: newPending()}
}

// OnFull is as for an Engine.
func (d *Durable) OnFull(wait func() bool) { d.engine.OnFull(wait) }

// Close closes the engine and its views, and discards the changes since the last Save. It removes a file to which
// nothing was ever saved.
func (d *Durable) Close() error { return d.engine.Close() }

// Get implements kv.Engine.
func (d *Durable) Get(key []byte) ([]byte, error) {
	if c, ok := d.pending.changes.Get(change{name: key}); ok {
		return c.value, nil
	}
	if d.pending.dropped.generation(key) != 0 {
		return nil, nil
	}
	return d.engine.Get(key)
}

// Put implements kv.Engine.
func (d *Durable) Put(key, value []byte) error {
	d.set(key, append([]byte{}, value...))
	return nil
}

// Delete implements kv.Engine.
func (d *Durable) Delete(key []byte) error {
	d.set(key, nil)
	return nil
}

// pageBytes is what bbolt usually writes for a change, besides its value.
const pageBytes = 4 << 10

func (d *Durable) set(key, value []byte) {
	key = bytes.Clone(key)
	d.shuffled = d.shuffled || bytes.Compare(key, d.last) < 0
	d.last, d.largest = key, max(d.largest, len(value))
	old, again := d.pending.changes.ReplaceOrInsert(change{key, value})
	if d.unsaved += len(value) - len(old.value); !again {
		d.unsaved += len(key) + pageBytes + d.largest/4 // the page may also hold large values
	}
}

// DeleteRange implements kv.RangeDeleter.
func (d *Durable) DeleteRange(from, end []byte) error {
	for c, ok := d.pending.first(from, end, false); ok; c, ok = d.pending.first(from, end, false) {
		d.pending.changes.Delete(c)
	}
	d.pending.dropped = d.pending.dropped.with(from, end, 1)
	d.unsaved += len(from) + len(end) + pageBytes
	return nil
}

// Clear implements kv.Engine.
func (d *Durable) Clear() error {
	d.pending, d.cleared = newPending(), true
	d.unsaved, d.last, d.shuffled = 0, nil, false
	return d.DeleteRange(nil, lastKey)
}

// Ascend implements kv.Engine.
func (d *Durable) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return d.pending.scan(d.engine.Ascend, from, end, false, visit)
}

// Descend implements kv.Engine.
func (d *Durable) Descend(from, end []byte, visit func(key, value []byte) bool) error {
	return d.pending.scan(d.engine.Descend, from, end, true, visit)
}

// View implements kv.Engine.
func (d *Durable) View() (kv.View, error) {
	saved, err := d.engine.View()
	if err != nil {
		return nil, err
	}
	return &pendingView{saved, pending{d.pending.changes.Clone(), d.pending.dropped}}, nil
}

// Saved implements kv.DurableEngine.
func (d *Durable) Saved() []byte { return d.header }

// SetAnchor implements kv.AnchoredEngine.
func (d *Durable) SetAnchor(anchor []byte) { d.anchor = anchor }

// Anchor implements kv.AnchoredEngine.
func (d *Durable) Anchor() []byte { return d.anchor }

// Unsaved implements kv.DurableEngine. While Save would have to wait for the verification, it reports an eighth, so that
// more changes are held in memory first.
func (d *Durable) Unsaved() int {
	if e := d.engine; e.verified != nil && !isClosed(e.verified) {
		return d.unsaved / 8
	}
	return d.unsaved
}

// Save implements kv.DurableEngine.
func (d *Durable) Save(header []byte) error {
	e := d.engine
	err := e.do(nil, func() (err error) {
		if d.cleared {
			e.clear() // which covers the later ranges too
		} else {
			d.pending.eachDropped(e.drop)
		}
		d.pending.changes.Ascend(func(c change) bool {
			if err = e.file.set(c.name, c.value); err == nil {
				e.mirror(c.name, c.value)
			}
			return err == nil
		})
		if err != nil {
			return err
		}
		e.file.shuffled = e.file.shuffled || d.shuffled // more keys are likely to come in between
		if err := e.file.save(e.file.saves+1, header, d.anchor); err != nil {
			return err
		}
		if err := e.commit(); err != nil {
			return err
		}
		return e.file.checkNamed() // the caller may now discard the log that leads to this state
	})
	if err == nil {
		d.header, d.pending = header, newPending()
		d.unsaved, d.last, d.shuffled, d.cleared = 0, nil, false, false
	}
	return err
}

// pending holds the changes that the file does not have yet.
type pending struct {
	changes *btree.BTreeG[change] // by key; they are later than dropped
	dropped spans                 // a generation other than zero hides the file's keys
}

func newPending() pending {
	return pending{btree.NewG(16, func(a, b change) bool { return bytes.Compare(a.name, b.name) < 0 }), spans{{}}}
}

func (p *pending) eachDropped(drop func(from, end []byte)) {
	for i, s := range p.dropped {
		if from, end := p.dropped.clip(i, nil, lastKey); s.generation != 0 && bytes.Compare(from, end) < 0 {
			drop(from, end)
		}
	}
}

// first returns the change with the lowest key in a range or, in reverse, the highest.
func (p *pending) first(from, end []byte, reverse bool) (found change, ok bool) {
	take := func(c change) bool {
		if reverse && bytes.Equal(c.name, end) {
			return true
		}
		found, ok = c, bytes.Compare(from, c.name) <= 0 && bytes.Compare(c.name, end) < 0
		return false
	}
	if reverse {
		p.changes.DescendLessOrEqual(change{name: end}, take)
	} else {
		p.changes.AscendGreaterOrEqual(change{name: from}, take)
	}
	return found, ok
}

// scan visits a range of the file, which saved reads in the given direction, with the changes applied.
func (p *pending) scan(saved func(from, end []byte, visit func(key, value []byte) bool) error, from, end []byte,
	reverse bool, visit func(key, value []byte) bool) error {
	next, ok := p.first(from, end, reverse)
	more, direction := true, 1
	if reverse {
		direction = -1
	}
	// upto visits the changes up to key, or all of them if it is nil, and reports whether one of them replaces key.
	upto := func(key []byte) (replaced bool) {
		for more && ok && (key == nil || direction*bytes.Compare(next.name, key) <= 0) {
			more, replaced = next.value == nil || visit(next.name, next.value), bytes.Equal(next.name, key)
			if reverse {
				next, ok = p.first(from, next.name, true)
			} else {
				next, ok = p.first(append(next.name[:len(next.name):len(next.name)], 0), end, false)
			}
		}
		return replaced
	}
	first, last := p.dropped.find(from), p.dropped.find(end)
	if reverse {
		first, last = last, first
	}
	for i := first; i != last+direction && more; i += direction {
		lower, upper := p.dropped.clip(i, from, end)
		if p.dropped[i].generation != 0 || bytes.Compare(lower, upper) >= 0 {
			continue
		}
		if err := saved(lower, upper, func(key, value []byte) bool {
			if !upto(key) && more {
				more = visit(key, value)
			}
			return more
		}); err != nil {
			return err
		}
	}
	upto(nil)
	return nil
}

// pendingView is a view of the file, and of the changes that it did not have yet.
type pendingView struct {
	kv.View
	pending pending
}

// Ascend implements kv.View.
func (v *pendingView) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return v.pending.scan(v.View.Ascend, from, end, false, visit)
}
