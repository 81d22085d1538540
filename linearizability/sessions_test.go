package linearizability

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// Sessions expire exactly when the comments on kv.Limits say, not a tick or a byte earlier.
func TestSessions(t *testing.T) {
	s := Sessions{Max: 2, BytesMax: 10, Ticks: 5}
	for i, x := range []struct {
		time    uint64
		command kv.Command
		reply   int
		repeats bool
	}{
		1:  {0, kv.Command{Op: kv.OpRegister}, 0, false},
		2:  {0, kv.Command{Op: kv.OpRegister}, 0, false},
		3:  {5, kv.Command{Op: kv.OpPut, Session: 1, Serial: 2}, 5, false}, // the last moment
		4:  {5, kv.Command{Op: kv.OpPut, Session: 1, Serial: 2}, 5, true},
		5:  {5, kv.Command{Op: kv.OpPut, Session: 1, Serial: 1}, 3, true},
		6:  {6, kv.Command{Op: kv.OpPut, Session: 2, Serial: 1}, 3, true}, // too late
		7:  {6, kv.Command{Op: kv.OpRegister}, 0, false},
		8:  {6, kv.Command{Op: kv.OpPut, Session: 7, Serial: 1}, 5, false}, // now there are 10 bytes
		9:  {7, kv.Command{Op: kv.OpPut, Session: 1, Serial: 3}, 5, false},
		10: {7, kv.Command{Op: kv.OpPut, Session: 1, Serial: 4}, 6, false}, // and now 11, so 7 is evicted
		11: {7, kv.Command{Op: kv.OpPut, Session: 7, Serial: 2}, 3, true},
		12: {7, kv.Command{Op: kv.OpPut, Session: 1, Serial: 5}, 11, false}, // it is alone, and stays
		13: {8, kv.Command{Op: kv.OpRegister}, 0, false},
		14: {8, kv.Command{Op: kv.OpRegister}, 0, false}, // the third, so 1 is evicted
		15: {8, kv.Command{Op: kv.OpCloseSession, Session: 1}, 3, true},
		16: {8, kv.Command{Op: kv.OpCloseSession, Session: 13}, 3, false},
		17: {8, kv.Command{Op: kv.OpCloseSession, Session: 13}, 3, true},
		18: {99, kv.Command{Op: kv.OpPut}, 3, false},
		19: {99, kv.Command{Op: kv.OpPut, Session: 14}, 3, false}, // refused
	} {
		if i == 0 {
			continue
		}
		if got := s.Repeats(uint64(i), x.time, kv.AppendCommand(nil, &x.command), x.reply); got != x.repeats {
			t.Errorf("entry %d: %v, want %v", i, got, x.repeats)
		}
	}
	// Only session 14 is left.
	for time, want := range map[uint64]struct {
		open int
		last bool
	}{12: {1, false}, 13: {1, true}, 14: {0, false}} {
		if n, last := s.Open(time); n != want.open || last != want.last {
			t.Errorf("at %d: %d sessions, and one ends: %v", time, n, last)
		}
	}
}
