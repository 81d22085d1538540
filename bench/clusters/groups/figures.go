package main

import (
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/bench/report"
)

var header = []string{"groups", "library", "writes/s", "range", "seaworthy ÷ it", "CPU per write, µs", "fsyncs per write",
	"idle CPU, ms/s", "resident, MiB", "descriptors", "all serve after a kill, s"}

// figures are the results of one trial.
type figures struct {
	writesPerSecond float64
	microsPerWrite  float64
	fsyncsPerWrite  float64
	idleMillis      float64 // of CPU time, per second and host
	residentMiB     float64
	descriptors     float64
	failoverSeconds float64
}

// row formats the medians of several rounds, and the range of their throughput. ours are seaworthy's rounds.
func row(groups int, name string, rounds, ours []figures) []string {
	if len(rounds) == 0 {
		return []string{report.Thousands(groups), name, "failed"}
	}
	median := func(format string, figure func(figures) float64) string {
		return fmt.Sprintf(format, report.Median(report.Each(rounds, figure)))
	}

	rate := func(f figures) float64 { return f.writesPerSecond }
	rates := report.Each(rounds, rate)
	ratio := report.None
	if name != "seaworthy" && len(ours) == len(rounds) {
		ratio = report.Ratio(report.Each(ours, rate), rates)
	}
	return []string{
		report.Thousands(groups),
		name,
		report.Thousands(report.Median(rates)),
		report.Thousands(slices.Min(rates)) + "–" + report.Thousands(slices.Max(rates)),
		ratio,
		median("%.1f", func(f figures) float64 { return f.microsPerWrite }),
		median("%.3f", func(f figures) float64 { return f.fsyncsPerWrite }),
		median("%.1f", func(f figures) float64 { return f.idleMillis }),
		median("%.0f", func(f figures) float64 { return f.residentMiB }),
		median("%.0f", func(f figures) float64 { return f.descriptors }),
		median("%.1f", func(f figures) float64 { return f.failoverSeconds }),
	}
}
