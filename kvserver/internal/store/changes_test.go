package store

import (
	"testing"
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
