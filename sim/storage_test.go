package sim

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A log that leaks files or exceeds its I/O budget is detected at one of the next syncs.
func TestFilesAreWatched(t *testing.T) {
	for _, c := range []struct {
		name     string
		property check.Property
		does     func(*vfs.Mem)
	}{
		{"a segment half made", propertyLeftovers, func(m *vfs.Mem) { m.Put("log-new", nil) }},
		{"segments that nobody needs", propertyLeftovers, func(m *vfs.Mem) {
			for i := range 100 {
				m.Put(fmt.Sprintf("log-%016x", 1000+i), nil)
			}
		}},
		{"a snapshot that nobody needs", propertyLeftovers, func(m *vfs.Mem) { m.Put("snapshot-99", nil) }},
		{"a damaged file while nothing is missing", propertyLeftovers, func(m *vfs.Mem) { m.Put("damaged-snapshot-99", nil) }},
		{"files that stay open", propertyLeftovers, func(m *vfs.Mem) {
			names, _ := m.Names()
			for range 20 {
				_, _ = m.Open(names[0])
			}
		}},
		{"needless fsyncs", propertyDiskWork, func(m *vfs.Mem) {
			for range 10_000 {
				_ = m.Sync()
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, nil)
			d := w.hosts[w.leader()].disk.shadowedStorage
			d.ioBudget.NoteSave(0) // the next check then lists the files
			c.does(d.log.Files)
			w.runUntil(w.now + 1e9)
			if w.failure == nil || w.failure.Property != c.property.Name {
				t.Errorf("want a violation of %s: %+v", c.property.Name, w.failure)
			}
		})
	}
}

// A replica whose journal is removed while it is down reports missing entries, and gets them from the leader.
func TestLostJournalIsRepaired(t *testing.T) {
	w, _ := quietWorld(t, 1, func(s *Scenario) { s.Journal = true })
	h := &w.hosts[(w.leader()+1)%3]
	h.stop(downPower)
	files := h.disk.log.Files.Clone()
	names, _ := files.Names()
	for _, name := range names {
		if strings.HasPrefix(name, "journal.") {
			_ = files.Remove(name)
		}
	}
	if result := newCorruptionInjector(h, h.disk.memory.Clone()).offer(files, scenario.FaultDiskTail); result != corruptionInjected {
		t.Fatalf("the corruption is not injected, with the result %d: %+v", result, w.failure)
	}
	h.start()
	if missing := h.replica.Core().Status().Missing; missing.Term != core.TermUnknown {
		t.Errorf("after the start, %v is missing", missing)
	}
	w.runUntil(w.now + 2e9)
	if missing := h.replica.Core().Status().Missing; missing != (core.EntryID{}) || w.failure != nil {
		t.Errorf("later, %v is missing; failure: %+v", missing, w.failure)
	}
}

func TestLogWorksInTheBackground(t *testing.T) {
	w, _ := quietWorld(t, 1, func(s *Scenario) {
		s.Host = scenario.HostScenario{LogBackground: true, LogLock: true, DefersRemoval: true}
		s.SegmentBytes = 1200 << 10
		s.BigBlocks = true
		s.SnapshotBytes = 4 << 10
	})
	d := w.hosts[w.leader()].disk.shadowedStorage
	log := d.own.(*wal.Log)

	var preallocates, marks, defers bool
	for w.now < 10e9 && w.failure == nil && !(preallocates && marks && defers) && w.step() {
		busy := log.Usage().Preallocating
		preallocates = preallocates || busy
		marks = marks || (!busy && d.log.Tasks() > 0)
		defers = defers || d.log.RemovalDue(log)
	}
	if w.failure != nil || !preallocates || !marks || !defers {
		t.Errorf("preallocates: %t, marks: %t, defers removals: %t; the failure is %+v", preallocates, marks, defers, w.failure)
	}
}
