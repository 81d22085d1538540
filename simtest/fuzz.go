package simtest

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/campaign"
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Bounds of one fuzzed run. They keep runs so short that a worker does a few hundred per
// second, and inputs so short that the fuzzer makes progress by changing them. With the
// recovery after the faults, a run stays within five seconds of virtual time.
const (
	fuzzNanosMax     = 3e9 // of faults, in virtual time
	fuzzDecisionsMax = 500
	fuzzSeeds        = 8 // in the corpus from the start
)

// FuzzSchedule fuzzes the decisions of a run: each byte of the input is one decision, in
// the order in which they are made; after the last byte nothing more goes wrong. The fuzzer
// sees the coverage, and so reaches corners that seeds reach only by chance. What it finds
// is kept in testdata/fuzz, as always, and, if artifacts are kept, also written as a folder
// that simrun replays. The next go test without -short tells the story of a smaller run for
// each kind of failure. Seeds and Base of c are not used.
//
//	func FuzzSchedule(f *testing.F) { simtest.FuzzSchedule(f, simtest.Config{}) }
func FuzzSchedule(f *testing.F, c Config) {
	f.Helper()
	pkg := callerPackage()
	if err := c.check(); err != nil {
		f.Fatal(err)
	}
	f.Add([]byte{})
	for seed := range uint64(fuzzSeeds) {
		o := c.fuzzOptions(choice.NewRecording(seed))
		sim.Run(o)
		f.Add(o.Source.Bytes(fuzzDecisionsMax))
	}
	told := map[string]bool{}
	f.Fuzz(func(t *testing.T, b []byte) {
		run := func() *sim.Options { return c.fuzzOptions(choice.FromBytes(b, fuzzDecisionsMax)) }
		out := campaign.OutcomeOf(sim.Run(run()), c.Focus)
		out.Command = testCommand(pkg, t.Name())
		if !out.Failed() {
			return
		}
		if dir := artifacts(t); dir != "" {
			campaign.WriteArtifacts(out, run(), dir)
		}
		t.Error(failureText(out))
		switch {
		case flagIsOn("test.fuzzworker"): // it is killed if an input takes ten seconds
			t.Log("that command also makes the run smaller, and tells its story")
		case !told[out.Fingerprint()] && !testing.Short():
			told[out.Fingerprint()] = true
			t.Log(smaller(t, out, run()))
		}
	})
}

func (c *Config) fuzzOptions(source *choice.Source) *sim.Options {
	o := c.options()
	o.Source, o.MaxNanos, o.MaxDecisions = source, fuzzNanosMax, fuzzDecisionsMax
	return o
}
