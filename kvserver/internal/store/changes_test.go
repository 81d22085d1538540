package store

import (
	"runtime"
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
				} else if !r.Wait(t.Context(), nil) {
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
					} else if !r.Wait(t.Context(), nil) {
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
