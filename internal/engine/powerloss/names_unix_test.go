//go:build unix

package powerloss

import (
	"math/rand/v2"
	"os"
	"testing"
)

// Only a user other than root can see this test fail for lack of permission.
func TestNamesAreUndoneInAReadOnlyDirectory(t *testing.T) {
	undone := 0
	for seed := range uint64(20) {
		b := newBench(t)
		b.mkdir("d")
		b.SyncAll()
		b.create("d/f")
		b.must(os.Chmod(b.path("d"), 0o500))

		undone += len(b.LosePower(rand.New(rand.NewPCG(seed, 0))))
		info, err := os.Stat(b.path("d"))
		b.must(err)
		if info.Mode().Perm() != 0o500 {
			t.Errorf("the directory has the mode %v", info.Mode())
		}
		b.must(os.Chmod(b.path("d"), 0o700))
	}
	if undone == 0 {
		t.Error("no power loss has undone the creation")
	}
}
