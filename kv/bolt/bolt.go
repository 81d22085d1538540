// Package bolt implements kv.Engine on bbolt, a copy-on-write B+ tree in a file. Use it for stores that are larger than
// memory.
//
// A store on OpenDurable and kv.Resume continues from its file after a restart, and needs no snapshots of its own. The
// file of Open is scratch space instead: it is never synced, Close removes it, and the store is rebuilt from the latest
// snapshot and the log.
//
// Deleting a range takes no time per key. A background goroutine then frees the pages, and replaces a file that is
// largely free by a compact copy.
package bolt

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// CompactSuffix is appended to the name of an engine's file to name its copy during a compaction.
const CompactSuffix = ".compact"

// Engine is a kv.Engine and a kv.RangeDeleter.
type Engine struct {
	name   string
	closed chan struct{}
	worker sync.WaitGroup
	// verified is closed when the file has been verified in the background, with the result in damage. It may be nil.
	verified chan struct{}
	damage   error

	mu      sync.Mutex
	file    *file
	err     error // the engine has failed permanently
	onFull  func() bool
	reclaim reclaimer
}

var _ kv.RangeDeleter = (*Engine)(nil)

// Open creates an empty engine in file. It first unlinks any existing file, and any with CompactSuffix, so a process
// that still has the old one open is unaffected.
func Open(file string) (*Engine, error) {
	if err := errors.Join(remove(file), remove(file+CompactSuffix)); err != nil {
		return nil, err
	}
	e := &Engine{name: file, closed: make(chan struct{}), reclaim: reclaimer{settle: settleTime}}
	for size := mapBytes(file); ; size >>= 4 {
		var err error
		e.file, err = create(file, size, false)
		if err == nil {
			return e, nil
		}
		if size == 0 {
			return nil, err
		}
	}
}

// OnFull makes the engine wait while its disk is full, instead of failing. It calls wait after each failed write, and
// tries again if wait returns true. wait should sleep, and must return false before the engine can be closed.
//
// The engine never waits after a failed sync, which is how a thinly provisioned volume or a network file system may report
// that it is full. It fails instead, and OpenDurable then finds the last Save that reached the disk.
func (e *Engine) OnFull(wait func() bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.onFull = wait
}

// Close closes the engine and all views that are still open, and removes the file.
func (e *Engine) Close() error {
	e.mu.Lock()
	again := e.err == fs.ErrClosed
	failed := e.err != nil
	e.err = fs.ErrClosed
	e.mu.Unlock()
	if again {
		return nil
	}
	close(e.closed)
	e.worker.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	if !failed {
		e.file.maybeNoteCleanStop(e.name)
	}
	if e.file.saves > 0 {
		e.file.name = "" // keep it
	}
	var err error
	for _, f := range []*file{e.file, e.reclaim.next, e.reclaim.retired} {
		if f != nil {
			err = errors.Join(err, f.close())
		}
	}
	return err
}

func remove(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// guarded runs f, and turns a panic into an error. bbolt reads through a memory map, so corruption and I/O errors
// surface as panics. A panic while *visiting is a visitor's own, and is passed on.
func guarded(name string, visiting *bool, f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		what := recover()
		if what == nil {
			return
		}
		if _, fault := what.(interface{ Addr() uintptr }); !fault && visiting != nil && *visiting {
			panic(what)
		}
		err = fmt.Errorf("bolt: cannot read %s (%v): %w", name, what, kv.ErrDamaged)
	}()
	return f()
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// awaitVerification returns once bbolt may be used, or with the damage that forbids it.
func (e *Engine) awaitVerification() error {
	if e.verified != nil {
		<-e.verified
	}
	return e.damage
}

// do runs an operation on the file, with a transaction open.
func (e *Engine) do(visiting *bool, f func() error) error {
	_ = e.awaitVerification() // read reports it
	return e.read(visiting, f)
}

// read is like do, for an operation that copes with an unverified file.
func (e *Engine) read(visiting *bool, f func() error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.err == nil && e.file.unverified != nil && isClosed(e.verified) {
		e.file.unverified = nil
		if e.damage != nil {
			e.err = fmt.Errorf("bolt: %s: %w", e.name, e.damage)
		}
	}
	if e.err != nil {
		return e.err
	}
	err := guarded(e.name, visiting, func() error {
		if err := e.file.begin(); err != nil {
			return err
		}
		return f()
	})
	if !isFull(err) {
		e.err = err
	}
	e.maybeReclaim()
	return err
}

// commit commits the file's transaction. On a full disk it gives up a compaction, and then waits if it may.
func (e *Engine) commit() error {
	for {
		err := e.file.commit()
		if !isFull(err) || (!e.failCompaction(err) && (e.onFull == nil || !e.onFull())) {
			return err
		}
	}
}

// Get implements kv.Engine.
func (e *Engine) Get(key []byte) (value []byte, err error) {
	err = e.read(nil, func() (err error) {
		value, err = e.file.get(e.file.spans.locate(key))
		return err
	})
	return value, err
}

// Put implements kv.Engine.
func (e *Engine) Put(key, value []byte) error {
	return e.set(key, append([]byte{}, value...)) // bbolt keeps the value until the commit
}

// Delete implements kv.Engine.
func (e *Engine) Delete(key []byte) error { return e.set(key, nil) }

func (e *Engine) set(key, value []byte) error {
	return e.do(nil, func() error {
		if err := e.file.set(key, value); err != nil {
			return err
		}
		e.mirror(key, value)
		if e.file.due() {
			return e.commit()
		}
		return nil
	})
}

// DeleteRange implements kv.RangeDeleter.
func (e *Engine) DeleteRange(from, end []byte) error {
	return e.do(nil, func() error {
		e.drop(from, end)
		return nil
	})
}

func (e *Engine) drop(from, end []byte) {
	e.file.drop(from, end)
	if next := e.reclaim.next; next != nil {
		next.drop(from, end)
	}
}

// Clear implements kv.Engine.
func (e *Engine) Clear() error {
	return e.do(nil, func() error {
		e.clear()
		return nil
	})
}

func (e *Engine) clear() {
	e.abandonCompaction()
	e.file.drop(nil, lastKey)
	e.file.cleared = e.file.used >= e.file.wasteMin
}

// Ascend implements kv.Engine.
func (e *Engine) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	visiting := false
	return e.read(&visiting, func() error { return e.file.visit(from, end, false, flagged(&visiting, visit)) })
}

// Descend implements kv.Engine.
func (e *Engine) Descend(from, end []byte, visit func(key, value []byte) bool) error {
	visiting := false
	return e.read(&visiting, func() error {
		if e.file.deleted { // until a commit there may be empty pages, which a reverse cursor mistakes for the end
			if err := e.commit(); err != nil {
				return err
			}
		}
		return e.file.visit(from, end, true, flagged(&visiting, visit))
	})
}

// flagged returns a visitor that sets *visiting while it calls visit.
func flagged(visiting *bool, visit func(key, value []byte) bool) func(key, value []byte) bool {
	return func(key, value []byte) bool {
		*visiting = true
		more := visit(key, value)
		*visiting = false
		return more
	}
}
