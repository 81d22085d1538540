// Package audit lets a simulation look inside a replica: at its memory budgets, at what it declares durable, and at the
// answers that are outstanding. A replica gets its [Trail] in its hosting.Env. Outside a simulation that is nil.
package audit

import "slices"

type budget struct {
	name string
	held func() bool
}

// Register adds a budget of the replica, unless t is nil. held reports whether any of it is in use, and must be safe for
// concurrent use.
func (t *Trail) Register(name string, held func() bool) {
	if t == nil {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.budgets = append(t.budgets, budget{name, held})
}

// Held returns the names of the replica's budgets that are in use.
func (t *Trail) Held() (names []string) {
	t.mu.Lock()
	all := slices.Clone(t.budgets)
	t.mu.Unlock()

	for _, b := range all {
		if b.held() {
			names = append(names, b.name)
		}
	}
	return names
}
