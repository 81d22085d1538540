package hardware

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/wal"
)

func TestPromisesAreKeptOnlyAfterTheirSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{SegmentBytes: 32 << 10}).Start("/1")
		entry := core.EntryID{Term: 3, Index: 1}
		promises := []Promise{{Term: 3}, {Term: 3, Vote: 2}, {Entry: entry}}
		var events []LogEvent
		var armed bool
		p.Observe(func(e LogEvent) {
			if !armed {
				return
			}
			if events = append(events, e); slices.Contains(events, Synced) {
				return
			}
			for _, promise := range promises {
				if p.Keeps(promise) == nil {
					t.Errorf("%+v is kept when it has only been written", promise)
				}
			}
		})
		log := wal.New(must(p.OpenLog("/1/log")), wal.Options{New: true, SegmentBytes: 32 << 10, DefersMark: true})
		_, err := log.Open()
		must(0, err)
		armed = true
		e := core.Entry{EntryID: entry, Kind: core.EntryCommand, Data: []byte("x")}
		e.Digest = e.Chain(0)
		must(0, log.Append(&replica.Write{Seq: 1, HardStateSet: true, HardState: core.HardState{Term: 3, Vote: 2},
			Entries: []core.Entry{e}}))
		must(0, log.Sync(1))
		if len(events) < 2 || events[0] != Written || events[len(events)-1] != Synced {
			t.Errorf("the events are %v", events)
		}
		synced := p.syncedIn(p.disk.logs["/log"])
		if want := (Promise{Term: 3, Vote: 2, Entry: entry}); synced.Promise != want {
			t.Errorf("the headers show %+v, want %+v; has the log's format changed?", synced.Promise, want)
		}
		for _, promise := range promises {
			clear(p.synced)
			if p.Keeps(promise) != nil {
				t.Errorf("%+v after the sync: %v", promise, p.Keeps(promise))
			}
		}
		for _, promise := range []Promise{{Term: 4}, {Term: 3, Vote: 1}, {Entry: core.EntryID{Index: 2}}, {Entry: core.EntryID{Term: 4, Index: 1}}} {
			if p.Keeps(promise) == nil {
				t.Errorf("%+v is kept, and was never written", promise)
			}
		}
	})
}
