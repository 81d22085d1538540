package simtest

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
)

func TestFilesAsWindowsSavesThem(t *testing.T) {
	const scenarioFile = "testdata/restart.json"
	scenarioText, err := os.ReadFile(scenarioFile)
	if err != nil {
		t.Fatal(err)
	}
	scriptText, err := calls.Encode(calls.Script{Steps: []calls.Step{{Op: calls.OpSync, Replica: 1}}}, "TestGjøa")
	if err != nil {
		t.Fatal(err)
	}

	for name, form := range map[string]encoding.Encoding{
		"UTF-8":            unicode.UTF8,
		"UTF-8 with a BOM": unicode.UTF8BOM,
		"UTF-16LE":         unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":         unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		save := func(text []byte) string {
			encoded, err := form.NewEncoder().String(strings.ReplaceAll(string(text), "\n", "\r\n"))
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "file.json")
			if err := os.WriteFile(file, []byte(encoded), 0o600); err != nil {
				t.Fatal(err)
			}
			return file
		}

		if got, want := ScenarioFile(t, save(scenarioText)), ScenarioFile(t, scenarioFile); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got the scenario %v, want %v", name, got, want)
		}
		if script, test := readScript(t, save(scriptText)); len(script.Steps) != 1 || test != "TestGjøa" {
			t.Errorf("%s: got the script %+v of %q", name, script, test)
		}
	}
}
