package realdisk

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// A run is one seed of a test. The seed decides the faults, but not the timing of the processes.
type run struct {
	*testing.T
	subject
	random  *rand.Rand
	disk    *disk
	history history
	counts  map[string]int // of the situations that the whole test has met
}

// forEachSeed calls test with an empty file system. Any eight consecutive seeds have each subject on each file system.
func forEachSeed(t *testing.T, test func(*run)) { forEachSeedOf(t, subjects, test) }

// forEachSeedOf is like forEachSeed, with other subjects.
func forEachSeedOf(t *testing.T, subjects []subject, test func(*run)) {
	if unavailable != nil {
		t.Skip(unavailable)
	}

	counts := map[string]int{}
	for i, began := uint64(0), time.Now(); isWanted(i, began); i++ {
		seed := *firstSeed + i
		fs := fileSystems[seed%uint64(len(fileSystems))]
		s := subjects[seed/uint64(len(fileSystems))%uint64(len(subjects))]
		passed := t.Run(fmt.Sprintf("%d-%s-%s", seed, fs.name, s.name), func(t *testing.T) {
			test(&run{T: t, subject: s, random: rand.New(rand.NewPCG(seed, 0)), disk: newDisk(t, fs), counts: counts})
		})
		if !passed {
			t.Logf("to repeat it: go test -C verify/realdisk -run '^%s$' -base %d -seeds 1%s", t.Name(), seed, setUpFlags())
		}
	}

	for _, situation := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%4d  %s", counts[situation], situation)
	}
}

// isWanted reports whether a test that has run that many seeds takes another.
func isWanted(done uint64, began time.Time) bool {
	if *period != 0 {
		return time.Since(began) < *period
	}
	return done < cmp.Or(*seeds, testsize.Scale[uint64](8, 8, 56))
}

// setUpFlags returns the flags that select the programs and the kernel.
func setUpFlags() (flags string) {
	if *commit != "" {
		flags += " -commit " + *commit
	}
	if *kernel != "" {
		flags += " -timeout 0 -kernel " + *kernel
	}
	return flags
}

// faultsPerSeed is how many sectors or power losses a seed tries. Fewer are the first ones of the same sequence.
func faultsPerSeed() int {
	if *seeds == 0 && !testsize.Full() {
		return 2
	}
	return 10
}

// boot mounts the disk, and starts all replicas.
func (r *run) boot() cluster {
	r.disk.mount()
	return r.start(r.T, r.disk)
}

// halt ends the processes, and unmounts the disk. That writes back what they have not synced, if the disk has power.
func (r *run) halt(c cluster, signal syscall.Signal) {
	c.stop(signal)
	r.disk.unmount()
}

// must ends the test with the output of the processes if err is not nil.
func (r *run) must(c cluster, when string, err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("%s: %v%s", when, err, c.outputs())
	}
}
