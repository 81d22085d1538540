package main

import (
	"fmt"
	"slices"
)

const tableHead = "| groups | library | writes/s | range | CPU per write, µs | fsyncs per write | idle CPU, ms/s | " +
	"resident, MiB | descriptors | all serve after a kill, s |\n|--:|---|--:|--:|--:|--:|--:|--:|--:|--:|"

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

// cells formats the medians of several rounds, and the range of their throughput.
func cells(rounds []figures) string {
	if len(rounds) == 0 {
		return "failed | | | | | | |"
	}
	sorted := func(figure func(figures) float64) (values []float64) {
		for _, f := range rounds {
			values = append(values, figure(f))
		}
		slices.Sort(values)
		return values
	}
	median := func(figure func(figures) float64) float64 { return sorted(figure)[len(rounds)/2] }

	rates := sorted(func(f figures) float64 { return f.writesPerSecond })
	return fmt.Sprintf("%.0f | %.0f to %.0f | %.1f | %.3f | %.1f | %.0f | %.0f | %.1f",
		rates[len(rates)/2], rates[0], rates[len(rates)-1],
		median(func(f figures) float64 { return f.microsPerWrite }),
		median(func(f figures) float64 { return f.fsyncsPerWrite }),
		median(func(f figures) float64 { return f.idleMillis }),
		median(func(f figures) float64 { return f.residentMiB }),
		median(func(f figures) float64 { return f.descriptors }),
		median(func(f figures) float64 { return f.failoverSeconds }))
}
