package sim

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim/check"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A log that leaks files or exceeds its I/O budget is detected at one of the next syncs.
func TestFilesAreWatched(t *testing.T) {
	for _, c := range []struct {
		name     string
		property check.Property
		does     func(*vfs.Mem)
	}{
		{"a segment half made", PropertyLeftovers, func(m *vfs.Mem) { m.Put("log-new", nil) }},
		{"segments that nobody needs", PropertyLeftovers, func(m *vfs.Mem) {
			for i := range 100 {
				m.Put(fmt.Sprintf("log-%016x", 1000+i), nil)
			}
		}},
		{"a snapshot that nobody needs", PropertyLeftovers, func(m *vfs.Mem) { m.Put("snapshot-99", nil) }},
		{"a damaged file while nothing is missing", PropertyLeftovers, func(m *vfs.Mem) { m.Put("damaged-snapshot-99", nil) }},
		{"files that stay open", PropertyLeftovers, func(m *vfs.Mem) {
			names, _ := m.Names()
			for range 20 {
				_, _ = m.Open(names[0])
			}
		}},
		{"needless fsyncs", PropertyDiskWork, func(m *vfs.Mem) {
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
