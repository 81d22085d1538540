package kvload

import (
	"bytes"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Clients assume that a session may expire at any time, and then register again. So the history would not reveal
// sessions that expire too early or never, and all replicas would agree. But kv.Limits guarantees when sessions expire,
// and linearizability.Sessions models that.

// checkSessions compares the sessions of m, the first store to have applied a command, with the model.
func (w *Workload) checkSessions(m *kv.Machine) {
	const repeats = kv.EventSessionUnknown | kv.EventRetryAnswered | kv.EventSerialOld
	n, last := w.SessionModel.Open(m.Time())
	switch {
	case m.Events()&repeats == 0 == w.repeated:
		w.sessionError = fmt.Sprintf("it takes a command for a repeat or one without a session: %t, but that is %t",
			!w.repeated, w.repeated)
	case n != m.Sessions():
		w.sessionError = fmt.Sprintf("it has %d sessions, but %d have to be there", m.Sessions(), n)
	case last && !w.restored:
		// A session is in its last tick, when a run rarely takes a snapshot, so try one here.
		w.restored = true
		var b bytes.Buffer
		if _, err := m.Snapshot().WriteTo(&b); err == nil {
			if err = kv.New(w.limits).Restore(&b); err != nil {
				w.sessionError = "its snapshot cannot be restored: " + err.Error()
			}
		}
	}
}
