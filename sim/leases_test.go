package sim

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/check"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// These tests measure at what clock drift lease reads fail. In each run the preferred leader has an accurate clock, and
// the clocks of the other replicas run faster by a given drift. The leader is isolated repeatedly, with clients on both
// sides of the partition. Reads use leases with a stated drift bound and, for comparison, ReadIndex.

// leaseBoundPPM is the stated bound: the drift that lease reads allow for, in parts per million.
const leaseBoundPPM = 100_000

// leaseScenario returns the scenario for one drift. Its reads use leases if lease is true, and ReadIndex otherwise.
func leaseScenario(driftPPM uint64, lease bool) *Scenario {
	s := scenario.Bench()
	s.Name = "leases"
	s.ElectionTicks, s.HeartbeatTicks = 30, 5
	s.Limits.TrailingBytes = 0
	l := &s.Links
	l.BaseNanosMin, l.BaseNanosMax, l.JitterNanos = 200e3, 400e3, 0
	l.Loss, l.Duplicate, l.Reorder, l.Straggle, l.Corrupt, l.ClientCut, l.ClientDelay = 0, 0, 0, 0, 0, 0, 0
	s.Disk = scenario.DiskScenario{}
	s.SaveNanos, s.DriftPPM = 0, 0
	s.Rates = []uint64{1e6, 1e6 + driftPPM, 1e6 + driftPPM}
	s.Priorities = []uint8{1, 0, 0}
	t := &s.Traffic
	t.Clients, t.RatePerSecond, t.TimeoutNanos, t.RetriesMax = 12, 400, 200e6, 2
	t.FollowerReads, t.Keys, t.ValueBytes, t.Sessions, t.ReadsInLog = 0, 1, 16, 0, 0
	t.Operations = make([]uint32, len(s.Traffic.Operations))
	t.Operations[0], t.Operations[1] = 1, 2 // writes and reads of one key
	if lease {
		t.LeaseReads = 100
		s.LeaseDriftPPM = leaseBoundPPM
	}
	s.Faults = scenario.FaultSet(0).With(scenario.FaultIsolate)
	s.FaultNanos = 20e9
	s.Nemesis = scenario.NemesisScenario{EveryNanos: 4e9, DurationNanos: 2e9}
	return &s
}

// Leases hold within their bound, and fail far beyond it. ReadIndex never fails. With -v, the test logs its counts for
// each drift.
func TestLeasesBreakBeyondTheirBound(t *testing.T) {
	const threeTimesAsFast = 2_000_000
	seeds := testsize.Pick[uint64](2, 50)
	drifts := testsize.Pick([]uint64{leaseBoundPPM, threeTimesAsFast},
		[]uint64{0, 50_000, 90_000, leaseBoundPPM, 110_000, 120_000, 130_000, 150_000, 175_000, 200_000, 250_000,
			300_000, 400_000, 500_000, 750_000, 1_000_000, threeTimesAsFast})
	for _, drift := range drifts {
		t.Run(fmt.Sprint(drift, "ppm"), func(t *testing.T) {
			t.Parallel()
			// A lease is broken if it serves a read after another replica has become leader. The read is stale if
			// the clients can tell, from their history alone.
			broken, reads := unsafeSeeds(t, Options{Scenario: leaseScenario(drift, true)}, seeds)
			stale, _ := unsafeSeeds(t, Options{Scenario: leaseScenario(drift, true), ClientsOnly: true}, seeds)
			readIndex, _ := unsafeSeeds(t, Options{Scenario: leaseScenario(drift, false)}, seeds)
			t.Logf("of %d runs with %d lease reads, %d had a broken lease, and %d a stale read", seeds, reads, len(broken), len(stale))

			switch {
			case reads == 0:
				t.Error("no read was served under a lease")
			case len(readIndex) > 0:
				t.Errorf("the seeds %v fail with ReadIndex, which does not depend on clocks", readIndex)
			case drift <= leaseBoundPPM && len(broken)+len(stale) > 0:
				t.Errorf("within the bound, the seeds %v have a broken lease, and the seeds %v a stale read", broken, stale)
			case drift == threeTimesAsFast && len(broken) == 0:
				t.Error("clocks that run three times as fast break no lease")
			}
		})
	}
}

// unsafeSeeds runs the seeds from 1 to last. It returns those that violate safety or linearizability, and the number
// of lease reads in all runs. Any other failure ends the test.
func unsafeSeeds(t *testing.T, o Options, last uint64) (seeds []uint64, leaseReads uint64) {
	t.Helper()
	for seed := uint64(1); seed <= last; seed++ {
		o.Seed = seed
		r := Run(&o)
		leaseReads += uint64(r.Marks[check.MarkLeaseRead])
		switch r.Verdict {
		case Passed:
		case Safety, Linearizability:
			seeds = append(seeds, seed)
		default:
			t.Fatalf("seed %d: %v: %+v", seed, r.Verdict, r.Failure)
		}
	}
	return seeds, leaseReads
}

// TestStaleReadNamesItsReplica: of the two operations that contradict each other, the read is the one that was answered wrongly.
func TestStaleReadNamesItsReplica(t *testing.T) {
	operation := regexp.MustCompile(`(?m)^operation (\d+) of`)
	for seed := uint64(1); seed < 100; seed++ {
		o := Options{Seed: seed, Scenario: leaseScenario(2_000_000, true), ClientsOnly: true}
		r := Run(&o)
		if r.Verdict != Linearizability || !strings.Contains(r.Failure.Detail, "against real time") {
			continue
		}
		stale := operation.FindAllStringSubmatch(r.Failure.Detail, -1)[1][1]
		by := -1
		o.Trace = func(e *TraceEvent) {
			if e.Kind == TraceAnswer && fmt.Sprint(e.Field("operation")) == stale {
				by = e.Replica
			}
		}
		Run(&o)
		if want := fmt.Sprintf("replica %d answered", by+1); !strings.Contains(r.Failure.Detail, want) {
			t.Errorf("seed %d: it does not say %q:\n%s", seed, want, r.Failure.Detail)
		}
		return
	}
	t.Error("no read is stale")
}
