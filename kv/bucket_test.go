package kv

import "testing"

// A bucket takes keys only while it is there, and takes them along when it goes, but not those of one with a longer name.
func TestBuckets(t *testing.T) {
	m, a, ab := New(DefaultLimits()), Bucket("a"), Bucket("ab")
	for i, step := range []struct {
		command Command
		status  Status
		items   int
	}{
		{a.Put("x", nil), StatusConflict, 0},
		{a.Create(), StatusOK, 0},
		{ab.Create(), StatusOK, 0},
		{a.Put("x", nil), StatusOK, 0},
		{a.Put("y", nil), StatusOK, 0},
		{ab.Put("x", nil), StatusOK, 0},
		{a.Create(), StatusOK, 0},
		{a.Keys(nil), StatusOK, 2},
		{a.Keys(a.Key("x")), StatusOK, 1},
		{a.Delete(), StatusOK, 0},
		{a.Put("x", nil), StatusConflict, 0},
		{a.Keys(nil), StatusOK, 0},
		{ab.Keys(nil), StatusOK, 1},
	} {
		var r Reply
		if err := DecodeReply(m.Apply(uint64(i+1), 0, AppendCommand(nil, &step.command), nil), &r); err != nil || r.Status != step.status || len(r.Items) != step.items {
			t.Errorf("step %d: %+v, %v", i, r, err)
		}
	}
}
