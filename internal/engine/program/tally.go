package program

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

// A Tally adds up what the faults of several runs have hit. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	hits   map[engine.Kind]int
	bypass string
}

// targets name what engine.Result.Hits counts.
var targets = map[engine.Kind]string{
	Partition: "machines with sockets",
	Delay:     "machines with sockets",
	Stall:     "machines with sockets",
	Reset:     "machines with sockets",
	Kill:      "processes",
	Restart:   "processes",
	Freeze:    "processes",
	Pause:     "goroutines",
	SlowDisk:  "syncs",
	PowerLoss: "disks in use",
	DiskError: "file calls",
	Clock:     "wall clocks",
}

// Add counts a run.
func (t *Tally) Add(run *runner.Run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hits == nil {
		t.hits = map[engine.Kind]int{}
	}
	for kind, n := range run.Hits {
		t.hits[kind] += n
	}
	t.bypass = cmp.Or(t.bypass, run.Bypass)
}

// Hits returns the count of one kind.
func (t *Tally) Hits(k engine.Kind) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hits[k]
}

// Text returns a line for each kind of fault that is on.
func (t *Tally) Text(m Model) string {
	var b strings.Builder
	b.WriteString("the faults have hit:")
	for _, k := range slices.Concat(Faults, Optional) {
		if m.Injects(k) {
			fmt.Fprintf(&b, "\n  %-10s %6d %s", k, t.Hits(k), targets[k])
		}
	}
	return b.String()
}

// Warning returns a sentence about a file that the disk faults cannot reach, or "".
func (t *Tally) Warning() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bypass == "" {
		return ""
	}
	return t.bypass + ", which is outside its dir, where no disk fault reaches it"
}

// ExplainMiss says that a requested kind of fault has hit nothing, and what to do about that.
func ExplainMiss(k engine.Kind) string {
	remedy := "Give it a workload that the fault can affect"
	if k == PowerLoss || k == DiskError {
		remedy = "Store its data in the machine's dir, and write and sync it from Go code, on Linux, during the fault phase"
	}
	return fmt.Sprintf("the test proves nothing about %s, because that fault has never touched the program. %s, "+
		"or turn the fault off", k, remedy)
}
