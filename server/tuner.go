package server

import (
	"cmp"
	"sync/atomic"
)

const logMemoryDefault = 160 << 20

// tuner holds the [Tuning] in effect, which replaces those fields of the Config. Any goroutine may use it.
type tuner struct{ current atomic.Pointer[Tuning] }

// load returns the values in effect. The caller must not modify them.
func (u *tuner) load() *Tuning { return u.current.Load() }

// replace puts valid values into effect, with defaults filled in, and returns the previous ones.
func (u *tuner) replace(t Tuning) (old *Tuning) {
	t.SnapshotBytes = cmp.Or(t.SnapshotBytes, 64<<20)
	t.LogMemoryBytes = cmp.Or(t.LogMemoryBytes, max(logMemoryDefault, min(t.SnapshotBytes, 1<<60)/2*5))
	return u.current.Swap(&t)
}
