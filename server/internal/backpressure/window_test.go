package backpressure

import (
	"testing"
	"time"
)

// A disk commits whatever is pending as one group, and callers always fill the window.
func TestWindowSettlesAtTheBandwidth(t *testing.T) {
	const command = 4 << 10
	for _, sync := range []time.Duration{time.Millisecond, 100 * time.Millisecond, 2 * time.Second} {
		for _, rate := range []uint64{1 << 20, 100 << 20} {
			var w Window
			var transfer time.Duration
			for range 100 {
				var g Gate
				for w.Limit(&g, 0); g.Open(); {
					g.Admit(command)
				}
				transfer = time.Duration(g.pendingBytes) * time.Second / time.Duration(rate)
				w.NoteCommit(Flight{Ahead: g.pendingBytes - command, Bytes: command}, sync+transfer)
			}

			if transfer < sync || transfer > 2*sync+time.Second {
				t.Errorf("with syncs of %v at %d bytes/s, the window takes %v to write", sync, rate, transfer)
			}
		}
	}
}

func TestOnlyAQueueMakesShortDeadlinesLate(t *testing.T) {
	now := time.Now()
	for ahead, want := range map[uint64]bool{0: true, windowBytesMin: false} {
		var w Window
		w.NoteCommit(Flight{Ahead: ahead, Bytes: 100}, time.Second)
		g := Gate{Now: now, commit: time.Second}
		w.Limit(&g, 0)

		// The first command shows whether the queue is gone.
		deadline := now.Add(1500 * time.Millisecond)
		first := g.InTime(deadline)
		g.Admit(100)
		if second := g.InTime(deadline); !first || second != want {
			t.Errorf("after a commit behind %d bytes, commands are in time: %v, %v", ahead, first, second)
		}
	}
}
