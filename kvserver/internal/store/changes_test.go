package store

import (
	"context"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// All waiting readers wake up after a change, although only one of them receives the signal.
func TestAllAreWoken(t *testing.T) {
	c := NewChanges(kv.New(kv.DefaultLimits()))
	const readers, entries = 50, 200
	positions := make(chan uint64)
	for range readers {
		r, err := c.Read(kv.KeyRange{}, 1)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for n := 0; n < entries; {
				if _, ok, _ := r.Next(); ok {
					n++
				} else if !r.Wait(t.Context(), nil, nil) {
					break
				}
			}
			_, _, _ = r.Next()
			positions <- r.From
		}()
	}
	for i := range uint64(entries) {
		c.Changed(kv.Change{Key: []byte("k"), Version: 1 + i})
		c.Applied(1 + i)
		if i%20 == 0 {
			time.Sleep(time.Millisecond) // so that some wait
		}
	}
	for range readers {
		if from := <-positions; from != 1+entries {
			t.Errorf("a reader resumes at %d", from)
		}
	}
}

// No reader sleeps on a change that exists. Each round applies a change while the readers are still busy with the one
// before, and then leaves the store idle. The race cannot be forced, so there are many rounds.
func TestNoReaderSleepsOnAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, rounds = 8, 10_000
		c := NewChanges(kv.New(kv.DefaultLimits()))
		defer c.Close()
		var delivered atomic.Uint64
		for range readers {
			r, err := c.Read(kv.KeyRange{}, 1)
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				for {
					if _, ok, _ := r.Next(); ok {
						delivered.Add(1)
					} else if !r.Wait(t.Context(), nil, nil) {
						return
					}
				}
			}()
		}

		var index uint64
		apply := func() {
			index++
			c.Changed(kv.Change{Key: []byte("k"), Version: index})
			c.Applied(index)
		}
		for round := range rounds {
			apply()
			for range round % readers {
				runtime.Gosched()
			}
			apply()
			synctest.Wait()
			if got := delivered.Load(); got != readers*index {
				t.Fatalf("in round %d, all readers sleep with %d changes undelivered", round, readers*index-got)
			}
		}
	})
}

// An entry wakes the readers whose ranges it changes and no others, and each reader gets exactly its changes. Some waits
// time out, so that readers also resume from positions that others have reached for them.
func TestWaitingReadersGetExactlyTheirChanges(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) { checkWaitingReaders(t, seed) })
	}
}

func checkWaitingReaders(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	newKey := func() (key []byte) {
		for range random.IntN(5) {
			key = append(key, "\x00ab\xff"[random.IntN(4)])
		}
		return key
	}
	type watcher struct {
		within    kv.KeyRange
		from      uint64
		want, got []uint64 // versions
		needless  int      // wakeups
	}
	c := NewChanges(kv.New(kv.DefaultLimits()))
	defer c.Close()
	var watchers []*watcher
	open := func(from uint64) {
		start := newKey()
		ends := [][]byte{newKey(), kv.PrefixEnd(start), kv.NextKey(start)}
		r, err := c.Read(kv.KeyRange{Start: start, End: ends[random.IntN(len(ends))]}, from)
		if err != nil {
			t.Fatal(err)
		}
		w := &watcher{within: r.Within, from: from}
		watchers = append(watchers, w)
		timeout := []time.Duration{3 * time.Millisecond, time.Hour}[random.IntN(2)]
		go func() {
			for woken := false; !c.Ended(nil); {
				change, ok, err := r.Next()
				if err != nil {
					t.Error(err)
					return
				}
				if ok {
					w.got, woken = append(w.got, change.Version), false
					continue
				}
				if woken {
					w.needless++
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				woken = r.Wait(ctx, nil, nil)
				cancel()
			}
		}()
	}

	// For half of the seeds, entries also arrive while readers are between their last scan and their wait. That may wake
	// them needlessly.
	racing := seed%2 == 0
	var version uint64
	for index := uint64(1); index <= 300; index++ {
		if !racing {
			synctest.Wait()
		}
		if random.Uint64N(20) <= seed {
			open(index + random.Uint64N(3))
		}
		if !racing || random.IntN(3) == 0 {
			time.Sleep(time.Millisecond)
		}
		if !racing {
			synctest.Wait()
		}
		for range 1 + random.IntN(4) {
			version++
			key := newKey()
			c.Changed(kv.Change{Key: key, Version: version})
			for _, w := range watchers {
				if index >= w.from && string(key) >= string(w.within.Start) && below(key, w.within.End) {
					w.want = append(w.want, version)
				}
			}
		}
		c.Applied(index)
	}

	synctest.Wait()
	for _, w := range watchers {
		// The two entries before its start may wake a reader too.
		if !slices.Equal(w.got, w.want) || (!racing && w.needless > 2) {
			t.Fatalf("seed %d: the reader of %q has got %v with %d needless wakeups, want %v", seed, w.within, w.got, w.needless, w.want)
		}
	}
}

// A waiting reader keeps its place while the feed drops other keys' changes, and learns of a gap in its own range.
func TestWaitingReadersAndDroppedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewChanges(kv.New(kv.DefaultLimits()))
		outcomes := map[string]chan error{"deleted": make(chan error, 1), "written": make(chan error, 1)}
		for key, outcome := range outcomes {
			r, _ := c.Read(kv.KeyRange{Start: []byte(key), End: kv.NextKey([]byte(key))}, 1)
			go func() {
				for r.Wait(t.Context(), nil, nil) {
					if _, ok, err := r.Next(); ok || err != nil {
						outcome <- err
						return
					}
				}
			}()
		}
		var index uint64
		apply := func() {
			index++
			c.Applied(index)
			synctest.Wait()
		}

		for range 2 * ChangesBytesMax / kv.ValueBytesMax {
			c.Changed(kv.Change{Key: []byte("other"), Value: make([]byte, kv.ValueBytesMax)})
			apply()
		}
		if len(outcomes["deleted"]) != 0 {
			t.Fatal(<-outcomes["deleted"])
		}
		c.SkipRange(kv.KeyRange{Start: []byte("d"), End: []byte("e")}, ChangesBytesMax, 0)
		apply()
		if err := <-outcomes["deleted"]; err == nil {
			t.Error("a reader has passed a gap in its range")
		}
		c.Changed(kv.Change{Key: []byte("written")})
		apply()
		if err := <-outcomes["written"]; err != nil {
			t.Error(err)
		}
	})
}
