package simtest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/watchdog"
)

// A Restart says how a program brings a state machine up to date after it has opened its old files. The replies to the
// replayed commands are not compared, and the state only at the end of the replay.
type Restart uint8

const (
	// RestartOnFiles restores the latest snapshot, if there is one, and replays the later entries. Package server,
	// hashicorp/raft and dragonboat do so.
	RestartOnFiles = Restart(calls.RestartOnFiles)
	// RestartWithoutRestore only replays the entries after the latest snapshot, as hashicorp/raft does with
	// Config.NoSnapshotRestoreOnStart.
	RestartWithoutRestore = Restart(calls.RestartWithoutRestore)
)

func (s *Spec[M]) checkRestart() error {
	switch {
	case s.Restart > RestartWithoutRestore:
		return fmt.Errorf("simtest: Spec.Restart is %d: it must be RestartOnFiles, RestartWithoutRestore or zero", s.Restart)
	case s.Restart != 0 && s.Open == nil:
		return errors.New("simtest: Spec.Restart needs Open instead of New, because a restart opens the same directory again")
	}
	return nil
}

// runMishaps runs a subtest for each mishap. Call it before the seeds, and after the test's conclusion is registered.
func (m *machineTest) runMishaps(t *testing.T) {
	var log []core.Entry
	for _, mishap := range m.subject.Mishaps() {
		var unrelated *calls.Script
		t.Run(mishap.Name, func(t *testing.T) {
			if m.failed.Load() {
				t.Skip("the test has failed")
			}
			m.tryScripts(t, mishap.Name, func(dog *watchdog.Dog) (failed *calls.Run) {
				if log == nil {
					log = m.mishapLog(dog)
				}
				failed, unrelated = mishap.Try(m.subject, dog, log)
				return failed
			})
			if t.Failed() { // The seeds still run, because they may find something worse.
				fmt.Fprintln(t.Output(), calls.SkipAdvice(mishap.Name))
			}
		})

		// Skipping the subtest would not help, so such a failure is left to the seeds, unless they miss it.
		if unrelated != nil {
			t.Cleanup(func() {
				if !t.Failed() {
					m.tryScripts(t, mishap.Name, func(dog *watchdog.Dog) *calls.Run {
						return calls.Play(m.subject, dog, *unrelated, calls.Tries)
					})
				}
			})
			return
		}
	}
}

// mishapLog returns a short log, from the generator or else from a simulated cluster.
func (m *machineTest) mishapLog(dog *watchdog.Dog) []core.Entry {
	const entries, gap = 16, 100
	if m.subject.Command != nil {
		return calls.RandomLog(m.subject, dog, rand.New(rand.NewPCG(m.seeds.first, 1)), entries, gap)
	}
	return m.simulatedLog(dog, 3) // shortScenario gives this seed the fewest operations.
}
