package server

import (
	"math"
	"slices"
	"sync/atomic"
	"time"
)

// timeBounds are the inclusive upper bounds of the buckets: four per doubling, from a microsecond to a minute. They are
// powers of two of a second, to match the buckets of a Prometheus native histogram.
var timeBounds = func() (all [4*(timeOctaveMax-timeOctaveMin) + 1]time.Duration) {
	for i := range all {
		all[i] = time.Duration(math.Exp2(float64(i)/4+timeOctaveMin) * float64(time.Second))
	}
	return all
}()

const timeOctaveMin, timeOctaveMax = -20, 6

// Times is a histogram of durations. The zero value is ready to use, and it is safe for concurrent use. It takes about
// a kilobyte, and Add takes a few nanoseconds.
type Times struct {
	counts [len(timeBounds) + 1]atomic.Uint64
	total  atomic.Int64
}

// Add records samples of equal duration: took is the duration, and things is the number of samples.
func (t *Times) Add(took time.Duration, things int) {
	i, _ := slices.BinarySearch(timeBounds[:], took)
	t.counts[i].Add(uint64(things))
	t.total.Add(int64(took) * int64(things))
}

// TimesRead is a copy of the counts of a [Times].
type TimesRead struct {
	// Counts holds one count per bucket, not cumulative. The upper bounds are 2^-20 s, 2^(-20+1/4) s, 2^(-20+2/4) s and
	// so on. The last bucket counts durations above 64 s.
	Counts []uint64
	// Count is the number of recorded durations, and Total their sum.
	Count uint64
	Total time.Duration
}

// Read returns the current counts.
func (t *Times) Read() (r TimesRead) {
	r.Counts = make([]uint64, len(t.counts))
	for i := range t.counts {
		r.Counts[i] = t.counts[i].Load()
		r.Count += r.Counts[i]
	}
	r.Total = time.Duration(t.total.Load())
	return r
}
