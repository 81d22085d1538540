package kvload

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// The watcher detects an unreported change, whether it is a new value, a new key or a deletion, and copes with
// compacted changes.
func TestWatchFindsMissingChange(t *testing.T) {
	put := kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("a"), Value: []byte("1")})
	for name, command := range map[string]kv.Command{
		"put":    {Op: kv.OpPut, Key: []byte("a"), Value: []byte("2")},
		"new":    {Op: kv.OpPut, Key: []byte("b"), Value: []byte("2")},
		"delete": {Op: kv.OpDelete, Key: []byte("a")},
	} {
		w := New(&scenario.TrafficScenario{WatchBytes: 1000, SessionTicks: 100}, Run{})
		m := w.Machine().(machine)
		v := watcher{reader: kv.ChangeReader{From: 1}}
		m.Apply(1, 1, put, nil)
		if compacted, _, wrong := v.poll(&m); compacted || wrong != "" || len(v.copy) != 1 {
			t.Fatalf("%s: before, compacted %t, %q, %d keys", name, compacted, wrong, len(v.copy))
		}
		m.Observe(kv.NewChanges(1000)) // diverts the changes from the watcher
		m.Apply(2, 2, kv.AppendCommand(nil, &command), nil)
		if _, _, wrong := v.poll(&m); wrong == "" {
			t.Errorf("%s: nothing is missing", name)
		}
		m.changes.Restored(2)
		if compacted, _, wrong := v.poll(&m); !compacted || wrong != "" {
			t.Errorf("%s: after a snapshot, compacted %t, %q", name, compacted, wrong)
		}
	}
}
