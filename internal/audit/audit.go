// Package audit lets a simulation look inside a replica: at its memory budgets, at what it declares durable, and at the
// answers that are outstanding. Outside a simulation, Register does nothing and At returns nil.
package audit

import (
	"slices"
	"sync"
	"sync/atomic"
)

// An Owner is a *server.Server, which this package cannot import.
type Owner interface{ Done() <-chan struct{} }

type budget struct {
	name string
	held func() bool
}

var (
	enabled atomic.Bool
	mu      sync.Mutex
	budgets = map[Owner][]budget{}
	tight   sync.Map // from an Owner to the size of its budgets
)

// Enable makes Register keep its arguments, until Forget.
func Enable() { enabled.Store(true) }

// Register adds a budget of a replica. held reports whether any of it is in use, and must be safe for concurrent use.
func Register(o Owner, name string, held func() bool) {
	if enabled.Load() {
		mu.Lock()
		defer mu.Unlock()
		budgets[o] = append(budgets[o], budget{name, held})
	}
}

// Held returns the names of a replica's budgets that are in use.
func Held(o Owner) (names []string) {
	mu.Lock()
	all := slices.Clone(budgets[o])
	mu.Unlock()
	for _, b := range all {
		if b.held() {
			names = append(names, b.name)
		}
	}
	return names
}

// Tighten makes Bound return at most the given size for a replica.
func Tighten(o Owner, bytes int64) { tight.Store(o, bytes) }

// Bound returns the size of a budget, which a simulation may have lowered.
func Bound(o Owner, bytes int64) int64 {
	if lower, ok := tight.Load(o); ok {
		return min(bytes, lower.(int64))
	}
	return bytes
}

// Forget drops a replica's budgets.
func Forget(o Owner) {
	mu.Lock()
	defer mu.Unlock()
	delete(budgets, o)
	tight.Delete(o)
}
