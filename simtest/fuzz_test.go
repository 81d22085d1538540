package simtest_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

func FuzzSchedule(f *testing.F) { simtest.FuzzSchedule(f, simtest.Config{}) }

func FuzzTable(f *testing.F) {
	simtest.FuzzMachine(f, simtest.Spec[*table]{New: newTable, Command: command})
}

// FuzzOtherSpecs uses a Caller, unless the mistake calls for something else.
func FuzzOtherSpecs(f *testing.F) {
	spec := simtest.Spec[*table]{New: newTable, Command: command}
	switch mistake {
	case "statistic":
		spec.Query = func(*rand.Rand) []byte { return []byte("a") }
	case "no-effect":
		spec.Command = func(*rand.Rand) []byte { return []byte("del a 0") }
	case "clumsy":
		spec.Command = func(*rand.Rand) []byte { panic("no idea") }
	case "no-restart":
		spec.New = nil
		spec.Open = func(string) (*table, error) { return newTable(), nil }
	default:
		spec.Command = nil
		spec.Caller = func(_ int, c *sim.Choices) sim.Caller {
			return sim.CallerFunc(func(dst []byte) sim.Operation {
				verb := []string{"set", "del"}[c.Choose(2)]
				return sim.Operation{Bytes: fmt.Appendf(dst, "%s %c %d", verb, 'a'+c.Choose(4), c.Choose(10))}
			})
		}
	}
	simtest.FuzzMachine(f, spec)
}

func TestReportsOfFuzzMachine(t *testing.T) {
	t.Parallel()
	const keepsState = "Restore keeps old state: field values\n"
	u := user{t, "FuzzTable", "merge"}
	script := replay.FindString(u.fails(nil, keepsState, commands(2)))
	if out := u.fails([]string{script}, keepsState); strings.Contains(out, "seed#") {
		t.Errorf("the replay ran the corpus:\n%s", out)
	}
	if out, passed := (user{t, u.test, "none"}).run(script); !passed {
		t.Errorf("the replay fails after the fix:\n%s", out)
	}

	for mistake, pattern := range map[string]string{
		"merge":     keepsState,
		"statistic": "query mutates: field reads",
		"no-effect": "no command changed any state",
		"clumsy":    `the generator panics: no idea\n\s+simtest_test.FuzzOtherSpecs`,
	} {
		user{t, "FuzzOtherSpecs", mistake}.fails(nil, pattern)
	}
}

func TestFuzzMachineSaysThatNoRestartWasTested(t *testing.T) {
	t.Parallel()
	out, passed := user{t, "FuzzOtherSpecs", "no-restart"}.run()
	if !passed || !strings.Contains(out, "not tested: a restart on the state machine's files") {
		t.Errorf("want a pass that names the restart:\n%s", out)
	}
}
