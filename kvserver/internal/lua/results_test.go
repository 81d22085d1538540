package lua

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
)

// Scripts for which the interpreter, or Go's library, would give other results than Redis.
func TestResultsAreThoseOfRedis(t *testing.T) {
	const text = `local function text(...) local t = {...} for i = 1, select("#", ...) do t[i] = tostring(t[i]) end ` +
		`return table.concat(t, " ") end return text((function() %s end)())`
	file, err := os.ReadFile("testdata/results.txt")
	if err != nil {
		t.Fatal(err)
	}
	vm, lines := NewVM(), strings.Split(string(file), "\n")
	for i, line := range lines {
		if want, ok := strings.CutPrefix(line, "\t"); ok {
			got, err := runScript(t, vm, fmt.Sprintf(text, lines[i-1]), testLimits)
			if _, got, _ = strings.Cut(got, "\r\n"); err != nil || withoutNaNSign(got) != withoutNaNSign(want)+"\r\n" {
				t.Errorf("testdata/results.txt:%d: %s\n got %q, %v\nwant %q", i, lines[i-1], got, err, want)
			}
		}
	}
}

// withoutNaNSign removes the sign of NaN where the processor chooses another than amd64 does.
func withoutNaNSign(text string) string {
	if runtime.GOARCH == "amd64" {
		return text
	}
	return strings.NewReplacer(" ", "", "-nan", "nan").Replace(text)
}

func TestRepliesAreThoseOfRedis(t *testing.T) {
	vm := NewVM()
	for source, want := range map[string]string{
		"--[=x comment\nreturn 1":               ":1\r\n",
		"return\v0x1p4\f":                       ":16\r\n",
		"local a_0x1p4 = '--' return a_0x1p4":   "$2\r\n--\r\n",
		"--[=[\n]]]=] return [[--[=]] -- '":     "$4\r\n--[=\r\n",
		`return {{ok = "a\0b"}, {err = "E\0"}}`: "*2\r\n+a\r\n-E\r\n",
		"return {set = {a = 1, b = 1, c = 1}}":  "*3\r\n$1\r\na\r\n$1\r\nc\r\n$1\r\nb\r\n",
		"error()":                               "-ERR nil script: ",
		"error('x', 2)":                         "-ERR x script: ",
	} {
		if got, err := runScript(t, vm, source, testLimits); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %q, %v, want %q", source, got, err, want)
		}
	}
	for _, source := range []string{`return "\256"`, "return 1e "} {
		if _, err := Compile([]byte(source)); err == nil {
			t.Errorf("%q has compiled", source)
		}
	}
}
