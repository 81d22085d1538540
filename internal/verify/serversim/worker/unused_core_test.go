package worker

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/exercised"
)

// A hunt of the core's simulator needs no source, so it has a list of the constants that this package would find.
func TestCoreHuntListsAllSizeConstants(t *testing.T) {
	var want []string
	for _, dir := range []string{"core", "core/progress", "replica", "wal"} {
		files, err := parsePackage("../../../..", dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range largeConstants(files) {
			want = append(want, dir+"."+name)
		}
	}

	slices.Sort(want)
	if !slices.Equal(exercised.Constants, want) {
		t.Errorf("Constants in internal/exercised/constants.go must be %q", want)
	}
}
