// Package ledger is the workload of the embedded stores. It appends numbered records, and requires that every boot finds
// all those that were acknowledged.
package ledger

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// A Store holds records with the numbers from 1 up.
type Store interface {
	// Append stores a record under the next number in one transaction, and returns that number.
	Append(record func(n uint64) []byte) (uint64, error)
	// Scan visits all records in order.
	Scan(visit func(n uint64, record []byte)) error
	Close() error
}

// record returns what is stored under a number. It spans several sectors, so that a power loss can tear it.
func record(n uint64) []byte { return bytes.Repeat(fmt.Appendf(nil, "%08d ", n), 100) }

// Simulate runs a store on one machine. Environment variables change the test: NO_SYNC=1 opens the store without syncs,
// so that the test must fail, RATE sets the appends per second, and WITHOUT lists faults to turn off.
func Simulate(t *testing.T, open func(dir string, sync bool) (Store, error)) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		w.Without(strings.Fields(os.Getenv("WITHOUT"))...)
		pause := 100 * time.Millisecond
		if rate, err := strconv.Atoi(os.Getenv("RATE")); err == nil && rate > 0 {
			pause = time.Second / time.Duration(rate)
		}

		var acknowledged uint64
		w.Machine("db", func(dir string) error {
			store, err := open(dir, os.Getenv("NO_SYNC") == "")
			if err != nil {
				return err
			}
			if err := verify(w, store, acknowledged); err != nil {
				return err
			}

			w.OnShutdown(func() { _ = store.Close() }) // it can fail only after a disk error
			add := func(context.Context) error {
				before := acknowledged
				n, err := store.Append(record)
				if err != nil {
					return err
				}
				if n <= before {
					w.Failf("Durability", "a record got the number %d, but %d was acknowledged", n, before)
				}
				acknowledged = max(acknowledged, n)
				return nil
			}
			w.Repeat(pause, add)
			w.Eventually("an append succeeds", add)
			return nil
		})
	})
}

func verify(w *progsim.World, store Store, acknowledged uint64) error {
	var count uint64
	err := store.Scan(func(n uint64, found []byte) {
		count++
		if n != count || !bytes.Equal(found, record(n)) {
			w.Failf("Durability", "in place of record %d, the store has record %d with %.40q", count, n, found)
		}
	})
	if err == nil && count < acknowledged {
		w.Failf("Durability", "the store has %d records, but %d were acknowledged", count, acknowledged)
	}
	return err
}
