package sim

import (
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/netsim"
)

// In twenty seeds, each of five vertices is the leader three times.
func TestEachLeadsInItsTurn(t *testing.T) {
	led := map[int]int{}
	for seed := uint64(1); seed <= 20; seed++ {
		led[drawConnectivity(netsim.All(5), seed).Leader]++
	}
	for v := range 5 {
		if led[v] != 3 {
			t.Errorf("replica %d leads %d times", v, led[v])
		}
	}
	if led[-1] != 5 {
		t.Errorf("%d fresh starts", led[-1])
	}
}

func TestConnectivityCases(t *testing.T) {
	// These cases leave the leader a majority, so it must not be deposed.
	keep := []string{"chained", "switch", "switch-unheard", "switch-deaf", "switch-five"}
	cases := connectivityCases()
	for i := range cases {
		k := &cases[i]
		t.Run(k.Name, func(t *testing.T) {
			for seed := uint64(1); seed <= testsize.Scale[uint64](1, 3, 20); seed++ {
				c := k.RunOf(seed)
				r := c.Run()
				switch {
				case r.Verdict != Passed:
					t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, r.Failure)
				case r.Live != k.Live:
					t.Errorf("seed %d: live %t", seed, r.Live)
				case k.Live != (r.FirstTicks != 0):
					t.Errorf("seed %d: first commit after %d ticks", seed, r.FirstTicks)
				case slices.Contains(keep, k.Name) && r.Elections != 0:
					t.Errorf("seed %d: %d elections, with a leader that had a majority", seed, r.Elections)
				}
			}
		})
	}
}

func TestConnectivityOfThree(t *testing.T) {
	testConnectivity(t, 3, 1, testsize.Scale[uint64](1, 4, 20))
}

// Only a full run has all 9,608 graphs.
func TestConnectivityOfFive(t *testing.T) {
	testConnectivity(t, 5, testsize.Scale(1499, 499, 1), testsize.Pick[uint64](2, 20))
}

// testConnectivity runs every nth graph of a size, and logs the longest wait for a commit. The subtests are named by the
// graphs' numbers, so this repeats one graph:
//
//	SEAWORTHY_FULL=1 go test ./sim -run 'TestConnectivityOfFive/^4060$'
func testConnectivity(t *testing.T, size, every int, seeds uint64) {
	var mu sync.Mutex
	var longestTicks uint64
	t.Cleanup(func() {
		t.Logf("the longest wait was %.2f maximum election timeouts", float64(longestTicks)/(2*connectivityElectionTicks))
	})

	graphs := digraphs(size)
	for n := 0; n < len(graphs); n += every {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			class := classOf(graphs[n])
			for seed := uint64(1); seed <= seeds; seed++ {
				c := drawConnectivity(graphs[n], seed)
				r := c.Run()
				switch {
				case r.Verdict != Passed:
					t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, r.Failure)
				case r.FirstTicks == 0 && class == graphMajority:
					t.Errorf("seed %d: nothing was committed", seed)
				case r.FirstTicks != 0 && class == graphNone:
					t.Errorf("seed %d: a command was committed, although no replica is connected to a majority", seed)
				}

				mu.Lock()
				longestTicks = max(longestTicks, r.FirstTicks, r.WaitTicks)
				mu.Unlock()
			}
		})
	}
}

func TestConnectivityIsDeterministic(t *testing.T) {
	c := drawConnectivity(netsim.Star(5, 0), 6)
	a, b := c.Run(), c.Run()
	if a.TraceHash != b.TraceHash || a.FirstTicks != b.FirstTicks || !slices.Equal(a.Order, b.Order) {
		t.Errorf("the same run twice: %+v and %+v", a, b)
	}
	c.Seed++
	if d := c.Run(); d.TraceHash == a.TraceHash {
		t.Error("another seed makes the same run")
	}
}
