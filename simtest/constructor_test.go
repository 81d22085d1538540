package simtest_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

func TestMistakenFixture(t *testing.T) {
	if mistake == "" {
		t.Skip("other tests run it")
	}
	removed := mistake == "never-there"
	defer func() { removed = mistake != "panic" }()

	spec := simtest.Spec[*table]{Command: command}
	if mistake == "open-fails" {
		spec.Open = func(string) (*table, error) {
			if removed {
				return nil, errors.New("no fixture")
			}
			return newTable(), nil
		}
	} else {
		spec.New = func() *table {
			if removed {
				panic("no fixture")
			}
			return newTable()
		}
	}
	simtest.Machine(t, spec)
}

func TestConstructorThatFailsAfterDeferredCallsGetsAHint(t *testing.T) {
	const hint = "t.Cleanup"
	oneSeed := []string{"SEAWORTHY_SEEDS=1"}
	for _, mistake := range []string{"new-panics", "open-fails"} {
		user{t, "TestMistakenFixture", mistake}.fails(oneSeed, "no fixture", "deferred calls", hint)
	}

	for mistake, want := range map[string]string{"never-there": "no fixture", "panic": "panic in Apply"} {
		if out := (user{t, "TestMistakenFixture", mistake}).fails(oneSeed, want); strings.Contains(out, hint) {
			t.Errorf("the mistake %q has nothing to do with deferred calls:\n%s", mistake, out)
		}
	}
}
