//go:build linux

package stores

import (
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/program"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
)

// BenchmarkDiskModel compares the CPU time of a seed with power losses with that of the same seed without the disk
// model, in which they are kills. Both runs lack the disk errors, which would only reduce the work.
func BenchmarkDiskModel(b *testing.B) {
	for _, store := range []string{"bbolt", "badger", "sqlite"} {
		b.Run(store, func(b *testing.B) {
			test := program.Test{Package: "../" + store}
			r, err := test.Build(b.Context(), b.TempDir())
			if err != nil {
				b.Fatal(err)
			}
			compare(b, r, test)
		})
	}
}

func compare(b *testing.B, r *runner.Runner, test program.Test) {
	cpu := func(p engine.Plan, without string) time.Duration {
		run, err := r.RunContext(b.Context(), p, "WITHOUT="+without)
		if err != nil {
			b.Fatal(err)
		} else if run.Property != "" {
			b.Fatalf("%s: %s", run.Property, run.Detail)
		}
		return run.CPU
	}

	var with, without time.Duration
	var seed uint64
	for b.Loop() {
		seed++
		p := test.Draw(seed)
		steps := slices.Clone(p.Steps)
		for i := range steps {
			if steps[i].Kind == program.PowerLoss {
				steps[i].Kind = program.Kill
			}
		}
		with += cpu(p, "disk-error")
		without += cpu(p.WithSchedule(seed, steps), "disk-error power-loss")
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(with.Seconds()*1000/float64(seed), "cpu-ms/seed")
	b.ReportMetric(with.Seconds()/without.Seconds(), "with/without")
}
