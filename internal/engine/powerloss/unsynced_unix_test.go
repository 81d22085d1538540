//go:build unix

package powerloss

import (
	"bytes"
	"encoding/gob"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// afterImport returns a new Disk that has imported the unsynced changes of b.
func afterImport(b bench) bench {
	var data bytes.Buffer
	var h Unsynced
	b.must(gob.NewEncoder(&data).Encode(b.Export()))
	b.must(gob.NewDecoder(&data).Decode(&h))

	next := bench{New(b.root, b.attic, b.options), b.t}
	next.Import(&h)
	return next
}

func TestAnImportChangesNoOutcome(t *testing.T) {
	outcome := func(seed uint64, between func(bench) bench) string {
		b := newBench(t)
		b.options.POSIX = seed%2 == 0
		b.create("f")
		b.write("f", 0, sectors("aa"))
		b.SyncAll()

		b.write("f", 512, sectors("bb"))
		b.create("g")
		b.write("g", 0, sectors("c"))
		b.rename("g", "f") // The dirty file now has a name only in the attic.
		b.mkdir("d")
		b.create("d/h")
		b.sync("d")

		b = between(b)
		b.write("f", 512, sectors("d"))
		b.remove("d/h")
		b.LosePower(rand.New(rand.NewPCG(seed, 0)))
		b.must(b.Err())
		return b.state()
	}

	seen := map[string]bool{}
	for seed := range uint64(60) {
		want := outcome(seed, func(b bench) bench { return b })
		if got := outcome(seed, afterImport); got != want {
			t.Errorf("seed %d leaves %q after an import, and %q without", seed, got, want)
		}
		seen[want] = true
	}
	if !seen["f=aa"] {
		t.Errorf("no seed has undone all changes: %q", slices.Sorted(maps.Keys(seen)))
	}
}

func TestRenamesKeepCreations(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(60) {
		b := newBench(t)
		b.options = Options{POSIX: true, RenamesKeepCreations: true}
		b.create("old")
		b.SyncAll()
		b.create("manifest")
		b.rename("old", "new")
		b.LosePower(rand.New(rand.NewPCG(seed, 0)))
		seen[b.state()] = true
	}

	want := []string{"manifest= new=", "manifest= old=", "old="}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, want) {
		t.Errorf("the states are %q, want %q", got, want)
	}
}

// The option must make tears common, and allow only states that are possible without it.
func TestPreferredTears(t *testing.T) {
	const seeds = 150
	counts := map[string]int{}
	for seed := range uint64(seeds) {
		b := newBench(t)
		b.options.PreferTears = true
		b.create("f")
		b.SyncAll()
		b.write("f", 0, sectors("bb"))
		b.LosePower(rand.New(rand.NewPCG(seed, 0)))
		counts[b.state()]++
	}

	want := []string{"f=", "f=..", "f=.b", "f=b", "f=b.", "f=bb"}
	if got := slices.Sorted(maps.Keys(counts)); !slices.Equal(got, want) {
		t.Errorf("the states are %q, want %q", got, want)
	}
	if torn := counts["f=.b"] + counts["f=b"] + counts["f=b."]; torn < seeds/4 {
		t.Errorf("only %d of %d power losses have torn the write", torn, seeds)
	}
}
