package simtest

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/testseeds"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// FuzzMachine lets go test -fuzz choose the commands of a state machine, guided by the coverage of its code. It takes
// the Spec of [Machine], and gives the same reports.
//
//	func FuzzStore(f *testing.F) {
//		simtest.FuzzMachine(f, simtest.Spec[*store]{New: newStore, Command: command})
//	}
//
// The fuzzer supplies the random numbers of the Spec's generators. It keeps each input that reaches new code, and so
// finds states that only a rare sequence of commands leads to. The commands go through snapshots, restores and batches
// without a cluster, so Spec.Config has no effect. A Spec with a Caller is the exception: it runs in a cluster whose
// decisions the fuzzer makes, as in [FuzzSchedule].
//
// A failing input is saved in testdata/fuzz as usual, and the next go test shrinks and explains it. That file loses its
// meaning when a generator changes, so keep the script that the report names instead.
//
// Use FuzzMachine in addition to Machine, which also looks for reads of the clock and tests replica.Timed.
func FuzzMachine[M StateMachine](f *testing.F, spec Spec[M]) {
	f.Helper()
	FuzzAdapted(f, spec, Adapter[M]{Wrap: func(m M) StateMachine { return m }})
}

// FuzzAdapted is [FuzzMachine] for a state machine that needs an adapter.
func FuzzAdapted[M any](f *testing.F, spec Spec[M], adapter Adapter[M]) {
	f.Helper()
	newMachineTest(f, spec, adapter).fuzz(f)
}

func (m *machineTest) fuzz(f *testing.F) {
	f.Helper()
	if name := scriptAt(os.Getenv(envReplay)); name != "" {
		m.replay(f, name, true)
		f.Fuzz(func(*testing.T, []byte, uint64) {}) // package testing requires the call
		return
	}
	testseeds.SkipDuringReplay(f) // this test leaves only scripts

	// The workers of go test -fuzz run this function too, but only need the fuzz target.
	isWorker := flagIsOn("test.fuzzworker")
	if !isWorker {
		for _, name := range m.keptScripts() {
			m.replay(f, name, false)
		}
		m.addCorpus(f)
		if untested := m.subject.RestartUntested(); untested != "" {
			f.Log(strings.TrimSpace(untested))
		}
	}

	f.Fuzz(func(t *testing.T, input []byte, seed uint64) {
		if m.failed.Load() {
			t.Skip("the test has failed")
		}
		dir, text := artifacts(t), ""
		m.watch(t, "this input", func(dog *watchdog.Dog) {
			all := &workloads{test: m, dog: dog}
			defer all.close()

			failed, out := m.tryInput(all, input, seed)
			switch {
			case failed != nil && isWorker: // a worker is killed if one input takes ten seconds
				text = failed.Failure().Error() + "\ngo test without -fuzz shrinks this input, and explains it"
			case failed != nil:
				m.failed.Store(true)
				text = m.report(failed, dir)
			case out != nil:
				out.Command = testCommand(m.pkg, t.Name())
				text = failureText(out)
			}
		})
		if text != "" {
			fail(t, text)
		}
	})
}

// addCorpus adds the initial inputs. It fails the test if they compare nothing, because fuzzing would then pass forever.
func (m *machineTest) addCorpus(f *testing.F) {
	f.Helper()
	var inputs [fuzzSeeds][]byte
	passed := true
	m.watch(f, "the initial inputs", func(dog *watchdog.Dog) {
		for seed := range uint64(fuzzSeeds) {
			all := &workloads{test: m, dog: dog}
			inputs[seed] = m.initialInput(seed, dog)
			if failed, out := m.tryInput(all, inputs[seed], seed); failed != nil || out != nil {
				passed = false // the fuzz target reports it
			}
			all.close()
		}
	})
	if why := m.subject.Vacuous(); why != "" && passed {
		f.Fatalf("%s\n%s", why, m.subject.Coverage())
	}

	for seed, input := range inputs {
		f.Add(input, uint64(seed))
	}
}

// initialInput returns the input of the initial corpus that goes with seed.
func (m *machineTest) initialInput(seed uint64, dog *watchdog.Dog) []byte {
	if m.caller != nil {
		all := &workloads{test: m, dog: dog}
		defer all.close()
		o := m.fuzzOptions(seed, choice.NewRecording(seed), all)
		sim.Run(o)
		return o.Source.Bytes(fuzzDecisionsMax)
	}

	// Short inputs are mutated most effectively, and the longer ones reach larger states.
	input := make([]byte, 8*calls.DrawBytes<<(seed%5))
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range input {
		input[i] = byte(random.Uint32())
	}
	return input
}

// tryInput runs one input. It returns the calls that have failed if the state machine is to blame, or else the outcome
// of a cluster that has failed. Both are nil after a pass.
func (m *machineTest) tryInput(all *workloads, input []byte, seed uint64) (*calls.Run, *hunt.Outcome) {
	if m.caller == nil {
		return calls.Fuzz(m.subject, all.dog, input, seed, cmp.Or(m.operations, operationsDefault)), nil
	}

	o := m.fuzzOptions(seed, choice.FromBytes(input, fuzzDecisionsMax), all)
	out := hunt.OutcomeOf(sim.Run(o), "")
	if failed := all.failedRun(); failed != nil || !out.Failed() {
		return failed, nil
	}
	return nil, out
}

// fuzzOptions returns the options of a short run in the scenario of seed, whose decisions come from source.
func (m *machineTest) fuzzOptions(seed uint64, source *choice.Source, all *workloads) *sim.Options {
	o := m.options(seed, all)
	o.Source = source
	o.MaxNanos = fuzzNanosMax
	o.MaxDecisions = fuzzDecisionsMax
	return o
}
