package simtest

import (
	"os"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// Bounds of one fuzzed run. They keep runs short enough for a worker to do a few hundred per second, and inputs short
// enough for mutations to be effective. Including the recovery, a run stays within five seconds of virtual time.
const (
	fuzzNanosMax     = 3e9 // the length of the fault phase
	fuzzDecisionsMax = 500
	fuzzSeeds        = 8 // runs in the initial corpus
)

// FuzzSchedule fuzzes the random decisions of a run. Each byte of the input is one decision, in the order in which they
// are made, and no more faults occur after the last byte. Because the fuzzer is guided by coverage, it reaches edge
// cases that seeds reach only by chance. c.Seeds and c.Base are ignored.
//
//	func FuzzSchedule(f *testing.F) { simtest.FuzzSchedule(f, simtest.Config{}) }
//
// A failing input is saved in testdata/fuzz as usual. If artifacts are enabled, the run is also written to a directory,
// which simrun can replay unless c has its own Workload, Disk or Host. The next go test without -short prints a shrunk
// run for each kind of failure.
func FuzzSchedule(f *testing.F, c Config) {
	f.Helper()
	s := newSuite(f, &c)
	f.Add([]byte{})
	if os.Getenv(envReplay) != "" {
		var once sync.Once
		f.Fuzz(func(t *testing.T, _ []byte) { once.Do(func() { s.inspectWorkload(t, s.inspected(t, nil)) }) })
		return
	}
	for seed := range uint64(fuzzSeeds) {
		o := c.fuzzOptions(choice.NewRecording(seed))
		sim.Run(o)
		f.Add(o.Source.Bytes(fuzzDecisionsMax))
	}
	told := map[string]bool{}
	f.Fuzz(func(t *testing.T, b []byte) {
		run := func() *sim.Options { return c.fuzzOptions(choice.FromBytes(b, fuzzDecisionsMax)) }
		var out *hunt.Outcome
		s.watch(t, "this input", func(dog *watchdog.Dog) {
			o := run()
			o.OnCall = announceTo(dog)
			out = hunt.OutcomeOf(sim.Run(o), c.Focus)
		})
		out.Command = testCommand(s.pkg, t.Name())
		if !out.Failed() {
			return
		}
		if dir := artifacts(t); dir != "" {
			hunt.WriteArtifacts(out, run(), dir)
		}
		text := failureText(out)
		switch {
		case flagIsOn("test.fuzzworker"): // a worker is killed if one input takes ten seconds
			text += "that command also shrinks the run, and explains it"
		case !told[out.Fingerprint()]:
			told[out.Fingerprint()] = true
			ctx, cancel := halfOfTimeLeft(t)
			defer cancel()
			s.watch(t, "this input", func(dog *watchdog.Dog) { text = s.explain(ctx, dog, out, run, !testing.Short()) })
		}
		fail(t, text)
	})
}

func (c *Config) fuzzOptions(source *choice.Source) *sim.Options {
	o := c.options()
	o.Source, o.MaxNanos, o.MaxDecisions = source, fuzzNanosMax, fuzzDecisionsMax
	return o
}
