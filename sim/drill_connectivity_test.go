package sim

import (
	"slices"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
	"github.com/seaworthy-raft/seaworthy/netsim"
)

// In twenty seeds, each of five vertices is the leader three times.
func TestEachLeadsInItsTurn(t *testing.T) {
	led := map[int]int{}
	for seed := uint64(1); seed <= 20; seed++ {
		led[DrawConnectivity(netsim.All(5), seed).Leader]++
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
	cases := ConnectivityCases()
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

// This tests a sample of the graphs; simrun connectivity tests all.
func TestConnectivityOfFive(t *testing.T) { testConnectivity(t, 5, testsize.Scale(1499, 499, 97), 2) }

func testConnectivity(t *testing.T, size, every int, seeds uint64) {
	graphs := netsim.Digraphs(size)
	committed := [netsim.GraphClasses]int{}
	for n := 0; n < len(graphs); n += every {
		class := graphs[n].Class()
		for seed := uint64(1); seed <= seeds; seed++ {
			c := DrawConnectivity(graphs[n], seed)
			r := c.Run()
			if r.Verdict != Passed {
				t.Fatalf("go run ./cmd/simrun connectivity --size %d --graph %d --seed %d: %v: %+v", size, n, seed, r.Verdict, r.Failure)
			}
			if r.FirstTicks != 0 {
				committed[class]++
			} else if class == netsim.GraphMajority {
				t.Errorf("graph %d, seed %d: nothing was committed", n, seed)
			}
		}
	}
	if committed[netsim.GraphMajority] == 0 || committed[netsim.GraphNone] != 0 {
		t.Errorf("runs that committed, by class: %v", committed)
	}
}

func TestConnectivityIsDeterministic(t *testing.T) {
	c := DrawConnectivity(netsim.Star(5, 0), 6)
	a, b := c.Run(), c.Run()
	if a.TraceHash != b.TraceHash || a.FirstTicks != b.FirstTicks || !slices.Equal(a.Order, b.Order) {
		t.Errorf("the same run twice: %+v and %+v", a, b)
	}
	c.Seed++
	if d := c.Run(); d.TraceHash == a.TraceHash {
		t.Error("another seed makes the same run")
	}
}
