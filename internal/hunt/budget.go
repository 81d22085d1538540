package hunt

import (
	"errors"
	"fmt"
	"io"
	"time"
)

// The budget of a failure directory. A replay needs only repro.json, whose size the budget of the run bounds.
const (
	// explainTime is the time for the report and the trace, in addition to explainFactor times that of the run itself.
	explainTime   = 30 * time.Second
	explainFactor = 3
	// traceEventsMax is the number of events, from the end of the run, in trace.jsonl. They take about 40 MB.
	traceEventsMax = 200_000
	// fileBytesMax is the limit for each file but repro.json.
	fileBytesMax = 64 << 20
)

var (
	errOutOfTime = errors.New("interrupted, or out of time; a replay can produce it")
	errTooLarge  = fmt.Errorf("it would exceed %d MiB", fileBytesMax>>20)
)

// stopAfter returns a sim.Options.Stop that ends a run after d, or when stop does. stop may be nil.
func stopAfter(d time.Duration, stop func() bool) func() bool {
	deadline := time.Now().Add(d)
	return func() bool { return time.Now().After(deadline) || (stop != nil && stop()) }
}

// limitedWriter fails once more than left bytes are written.
type limitedWriter struct {
	w    io.Writer
	left int
}

func (l *limitedWriter) Write(b []byte) (int, error) {
	if len(b) > l.left {
		return 0, errTooLarge
	}
	l.left -= len(b)
	return l.w.Write(b)
}
