package progsim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
)

// Store connects [CheckStore] to a key-value store whose handle has the type DB. The functions are called one at a time,
// and may keep their arguments. Keys and values consist of ASCII letters and digits, and values have 8 bytes to 16 KiB.
type Store[DB any] struct {
	// Open opens the store in dir, or creates it. Each boot calls it once. To test a graceful shutdown too, it can pass a
	// function that closes the store to [World.OnShutdown].
	Open func(dir string) (DB, error)
	// Put sets a key. A nil error acknowledges the write as durable. After an error, the write may still take effect.
	Put func(db DB, key, value []byte) error
	// Get returns the value of a key. For a missing key, it returns an empty value and no error.
	Get func(db DB, key []byte) ([]byte, error)
	// Delete removes a key, which may be missing. Its result means the same as that of Put. It may be nil.
	Delete func(db DB, key []byte) error
}

// CheckStore checks that every acknowledged write to a store survives, and that no value is invented. Call it once, in the
// setup of [Run]. It turns on the faults power-loss and disk-error, which [World.Without] can turn off again, and adds a
// machine named "store" that writes and reads random keys, and reads all of them at each boot.
//
// A read violates "Durability" unless it returns the key's latest acknowledged write, or a later one that has failed or
// been interrupted. It violates "Integrity" if the value has never been written to that key. After the faults, the store
// must open, and set, overwrite and delete a key. A store that does not keep syncing files in its directory cannot pass
// a test with power-loss.
//
// Faults begin once the store has been created, because many stores do not survive a crash while they write their first
// header, when they have no data to lose.
func CheckStore[DB any](w *World, s Store[DB]) {
	if s.Open == nil || s.Put == nil || s.Get == nil {
		w.misuse("CheckStore needs Open, Put and Get")
		return
	}
	w.With("power-loss", "disk-error")

	c := &storeCheck[DB]{world: w, store: s, random: w.engine.NewRandom()}
	c.keys = make([]storeKey, storeKeyCounts[c.random.IntN(len(storeKeyCounts))])
	for i := range c.keys {
		c.keys[i] = storeKey{name: fmt.Sprint("key", i), allowed: []storeWrite{{}}}
	}
	w.unopened++
	w.Machine("store", c.boot)
}

// storeKeyCounts are the numbers of keys that a seed can have. With few, most writes overwrite. With many, old data has
// to survive compactions.
var storeKeyCounts = [...]int{3, 20, 100}

const (
	// storePause is the mean time between two operations.
	storePause = 80 * time.Millisecond
	// A value has from valueBytesMin to valueBytesMin << valueDoublings bytes, so it can span sectors and pages.
	valueBytesMin  = 8
	valueDoublings = 11
	// One operation in readOneIn is a read, and one write in deleteOneIn is a deletion.
	readOneIn   = 5
	deleteOneIn = 6
)

// A storeCheck is the state of CheckStore that outlives the boots.
type storeCheck[DB any] struct {
	world  *World
	store  Store[DB]
	random *rand.Rand
	keys   []storeKey
	puts   int
	booted bool
}

type storeKey struct {
	name string
	// allowed has the latest acknowledged write, and then those after it, whose outcome is unknown. A read does not shorten
	// the list, because a store need not make durable what it has never acknowledged.
	allowed []storeWrite
	// puts has all writes of a value.
	puts []storeWrite
}

// A storeWrite identifies a value. With the size zero, it is a deletion or the initial state.
type storeWrite struct {
	serial, size int
	at           time.Duration
}

// value repeats the serial number, so that each sector differs from those of all other values.
func (w storeWrite) value() []byte {
	unit := fmt.Appendf(nil, "v%d", w.serial)
	return bytes.Repeat(unit, w.size/len(unit)+1)[:w.size]
}

func (w storeWrite) String() string {
	if w.size == 0 {
		return fmt.Sprintf("its deletion at %.3f", w.at.Seconds())
	}
	return fmt.Sprintf("the write at %.3f (%s)", w.at.Seconds(), describeValue(w.value()))
}

func describeValue(value []byte) string { return fmt.Sprintf("%d bytes, %.16q", len(value), value) }

