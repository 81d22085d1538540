package bolt

import (
	"fmt"
	"math"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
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
	saving  *backgroundSave // or nil
	largest int             // length of the longest value that the file may hold
	used    int64           // file.used after the last save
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
	return &Durable{engine: e, dir: f.dir, header: f.header, anchor: f.anchor, largest: f.largest, used: f.used,
		pending: newPending()}
}

// OnFull is as for an Engine.
func (d *Durable) OnFull(wait func() bool) { d.engine.OnFull(wait) }

// Close closes the engine and its views, and discards the changes since the last Save. It removes a file to which
// nothing was ever saved.
func (d *Durable) Close() error {
	if err := d.awaitSave(); err != nil && isClosed(d.saving.stuck) {
		return err // the file stays open until the process exits
	}
	return d.engine.Close()
}

// Get implements kv.Engine.
func (d *Durable) Get(key []byte) ([]byte, error) {
	if value, changed := d.pending.get(key); changed {
		return value, nil
	}
	return d.getSaved(key)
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
	d.largest = max(d.largest, len(value))
	if d.pending.set(key, value) {
		d.pending.pageBytes += pageBytes + d.largest/4 // the page may also hold large values
	}
}

// DeleteRange implements kv.RangeDeleter.
func (d *Durable) DeleteRange(from, end []byte) error {
	d.pending.drop(from, end)
	return nil
}

// Clear implements kv.Engine.
func (d *Durable) Clear() error {
	if err := d.awaitSave(); err != nil && isClosed(d.saving.stuck) {
		return err
	}
	d.saving = nil // if it has failed, its changes no longer matter
	d.pending = newPending()
	d.pending.cleared = true
	return d.DeleteRange(nil, lastKey)
}

// Ascend implements kv.Engine.
func (d *Durable) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return d.pending.scan(d.scanSaved(false), from, end, false, visit)
}

// Descend implements kv.Engine.
func (d *Durable) Descend(from, end []byte, visit func(key, value []byte) bool) error {
	return d.pending.scan(d.scanSaved(true), from, end, true, visit)
}

// View implements kv.Engine.
func (d *Durable) View() (kv.View, error) {
	if err := d.awaitSave(); err != nil {
		return nil, err
	}
	saved, err := d.engine.View()
	if err != nil {
		return nil, err
	}
	return &pendingView{saved, d.pending.clone()}, nil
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
	unsaved := d.pending.bytes + d.pending.pageBytes
	if e := d.engine; e.verified != nil && !isClosed(e.verified) {
		return unsaved / 8
	}
	return unsaved
}

// Save implements kv.DurableEngine.
func (d *Durable) Save(header []byte) error {
	if err := d.awaitSave(); err != nil {
		return err
	}
	e := d.engine
	if err := e.do(nil, func() (err error) {
		d.used, err = e.save(&d.pending, header, d.anchor)
		return err
	}); err != nil {
		return err
	}
	d.header = header
	d.pending = newPending()
	return nil
}

// save commits changes to the file, with a header and an anchor. It returns the new file.used.
func (e *Engine) save(p *pending, header, anchor []byte) (used int64, err error) {
	if p.cleared {
		e.clear() // which covers the later ranges too
	} else {
		p.eachDropped(e.drop)
	}
	p.order.Ascend(func(key string) bool {
		c := change{[]byte(key), p.values[key]}
		if err = e.file.set(c.name, c.value); err == nil {
			e.mirror(c.name, c.value)
		}
		return err == nil
	})
	if err != nil {
		return 0, err
	}
	e.file.shuffled = e.file.shuffled || p.shuffled // more keys are likely to come in between
	if err := e.file.save(e.file.saves+1, header, anchor); err != nil {
		return 0, err
	}
	if err := e.commit(); err != nil {
		return 0, err
	}
	return e.file.used, e.file.checkNamed() // the caller may now discard the log that leads to this state
}
