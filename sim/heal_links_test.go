package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

func TestOnlyUnknownLossesTrapALeader(t *testing.T) {
	ring := check.Links{0b1010, 0b0101, 0b1010, 0b0101}
	last, unknown := core.EntryID{Term: 1, Index: 5}, core.EntryID{Term: core.TermUnknown}
	for name, tt := range map[string]struct {
		links   check.Links
		missing core.EntryID // at the second replica
		want    bool
	}{
		"a ring":                       {ring, unknown, true},
		"a healthy ring":               {ring, core.EntryID{}, false},
		"a loss that can be resent":    {ring, last, false},
		"a connected healthy majority": {check.Links{0b1110, 0b0101, 0b1011, 0b0101}, unknown, false},
	} {
		members := core.Configuration{Voters: []core.ReplicaID{1, 2, 3, 4}}
		var standings []check.Standing
		for _, id := range members.Voters {
			standings = append(standings, check.Standing{ID: id, Up: true, Last: last, Configuration: members})
		}
		standings[1].Missing = tt.missing
		if got := mayTrapLeader(standings, tt.links); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
