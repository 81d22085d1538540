package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLimitsOfAScenario(t *testing.T) {
	list := func(element string, n int) string {
		return `{"a":[` + strings.Repeat(element+",", n-1) + element + `]}`
	}
	const decision = `{"stream":"s","for":[1,2],"occurrence":1,"value":1,"of":2}`
	for name, c := range map[string]struct {
		text    string
		size    int64 // if it is not zero, the rest is a hole
		refusal string
	}{
		"the most decisions": {text: list(decision, scenarioObjectsMax-1)},
		"too many objects":   {text: list("{}", scenarioObjectsMax), refusal: "more than 250000 decisions"},
		"the most values":    {text: list("0", scenarioValuesMax-1)},
		"too many values":    {text: list("0", scenarioValuesMax), refusal: "more than 2500000 values"},
		"syntax in a string": {text: `{"name":"` + strings.Repeat(`\"{{,\\`, scenarioObjectsMax) + `"}`},
		"too many bytes":     {text: `{"name":"`, size: scenarioBytesMax + 1, refusal: "larger than 48 MiB"},
	} {
		file := filepath.Join(t.TempDir(), "scenario.json")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(file, max(c.size, int64(len(c.text)))); err != nil {
			t.Fatal(err)
		}

		got, err := ReadScenario(file)
		if c.refusal == "" && (err != nil || string(got) != c.text) {
			t.Errorf("%s: %d bytes are read, %v", name, len(got), err)
		}
		if c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: %v, want %q", name, err, c.refusal)
		}
	}
}
