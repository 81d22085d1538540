package hunt

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// failShortly runs the beginning of a seed, and reports a failure.
func failShortly(so *sim.Options) *sim.Result {
	short := *so
	short.Until, short.Stop = 100, nil
	r := sim.Run(&short)
	r.Verdict, r.Failure = sim.Safety, &sim.Failure{Property: "Planted", Replica: -1}
	return r
}

// runEndlessly returns only when the run is stopped.
func runEndlessly(so *sim.Options) *sim.Result {
	for !so.Stop() {
		time.Sleep(time.Millisecond)
	}
	return sim.Run(so)
}

func TestEveryPhaseEnds(t *testing.T) {
	for name, c := range map[string]struct {
		endless   func(*sim.Options) bool
		interrupt time.Duration
		limit     time.Duration
		saved     string
	}{
		"an earlier seed": {func(so *sim.Options) bool { return so.Seed == 1 }, time.Second, 5 * time.Second, traceName},
		"the tape":        {func(so *sim.Options) bool { return so.Source != nil }, time.Second, 5 * time.Second, summaryName},
		"the report":      {func(so *sim.Options) bool { return so.Trace != nil }, time.Second, 5 * time.Second, reproName},
		"no interrupt":    {func(so *sim.Options) bool { return so.Trace != nil }, time.Hour, 3 * explainTime, reproName},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.interrupt)
			defer cancel()
			o := Options{Base: 1, Seeds: 2, Jobs: 2, Dir: t.TempDir()}
			o.simulate = func(so *sim.Options) *sim.Result {
				if c.endless(so) {
					return runEndlessly(so)
				}
				return failShortly(so)
			}
			found, began := 0, time.Now()
			o.Found = func(*Outcome) { found++ }

			s, err := Run(ctx, o)
			if err != nil || found == 0 || s.Failures != found || time.Since(began) > c.limit {
				t.Fatalf("%s: %v, with %d failures after %v of virtual time", name, err, found, time.Since(began))
			}
			if !exists(filepath.Join(o.Dir, SeedFolder(2), c.saved)) {
				t.Errorf("%s: %s is missing", name, c.saved)
			}
		})
	}
}

func TestTraceKeepsTheLastEvents(t *testing.T) {
	testsize.Slow(t)
	o := Options{Dir: t.TempDir()}
	o.simulate = func(so *sim.Options) *sim.Result {
		for i := 0; so.Trace != nil && i < traceEventsMax; i++ {
			so.Trace(&sim.TraceEvent{Kind: sim.TraceTick, Replica: -1})
		}
		return failShortly(so)
	}
	text, err := os.ReadFile(filepath.Join(o.RunSeed(1).Folder, traceName))
	if n := bytes.Count(text, []byte("\n")); err != nil || n != traceEventsMax || !bytes.Contains(text, []byte(`"start"`)) {
		t.Errorf("the trace has %d lines, %v; want the last %d", n, err, traceEventsMax)
	}
}

func TestLargeFileIsLeftOut(t *testing.T) {
	f := folder{dir: t.TempDir(), create: createFile}
	err := f.tryWrite(historyName, func(w io.Writer) error {
		_, err := w.Write(make([]byte, fileBytesMax+1))
		return err
	})
	if files, _ := os.ReadDir(f.dir); !errors.Is(err, errTooLarge) || len(files) > 0 {
		t.Errorf("%v, and the directory has %v", err, files)
	}
}
