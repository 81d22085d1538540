package bolt

import (
	"path/filepath"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
)

func TestAnchorIsStoredWithItsCommit(t *testing.T) {
	d := openDurable(t, filepath.Join(t.TempDir(), "keys"))
	resume := func(e kv.DurableEngine) *kv.Machine {
		m, err := kv.Resume(kv.DefaultLimits(), e)
		check(t, err)
		return m
	}
	want := func(when string, cluster, digest uint64) {
		t.Helper()
		if c, d := resume(crash(t, d)).Anchor(); c != cluster || d != digest {
			t.Errorf("%s, the anchor is (%d, %d), want (%d, %d)", when, c, d, cluster, digest)
		}
	}
	m := resume(d)
	m.SetAnchor(7, 11)
	check(t, m.Commit(1, 1))
	check(t, m.Sync())
	m.SetAnchor(7, 12)
	check(t, m.Commit(2, 1))
	want("before the second Sync", 7, 11)
	check(t, m.Sync())
	want("after it", 7, 12)
	const golden = "\x02\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00" +
		"\x07\x00\x00\x00\x00\x00\x00\x00\x0c\x00\x00\x00\x00\x00\x00\x00"
	if got := crash(t, d).Anchor(); string(got) != golden {
		t.Errorf("the stored anchor is %q", got)
	}

	earlierBuild := resume(struct{ kv.DurableEngine }{d})
	check(t, earlierBuild.Commit(3, 1))
	check(t, earlierBuild.Sync())
	want("after a build without anchors has saved", 0, 0)
}
