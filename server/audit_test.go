package server

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/audit"
)

// Once a simulation has run in a test process, every later server registers its budgets, and must not stay reachable.
func TestCloseForgetsBudgets(t *testing.T) {
	audit.Enable()
	inLab(t, func(l *lab) {
		s := l.start(1, foundedBy(1))
		audit.Register(s, "a test", func() bool { return true })
		before := audit.Held(s)
		if l.stop(1); len(before) == 0 || len(audit.Held(s)) != 0 {
			t.Errorf("the server holds %q before Close, and %q after it", before, audit.Held(s))
		}
	})
}
