package servicetest

import (
	"errors"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/service"
)

// vault has a query that always succeeds, and a command that needs a word that nobody could guess.
func vault(version uint32) (*service.Service[int], Options[int]) {
	s := &service.Service[int]{Name: "vault", Version: version}
	service.Query(s, "visits", func(visits *int, _ struct{}) (int, error) { return *visits, nil })
	enter := service.Command(s, "enter", func(visits *int, _ service.Entry, word string) (int, error) {
		if word != "sesame" {
			return 0, errors.New("denied")
		}
		*visits++
		return *visits, nil
	})

	o := Options[int]{Seeds: 1}
	if mistake != "no generator" {
		o.Arguments = []Generator{Arguments(enter, func(*rand.Rand) string { return "sesame" })}
	}
	return s, o
}

func TestVault(t *testing.T) {
	s, o := vault(2)
	Simulate(t, s, o)
}

func TestVaultUpgrade(t *testing.T) {
	old, _ := vault(1)
	next, o := vault(2)
	Upgrade(t, old, next, o)
}

func TestNoSuccessFails(t *testing.T) {
	t.Parallel()
	for _, test := range []string{"TestVault", "TestVaultUpgrade"} {
		fails(t, test, "no generator", "no command has succeeded in any seed")

		out, err := runTests(t, []string{"-test.run", "^" + test + "$/seed|TestOther/seed=1"}, "MISTAKE=no generator")
		if err == nil {
			t.Errorf("%s passes beside one seed of another test:\n%s", test, out)
		}

		// A user who selects a seed or another subtest asks only about that.
		for subtest, base := range map[string]string{"seed": "3", "^seed=3$": "", "script=x": "", "host-name": ""} {
			env := "SEAWORTHY_BASE=" + base
			out, err := runTests(t, []string{"-test.run", "^" + test + "$/" + subtest}, "MISTAKE=no generator", env)
			if err != nil {
				t.Errorf("%s/%s fails with %s:\n%s", test, subtest, env, out)
			}
		}
	}
}

// The old build cannot decode any argument of the generator.
func TestGeneratorNeedsAWiderType(t *testing.T) {
	old := &service.Service[int64]{Name: "wider"}
	service.Command(old, "set", func(n *int64, _ service.Entry, to int32) (bool, error) {
		*n = int64(to)
		return true, nil
	})
	next := &service.Service[int64]{Name: "wider", Version: 2}
	set := service.Command(next, "set", func(n *int64, _ service.Entry, to int64) (bool, error) {
		*n = to
		return true, nil
	})

	draw := func(r *rand.Rand) int64 { return math.MaxInt64 - r.Int64N(9) }
	Upgrade(t, old, next, Options[int64]{Seeds: 2, Arguments: []Generator{Arguments(set, draw)}})
}

func TestUncomparedCommandIsLogged(t *testing.T) {
	t.Parallel()
	for test, want := range map[string]bool{"TestGeneratorNeedsAWiderType": true, "TestGeneratorSetsANewField": false} {
		out, err := runTests(t, []string{"-test.v", "-test.run", "^" + test + "$"})
		if err != nil || strings.Contains(string(out), "has never succeeded in the old build") != want {
			t.Errorf("%s: %v; want a warning: %v\n%s", test, err, want, out)
		}
	}
}

// password decodes no value that reflection draws.
type password string

func (v *password) UnmarshalText([]byte) error { return errors.New("no such password") }

func TestUndrawnArgumentAdvisesOptions(t *testing.T) {
	if mistake == "undrawn" {
		s := &service.Service[int]{Name: "passwords"}
		service.Command(s, "redeem", func(*int, service.Entry, password) (int, error) { return 0, nil })
		Simulate(t, s, Options[int]{Seeds: 1})
		return
	}
	if out := fails(t, t.Name(), "undrawn", "no command has succeeded.*Options.Arguments"); strings.Contains(out, "Spec.") {
		t.Errorf("the report names a setting of simtest:\n%s", out)
	}
}
