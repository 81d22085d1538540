package kvload

import (
	"bytes"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Clients take it that a session may be unknown at any time, and register again. So nobody would notice if sessions ended too early or
// never, and all replicas would do the same. But when they end is a promise (kv.Limits), and linearizability.Sessions keeps it too.

// checkSessions compares the sessions of m, which is the first to have applied a command, with those that there have to be.
func (w *Workload) checkSessions(m *kv.Machine) {
	const repeats = kv.EventSessionUnknown | kv.EventRetryAnswered | kv.EventSerialOld
	n, last := w.SessionModel.Open(m.Time())
	switch {
	case m.Events()&repeats == 0 == w.repeated:
		w.sessionError = fmt.Sprintf("it takes a command for a repeat or one without a session: %t, but that is %t", !w.repeated, w.repeated)
	case n != m.Sessions():
		w.sessionError = fmt.Sprintf("it has %d sessions, but %d have to be there", m.Sessions(), n)
	case last && !w.restored:
		// Few snapshots are taken at this very tick.
		w.restored = true
		var b bytes.Buffer
		if _, err := m.Snapshot().WriteTo(&b); err == nil {
			if err = kv.New(w.limits).Restore(&b); err != nil {
				w.sessionError = "its snapshot cannot be restored: " + err.Error()
			}
		}
	}
}
