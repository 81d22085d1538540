package trial

import (
	"errors"
	"testing"
)

func TestJudge(t *testing.T) {
	all := entries()
	wrong := append([]Entry{}, all[:Saved]...)
	wrong[3].Data = []byte("other")
	for _, c := range []struct {
		what  string
		found Found
		err   error
		more  bool
		want  Outcome
	}{
		{what: "all", found: Found{Entries: all[:Saved]}},
		{what: "one that was not written yet", found: Found{Entries: all}, want: Altered},
		{what: "one more after a power loss", found: Found{Entries: all}, more: true},
		{what: "the last one is missing", found: Found{Entries: all[:Saved-1]}, want: Lost},
		{what: "two are missing", found: Found{Entries: all[:Saved-2]}, want: Lost | LostMore},
		{what: "nothing is there", want: Lost | LostMore},
		{what: "two are missing, and named", found: Found{Entries: all[:Saved-2], Missing: Saved}, want: Known},
		{what: "two are missing, and one is named", found: Found{Entries: all[:Saved-2], Missing: Saved - 1}, want: Known | Lost},
		{what: "other bytes", found: Found{Entries: wrong}, want: Altered},
		{what: "no vote", found: Found{Entries: all[:Saved], Forgotten: true}, want: Forgotten},
		{what: "an error", found: Found{Entries: wrong}, err: errors.New("bad"), want: Refused},
		{what: "a panic", err: panicked{1}, want: Refused | Panicked},
	} {
		if got := judge(c.found, c.err, all, c.more); got != c.want {
			t.Errorf("%s: %b, want %b", c.what, got, c.want)
		}
	}
}

// A torn write never changes the data that was there before it.
func TestTornWritesLeaveTheRestAlone(t *testing.T) {
	before := file{[]byte("synced"), 3000}
	after := file{append([]byte("synced"), make([]byte, 2000)...), 3000}
	for i := range after.data[6:] {
		after.data[6+i] = byte(i | 1)
	}
	tried := [Kinds]int{}
	tear(before, after, 1, func(k Kind, make func() file) bool {
		tried[k]++
		if f := make(); string(f.data[:6]) != "synced" || f.size != 3000 {
			t.Fatalf("%d: %.10q, %d bytes", k, f.data, f.size)
		}
		return true
	})
	if tried[TornZeros] != 2000 || tried[TornShort] != 0 || tried[TornSectors] != 16 || tried[TornGarbage] != 16 {
		t.Errorf("tried %d", tried)
	}
}
