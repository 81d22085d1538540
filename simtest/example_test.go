package simtest_test

import (
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

// This test runs the built-in kv store. To test your own state machine, set Config.Workload; the example of package sim
// shows one, with its clients and model.
func ExampleSeeds() {
	_ = func(t *testing.T) { // func TestStore(t *testing.T)
		simtest.Seeds(t, simtest.Config{Seeds: 100, Focus: "partition,power"})
	}
	// Output:
}

// In this fuzz target the input decides which faults occur, so the fuzzer searches for schedules that reach new code.
func ExampleFuzzSchedule() {
	_ = func(f *testing.F) { // func FuzzStore(f *testing.F)
		simtest.FuzzSchedule(f, simtest.Config{})
	}
	// Output:
}

// Format follows pointers and sorts maps, so equal states give equal replies at every replica.
func ExampleFormat() {
	type ship struct{ Crew int }
	fmt.Printf("%s\n", simtest.Format(map[string]*ship{"Gjoa": {7}, "Fram": {13}}))
	// Output: {"Fram": {Crew: 13}, "Gjoa": {Crew: 7}}
}
