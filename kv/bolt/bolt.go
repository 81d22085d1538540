// Package bolt implements kv.Engine on bbolt, a copy-on-write B+ tree in a file. Use it for stores that are larger than
// memory.
//
// The file is scratch space: Open creates it and Close removes it. It is never synced and is not used after a crash,
// because the machine is rebuilt from the latest snapshot and the log.
package bolt

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"runtime"
	"runtime/debug"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Engine is a kv.Engine.
type Engine struct {
	file string
	db   *bbolt.DB

	// The current write transaction. It is committed periodically, to bound its memory, and before each view.
	tx      *bbolt.Tx // nil: none is open
	keys    *bbolt.Bucket
	changes int  // number of changes in tx
	bytes   int  // size of the changes in tx
	deleted bool // tx has deleted a key

	// stuck is set while bbolt begins or ends a transaction. If it panics there, it holds its locks forever.
	stuck bool

	mu    sync.Mutex
	views map[*view]bool // the open views
}

// A transaction is committed after this many changes or bytes. Commands wait for the commit, and until then each change
// may cost a page of memory.
const (
	changesMax = 512
	bytesMax   = 1 << 20
)

var bucket = []byte("keys")

// Open creates an empty engine in file. It unlinks any existing file first, so a process that still has the old one
// open is unaffected.
func Open(file string) (*Engine, error) {
	if err := remove(file); err != nil {
		return nil, err
	}
	e := &Engine{file: file, views: map[*view]bool{}}
	var err error
	for size := mapBytes(); ; size >>= 4 {
		o := bbolt.Options{NoSync: true, NoGrowSync: true, NoFreelistSync: true, FreelistType: bbolt.FreelistMapType, InitialMmapSize: size}
		if e.db, err = bbolt.Open(file, 0o600, &o); err == nil {
			return e, nil
		}
		if size == 0 {
			return nil, err
		}
	}
}

// mapBytes returns the initial size of the memory map. When a file outgrows its map, bbolt remaps it and must first
// wait for all readers, so a snapshot that is being written would block all commands. A large map costs address space
// but no memory; if it fails, Open tries a smaller one. Windows grows the file to the size of the map, and 32-bit
// systems lack the address space. On those, and once the file outgrows the map, commands may wait for snapshots.
func mapBytes() int {
	if runtime.GOOS == "windows" || bits.UintSize == 32 {
		return 0
	}
	return 1 << (bits.UintSize - 26) // 256 GiB
}

// Close closes the engine and all views that are still open, and removes the file.
func (e *Engine) Close() error {
	e.mu.Lock()
	var open []*view
	for v := range e.views {
		open = append(open, v)
	}
	e.mu.Unlock()
	var err error
	for _, v := range open {
		err = errors.Join(err, v.Close())
	}
	if e.tx != nil {
		err = errors.Join(err, e.rollback())
	}
	if !e.stuck { // otherwise the file stays open until the process exits
		err = errors.Join(err, e.db.Close())
	}
	return errors.Join(err, remove(e.file))
}

