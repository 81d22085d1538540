package records

import (
	"reflect"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// Hosts merge what they know again and again, so a set must not be repeated. One from an earlier release has no IDs.
func TestMergeKeepsEachSetOnce(t *testing.T) {
	withoutIDs := Voters{Committed: 7, Sets: []VoterSet{{Index: 7, Hosts: []string{"a:1"}}}}
	want := Voters{Committed: 7, Sets: []VoterSet{{Index: 7, Hosts: []string{"a:1"}, IDs: []core.ReplicaID{4}}}}
	for _, got := range []Voters{want.Merge(want), want.Merge(withoutIDs), withoutIDs.Merge(want)} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
