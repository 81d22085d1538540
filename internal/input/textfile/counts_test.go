package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRunHasTheLimitsOfItsScenario(t *testing.T) {
	for _, c := range []struct {
		step    string
		count   int
		refused bool
	}{{"{},", 1000, false}, {"{},", scenarioObjectsMax, true}, {"0,", scenarioValuesMax, true}} {
		name := filepath.Join(t.TempDir(), "repro.json")
		text := `{"scenario":{"schedule":[` + strings.Repeat(c.step, c.count) + `{}]},"tape":"AAAA"}`
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadRun(name); (err != nil) != c.refused {
			t.Errorf("%d times %s: got the error %v", c.count, c.step, err)
		}
	}
}
