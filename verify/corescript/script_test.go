package corescript

import (
	"errors"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// The scripts in core/testdata test the commands. These tests are about what goes wrong.

func run(text string) error {
	var c Cluster
	for _, b := range Parse(text) {
		if _, err := c.Run(&b); err != nil {
			return err
		}
	}
	return nil
}

// What is not output is written back as it was.
func TestScriptsKeepTheirForm(t *testing.T) {
	const text = "# prose\ncluster 3\n\ncheck\n----\n1 2 3: as recorded\n\n\n# the end\n"
	if got := Format(Parse(text)); got != text {
		t.Fatalf("%q has become %q", text, got)
	}
}

func TestMistakesAreErrorsButNotViolations(t *testing.T) {
	for text, want := range map[string]string{
		"# prose\n\ncheck":                     "line 3: check: the first command has to be cluster",
		"cluster 0":                            "1 to",
		"cluster 3 reads=0":                    "a limit is zero",
		"cluster 3\njoin 2":                    "there is a replica 2 already",
		"cluster 3\njoin 0":                    "id is zero",
		"cluster 3\ncrash 1\nprogress 1":       "is down",
		"cluster 3\ncrash 1 torn=half":         "state or log",
		"cluster 3\nelect 1\ncorrupt 1 1":      "must be down",
		"cluster 3\ncrash 1\ncorrupt 1 1":      "an entry at index 1",
		"cluster 3\nexpire 1 egg":              "the timer is",
		"cluster 3\nexpire 1 peer":             "peer with an id",
		"cluster 3\nsnapshot 1":                "nothing new",
		"cluster 3\ndeliver kind=Letter":       "no message",
		"cluster 3\ndeliver to=1 speed=faster": "does not know what to do with",
	} {
		var v *model.Violation
		if err := run(text); err == nil || !strings.Contains(err.Error(), want) || errors.As(err, &v) {
			t.Errorf("%q: %v, want an error with %q", text, err, want)
		}
	}
}

// The leader's clock has not run, so it trusts a lease that its followers have outlived.
func TestAViolationEndsAScript(t *testing.T) {
	const text = "cluster 3\nelect 1\npartition 1\ntick 2,3 10\ncampaign 2\nstabilize\nread 1 lease"
	var v *model.Violation
	if err := run(text); !errors.As(err, &v) || v.Property.Name != "Reads Current" {
		t.Errorf("got %v", err)
	}
	if err := run(text + " maybe-stale"); err != nil {
		t.Error(err)
	}
}
