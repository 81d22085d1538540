package sim

import (
	"bytes"
	"slices"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// failingEngine is a kv.Engine in memory, of which one call fails, or returns a value that was changed.
type failingEngine struct {
	pairs
	failIn  int  // calls until that one; zero: none
	changes bool // it changes a value instead
	failed  bool
	late    bool // it was used after an error
	views   int  // that are open
}

// pairs are keys with their values, in order.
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
	if e.late = e.late || e.failed && !e.changes; !e.changes && e.due() {
		return errCall
	}
	return nil
}

func (e *failingEngine) read(value []byte) []byte {
	if e.changes && e.due() {
		d := dice(len(value))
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
