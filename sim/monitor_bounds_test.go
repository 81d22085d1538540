package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

func TestBounds(t *testing.T) {
	const entryBytes = 100
	entries := func(n int) []core.Entry {
		return append(make([]core.Entry, n-1), core.Entry{Data: make([]byte, n*entryBytes-n*80)})
	}
	// send has a leader seem to send consecutive appends with those numbers of entries.
	send := func(mon *replicaMonitor, sizes ...int) {
		st := mon.replica.Core().Status()
		m := core.Message{Term: st.Term, To: mon.id%3 + 1}
		m.AppendEntries.Prev.Index = st.Last.Index + 1 // which follows no real append
		for _, n := range sizes {
			m.AppendEntries.Entries = entries(n)
			mon.checkAppendSent(&m)
			m.AppendEntries.Prev.Index += core.Index(n)
		}
	}

	for name, c := range map[string]struct {
		within, beyond func(*replicaMonitor)
	}{
		"appends in flight": {
			func(mon *replicaMonitor) { send(mon, 1, 1, 1) },
			func(mon *replicaMonitor) { send(mon, 1, 1, 1, 1) },
		},
		"bytes in flight": {
			func(mon *replicaMonitor) { send(mon, 5, 5) },
			func(mon *replicaMonitor) { send(mon, 5, 6) },
		},
		"batch": {
			func(mon *replicaMonitor) { mon.checkBatch(entries(4)) },
			func(mon *replicaMonitor) { mon.checkBatch(entries(5)) },
		},
		"backlog": {
			func(mon *replicaMonitor) { mon.checkRetained(&replica.Write{}) },
			func(mon *replicaMonitor) { mon.checkRetained(&replica.Write{KeepBytes: 1}) },
		},
		"reads": {
			func(mon *replicaMonitor) { mon.checkReadAdmitted(&core.Limits{Reads: 2}, 0, 2) },
			func(mon *replicaMonitor) { mon.checkReadAdmitted(&core.Limits{Reads: 2}, 0, 3) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, func(s *Scenario) {
				s.Limits.InflightMessages = 3
				s.Limits.InflightBytes = 10 * entryBytes
				s.Limits.ApplyBytes = 4 * entryBytes
			})
			mon := w.hosts[w.leader()].checks()
			mon.refusal = refusal{}

			c.within(mon)
			if w.failure != nil {
				t.Fatalf("at the limit: %+v", *w.failure)
			}
			c.beyond(mon)
			if w.failure == nil || w.failure.Property != propertyBounds.Name {
				t.Errorf("beyond the limit: %+v", w.failure)
			}
		})
	}
}
