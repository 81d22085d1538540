package trial

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// tryEngine restores the snapshot of m into a store on engine e, and applies the commands to both stores. They must
// reply alike until the engine fails. The store must then report the error at once, and stop using the engine.
func tryEngine(m *kv.Machine, e *failingEngine, saved []byte, commands []kv.Command) error {
	on := kv.NewOn(m.Limits(), e)
	err := on.Restore(bytes.NewReader(saved))
	for i := 0; i < len(commands) && err == nil && !e.failed; i++ {
		want, got := applyNext(m, 1, &commands[i]), applyNext(on, 1, &commands[i])
		if err := checkEvents(&commands[i], want, m.Events()); err != nil {
			return err
		}
		if err = on.Err(); err == nil && (!bytes.Equal(got, want) || on.Digest() != m.Digest() || on.Len() != m.Len()) {
			return fmt.Errorf(
				"on an engine, %+v is answered %.64q and leaves %d keys, digest %#x; in memory %.64q, %d keys, digest %#x",
				commands[i], got, on.Len(), on.Digest(), want, m.Len(), m.Digest())
		}
	}
	if err == nil && !e.failed {
		want, _ := saveStore(m)
		if saved, err = saveStore(on); err == nil && !bytes.Equal(saved, want) {
			return errors.New("a store on an engine has another snapshot than in memory")
		}
	} else if _, again := saveStore(on); err != nil && again == nil {
		return fmt.Errorf("a store takes a snapshot after its error: %w", err)
	}
	if reported := errors.Is(err, errCall) || errors.Is(err, kv.ErrDamaged); reported != e.failed ||
		(err != nil && !reported) || e.late || e.views != 0 {
		return fmt.Errorf("the store reports %v; its engine has failed: %t, was used after that: %t, has %d views open",
			err, e.failed, e.late, e.views)
	}
	return nil
}

// A failingEngine is an in-memory kv.Engine in which one call fails, or returns a corrupt value.
type failingEngine struct {
	pairs
	failIn  int  // calls until the failing one; zero means none fails
	changes bool // corrupt a value instead of failing
	failed  bool
	late    bool // the engine was used after an error
	views   int  // counts the open views
}

// pairs holds keys with their values, sorted by key.
type pairs []pair

type pair struct{ key, value []byte }

func (p pairs) find(key []byte) (int, bool) {
	return slices.BinarySearchFunc(p, key, func(p pair, key []byte) int { return bytes.Compare(p.key, key) })
}

func (p pairs) between(from, end []byte) pairs {
	lo, _ := p.find(from)
	hi, _ := p.find(end)
	return p[lo:hi]
}

func (e *failingEngine) due() bool {
	e.failIn--
	e.failed = e.failed || e.failIn == 0
	return e.failIn == 0
}

func (e *failingEngine) call() error {
	e.late = e.late || (e.failed && !e.changes)
	if !e.changes && e.due() {
		return errCall
	}
	return nil
}

func (e *failingEngine) read(value []byte) []byte {
	if e.changes && e.due() {
		d := Rand(len(value))
		return garble(value, &d)
	}
	return value
}

func (e *failingEngine) Get(key []byte) ([]byte, error) {
	i, ok := e.find(key)
	if err := e.call(); err != nil || !ok {
		return nil, err
	}
	return e.read(e.pairs[i].value), nil
}

func (e *failingEngine) Put(key, value []byte) error {
	i, ok := e.find(key)
	if !ok {
		e.pairs = slices.Insert(e.pairs, i, pair{key: bytes.Clone(key)})
	}
	e.pairs[i].value = bytes.Clone(value)
	return e.call()
}

func (e *failingEngine) Delete(key []byte) error {
	if i, ok := e.find(key); ok {
		e.pairs = slices.Delete(e.pairs, i, i+1)
	}
	return e.call()
}

func (e *failingEngine) Clear() error {
	e.pairs, e.failed = nil, false
	return e.call()
}

func (e *failingEngine) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	return engineView{e, e.pairs}.Ascend(from, end, visit)
}

func (e *failingEngine) Descend(from, end []byte, visit func(key, value []byte) bool) error {
	for _, p := range slices.Backward(e.between(from, end)) {
		if !visit(p.key, e.read(p.value)) {
			break
		}
	}
	return e.call()
}

func (e *failingEngine) View() (kv.View, error) {
	if err := e.call(); err != nil {
		return nil, err
	}
	e.views++
	return engineView{e, slices.Clone(e.pairs)}, nil
}

type engineView struct {
	engine *failingEngine
	pairs
}

func (v engineView) Ascend(from, end []byte, visit func(key, value []byte) bool) error {
	for _, p := range v.between(from, end) {
		if !visit(p.key, v.engine.read(p.value)) {
			break
		}
	}
	return v.engine.call()
}

func (v engineView) Close() error {
	v.engine.views--
	return nil
}