// boot is the machine's main function.
func (c *storeCheck[DB]) boot(dir string) error {
	w := c.world
	first := !c.booted
	c.booted = true

	b := w.bootOf(kernel.Current())
	b.promisesDurability = true

	// The mutex keeps the first reads, the workload, the check of recovery and the shutdown apart.
	var mu sync.Mutex
	var db DB
	exclusively := func(f func(DB) error) func(context.Context) error {
		return func(context.Context) error {
			mu.Lock()
			defer mu.Unlock()
			if b.stopping {
				return context.Canceled
			}
			return f(db)
		}
	}

	// As a call, this counts as hung if it never returns.
	err := b.call(func(ctx context.Context) (err error) {
		db, err = c.store.Open(dir)
		if err != nil {
			return fmt.Errorf("the store does not open: %w", err)
		}
		if len(b.stops) > 0 {
			w.OnShutdown(func() { _ = exclusively(nil)(context.Background()) }) // it only waits for the operation in flight
		}

		err = exclusively(c.readAll)(ctx)
		if err != nil && first {
			w.misuse("in a new store, %v; for a missing key, Get must return an empty value and no error", err)
		}
		return err
	})
	if first {
		w.unopened--
	}
	if err != nil {
		return err
	}

	w.Repeat(storePause, exclusively(c.operate))
	w.Eventually("the store accepts each kind of write and returns all keys", exclusively(c.writeAndReadAll))
	return nil
}

// operate makes a random operation.
func (c *storeCheck[DB]) operate(db DB) error {
	if c.random.IntN(readOneIn) == 0 {
		return c.read(db, c.randomKey())
	}

	k := c.randomKey()
	if c.store.Delete != nil && c.random.IntN(deleteOneIn) == 0 {
		return c.delete(db, k)
	}
	return c.put(db, k)
}

// writeAndReadAll sets, overwrites and deletes a key. The workload tolerates errors, so only this check notices a kind
// of write that never succeeds.
func (c *storeCheck[DB]) writeAndReadAll(db DB) error {
	k := c.randomKey()
	steps := []func(DB, *storeKey) error{c.read, c.put, c.put, c.read}
	if c.store.Delete != nil {
		steps = append(steps, c.delete)
	}

	for _, step := range steps {
		err := step(db, k)
		if err != nil {
			return err
		}
	}
	return c.readAll(db)
}

func (c *storeCheck[DB]) randomKey() *storeKey { return &c.keys[c.random.IntN(len(c.keys))] }

func (c *storeCheck[DB]) put(db DB, k *storeKey) error {
	c.puts++
	least := valueBytesMin << c.random.IntN(valueDoublings)
	write := storeWrite{serial: c.puts, size: least + c.random.IntN(least), at: c.world.engine.Now()}
	k.puts = append(k.puts, write)
	return c.record(k, write, "Put", func() error { return c.store.Put(db, []byte(k.name), write.value()) })
}

func (c *storeCheck[DB]) delete(db DB, k *storeKey) error {
	write := storeWrite{at: c.world.engine.Now()}
	return c.record(k, write, "Delete", func() error { return c.store.Delete(db, []byte(k.name)) })
}

// record performs a write, and updates the values that the key may have.
func (c *storeCheck[DB]) record(k *storeKey, write storeWrite, method string, perform func() error) error {
	k.allowed = append(k.allowed, write)
	err := perform()
	if err != nil {
		return fmt.Errorf("%s fails: %w", method, err)
	}

	if !c.world.callerIsDead() {
		k.allowed = []storeWrite{write}
	}
	return nil
}

func (c *storeCheck[DB]) readAll(db DB) error {
	for i := range c.keys {
		if err := c.read(db, &c.keys[i]); err != nil {
			return err
		}
	}
	return nil
}

// read gets a key, and reports a value that it must not have.
func (c *storeCheck[DB]) read(db DB, k *storeKey) error {
	value, err := c.store.Get(db, []byte(k.name))
	if err != nil {
		return fmt.Errorf("Get(%q) fails: %w", k.name, err)
	}
	matches := func(w storeWrite) bool { return w.size == len(value) && bytes.Equal(w.value(), value) }
	if slices.ContainsFunc(k.allowed, matches) {
		return nil
	}

	switch older := slices.IndexFunc(k.puts, matches); {
	case len(value) == 0:
		c.world.Failf("Durability", "%s is missing, but %v was acknowledged", k.name, k.allowed[0])
	case older >= 0:
		c.world.Failf("Durability", "%s has the value of %v, but %v was acknowledged", k.name, k.puts[older], k.allowed[0])
	default:
		c.world.Failf("Integrity", "%s has a value that was never written to it (%s)", k.name, describeValue(value))
	}
	return nil
}
