// Package audit lets a simulation look inside a replica: at its memory budgets, at what it declares durable, and at the
// answers that are outstanding. A replica gets its [Trail] in its serverenv.Env. Outside a simulation that is nil.
package audit

import "slices"

type budget struct {
	name string
	held func() bool
	// lasting is set if an idle replica may use the budget.
	lasting bool
}

// Register adds a budget of the replica, unless t is nil. held reports whether any of it is in use, and must be safe for
// concurrent use.
func (t *Trail) Register(name string, held func() bool) { t.add(budget{name: name, held: held}) }

// RegisterLasting is like Register, for a budget that an idle replica may use, such as that of open watches.
func (t *Trail) RegisterLasting(name string, held func() bool) {
	t.add(budget{name: name, held: held, lasting: true})
}

func (t *Trail) add(b budget) {
	if t == nil {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.budgets = append(t.budgets, b)
}

// Held returns the names of the budgets that are in use, although an idle replica needs none of them.
func (t *Trail) Held() []string { return t.inUse(false) }

// Leaked returns the names of all budgets that are in use. There must be none once the replica, its host and all their
// goroutines have stopped.
func (t *Trail) Leaked() []string { return t.inUse(true) }

func (t *Trail) inUse(lastingToo bool) (names []string) {
	t.mu.Lock()
	all := slices.Clone(t.budgets)
	t.mu.Unlock()

	for _, b := range all {
		if (lastingToo || !b.lasting) && b.held() {
			names = append(names, b.name)
		}
	}
	return names
}
