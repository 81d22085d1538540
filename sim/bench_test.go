package sim

import (
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
)

// BenchmarkSeeds runs one seed after another, each with a scenario of its own, as simrun hunt does.
func BenchmarkSeeds(b *testing.B) {
	b.ReportAllocs()
	start := cpuNanos()
	for i := range b.N {
		if r := Run(&Options{Seed: uint64(i + 1)}); r.Verdict != Passed {
			b.Fatalf("seed %d: %v: %+v", i+1, r.Verdict, r.Failure)
		}
	}
	b.ReportMetric(float64(b.N)*1e9/float64(cpuNanos()-start), "seeds/cpu-s")
}

// BenchmarkSimulation runs the scenario Bench with a new seed each time, and reports simulated seconds and deliveries
// per second. It fails if too few client operations are acknowledged.
func BenchmarkSimulation(b *testing.B) {
	b.ReportAllocs()
	var nanos, deliveries, events, acknowledged, leaders uint64
	start, startCPU := time.Now(), cpuNanos()
	for i := range b.N {
		s := scenario.Bench()
		r := Run(&Options{Seed: uint64(i), Scenario: &s})
		if r.Verdict != Passed {
			b.Fatalf("seed %d: %v: %+v", i, r.Verdict, r.Failure)
		}
		nanos += r.SimulatedNanos
		deliveries += r.Deliveries
		events += r.Steps
		acknowledged += uint64(r.Acknowledged)
		leaders += uint64(r.LeaderChanges)
	}
	real, cpu := time.Since(start).Seconds(), float64(cpuNanos()-startCPU)/1e9
	simulated := float64(nanos) / 1e9
	perSecond := float64(acknowledged) / simulated
	b.ReportMetric(simulated/real, "sim-s/s")
	b.ReportMetric(simulated/cpu, "sim-s/cpu-s")
	b.ReportMetric(float64(deliveries)/real, "deliveries/s")
	b.ReportMetric(float64(events)/real, "events/s")
	b.ReportMetric(perSecond, "acked/sim-s")
	b.ReportMetric(float64(leaders)/float64(b.N), "leaders/op")
	// A single run may be unlucky: of 120 seeds, one in forty stays below.
	if b.N >= 8 && perSecond < 90 {
		b.Errorf("%.1f operations acknowledged per simulated second, want 90", perSecond)
	}
}

// cpuNanos returns the CPU time of this process, including garbage collection. On a busy machine it is more meaningful
// than wall time.
func cpuNanos() int64 { return cli.CPUTime().Nanoseconds() }