func remove(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (e *Engine) rollback() (err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if e.stuck {
		return nil
	}
	e.stuck = true
	err = e.tx.Rollback()
	e.stuck = false
	return err
}

// guard turns a panic into an error. Every function that reads the file defers it, with the result of
// debug.SetPanicOnFault(true). bbolt reads through a memory map, so corruption and I/O errors surface as panics. A
// panic from a visitor is passed on.
func (e *Engine) guard(before bool, visiting *bool, err *error) {
	debug.SetPanicOnFault(before)
	what := recover()
	if what == nil {
		return
	}
	if _, fault := what.(interface{ Addr() uintptr }); !fault && visiting != nil && *visiting {
		panic(what)
	}
	*err = fmt.Errorf("bolt: %s is damaged or cannot be read: %v", e.file, what)
}

// begin makes sure that there is a transaction.
func (e *Engine) begin() (err error) {
	if e.tx != nil {
		return nil
	}
	e.stuck = true
	tx, err := e.db.Begin(true)
	e.stuck = false
	if err != nil {
		return err
	}
	e.tx, e.changes, e.bytes, e.deleted = tx, 0, 0, false
	e.keys, err = tx.CreateBucketIfNotExists(bucket)
	return err
}

func (e *Engine) commit() error {
	if e.tx == nil {
		return nil
	}
	tx := e.tx
	e.tx, e.keys = nil, nil
	e.stuck = true
	err := tx.Commit()
	e.stuck = false
	return err
}

// changed counts a change, and commits if there are many.
func (e *Engine) changed(n int) error {
	e.changes++
	e.bytes += n
	if e.changes < changesMax && e.bytes < bytesMax {
		return nil
	}
	return e.commit()
}

// Get implements kv.Engine.
func (e *Engine) Get(key []byte) (value []byte, err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if err := e.begin(); err != nil {
		return nil, err
	}
	return bytes.Clone(e.keys.Get(key)), nil
}

// Put implements kv.Engine.
func (e *Engine) Put(key, value []byte) (err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if err := e.begin(); err != nil {
		return err
	}
	if err := e.keys.Put(key, bytes.Clone(value)); err != nil { // bbolt copies the key, but keeps the value
		return err
	}
	return e.changed(len(key) + len(value))
}

// Delete implements kv.Engine.
func (e *Engine) Delete(key []byte) (err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if err := e.begin(); err != nil {
		return err
	}
	if err := e.keys.Delete(key); err != nil {
		return err
	}
	e.deleted = true
	return e.changed(len(key))
}

// Clear implements kv.Engine.
func (e *Engine) Clear() (err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if err := e.begin(); err != nil {
		return err
	}
	if err := e.tx.DeleteBucket(bucket); err != nil {
		return err
	}
	return e.commit()
}

// Ascend implements kv.Engine.
func (e *Engine) Ascend(from, end []byte, visit func(key, value []byte) bool) (err error) {
	visiting := false
	defer e.guard(debug.SetPanicOnFault(true), &visiting, &err)
	if err := e.begin(); err != nil {
		return err
	}
	ascend(e.keys, from, end, visit, &visiting)
	return nil
}

func ascend(keys *bbolt.Bucket, from, end []byte, visit func(key, value []byte) bool, visiting *bool) {
	c := keys.Cursor()
	for k, v := c.Seek(from); k != nil && bytes.Compare(k, end) < 0; k, v = c.Next() {
		*visiting = true
		if !visit(k, v) {
			break
		}
		*visiting = false
	}
}

// Descend implements kv.Engine.
func (e *Engine) Descend(from, end []byte, visit func(key, value []byte) bool) (err error) {
	visiting := false
	defer e.guard(debug.SetPanicOnFault(true), &visiting, &err)
	if e.deleted { // until a commit there may be empty pages, which a reverse cursor mistakes for the end
		if err := e.commit(); err != nil {
			return err
		}
	}
	if err := e.begin(); err != nil {
		return err
	}
	c := e.keys.Cursor()
	var v []byte
	k, _ := c.Seek(end)
	if k == nil {
		k, v = c.Last()
	} else {
		k, v = c.Prev()
	}
	for ; k != nil && bytes.Compare(k, from) >= 0; k, v = c.Prev() {
		visiting = true
		if !visit(k, v) {
			break
		}
		visiting = false
	}
	return nil
}

// view is a read-only transaction.
type view struct {
	engine *Engine
	tx     *bbolt.Tx
}

// View implements kv.Engine.
func (e *Engine) View() (_ kv.View, err error) {
	defer e.guard(debug.SetPanicOnFault(true), nil, &err)
	if err := e.commit(); err != nil {
		return nil, err
	}
	tx, err := e.db.Begin(false)
	if err != nil {
		return nil, err
	}
	v := &view{e, tx}
	e.mu.Lock()
	e.views[v] = true
	e.mu.Unlock()
	return v, nil
}

// Ascend implements kv.View.
func (v *view) Ascend(from, end []byte, visit func(key, value []byte) bool) (err error) {
	visiting := false
	defer v.engine.guard(debug.SetPanicOnFault(true), &visiting, &err)
	if keys := v.tx.Bucket(bucket); keys != nil { // just after Clear there is none
		ascend(keys, from, end, visit, &visiting)
	}
	return nil
}

// Close implements kv.View.
func (v *view) Close() error {
	v.engine.mu.Lock()
	open := v.engine.views[v]
	delete(v.engine.views, v)
	v.engine.mu.Unlock()
	if !open {
		return nil // the engine was closed
	}
	return v.tx.Rollback()
}
