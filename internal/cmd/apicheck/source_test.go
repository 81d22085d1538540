package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/verify/testsize"
)

const libSource = `package lib

import "example.com/m/internal/tape"

const Limit = 10

var Default Status

type Level uint8

type Status struct {
	base
	Term  uint64 'json:"term"'
	Level Level  'json:"level"'
}

type base struct{ Name string }

type Storage interface{ Append(data []byte) error }

type Log struct{}

func (*Log) Sync() {}

func Open(name string, s Storage) (*Status, error) { return nil, nil }

func Record() *tape.Tape { return nil }

func Apply[T any](v T) T { return v }

type answer struct {
	Index uint64 'json:"index"'
	More  bool   'json:"more"'
}

func send(any) {}

func init() { send(map[string]int{"session": 1}) }
`

const tapeSource = "package tape\ntype Tape struct{}\nfunc (Tape) Len() int { return 0 }\n"

// loadFiles loads a module with lib/lib.go and internal/tape/tape.go, which files may replace or add to. Single quotes
// stand for backquotes.
func loadFiles(t *testing.T, files map[string]string) *module {
	t.Helper()
	all := map[string]string{
		"go.mod": "module example.com/m\ngo 1.26\n", "lib/lib.go": libSource, "internal/tape/tape.go": tapeSource,
	}
	maps.Copy(all, files)
	root := t.TempDir()
	for name, text := range all {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(strings.ReplaceAll(text, "'", "`")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	m, err := loadModule(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func sourceSections(m *module) []section {
	return []section{
		{"go.txt", func(released []fact) (surface, error) { return goAPI(m, released), nil }},
		{"json.txt", func([]fact) (surface, error) { return jsonObjects(m), nil }},
	}
}

// edit returns libSource with each old string replaced by the new string that follows it.
func edit(t *testing.T, oldNew ...string) string {
	t.Helper()
	text := libSource
	for i := 0; i < len(oldNew); i += 2 {
		if !strings.Contains(text, oldNew[i]) {
			t.Fatalf("the source lacks %q", oldNew[i])
		}
		text = strings.ReplaceAll(text, oldNew[i], oldNew[i+1])
	}
	return text
}

// wantProblem fails the test unless err contains want, or is nil if want is empty.
func wantProblem(t *testing.T, err error, want string) {
	t.Helper()
	if (want == "" && err != nil) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestSourceChanges(t *testing.T) {
	testsize.Slow(t)
	baseline := t.TempDir()
	if err := check(baseline, true, sourceSections(loadFiles(t, nil))); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		edits []string
		want  string // empty if the change is compatible
	}{
		"remove function":  {[]string{"func Open", "func open"}, "lib.Open was removed"},
		"change signature": {[]string{"name string,", "name []byte,"}, "lib.Open changed"},
		"change constant":  {[]string{"Limit = 10", "Limit = 11"}, "lib.Limit changed"},
		"change variable":  {[]string{"Default Status", "Default *Status"}, "lib.Default changed"},
		"change base type": {[]string{"Level uint8", "Level uint16"}, "lib.Level changed"},
		"remove method":    {[]string{"Sync()", "sync()"}, "lib.Log.Sync was removed"},
		"remove promoted":  {[]string{"Name string", "name string"}, "lib.Status.Name was removed"},
		"change tag":       {[]string{`json:"term"`, `json:"epoch"`}, "lib.Status.Term changed"},
		"constrain":        {[]string{"[T any]", "[T comparable]"}, "lib.Apply changed"},
		"grow interface":   {[]string{"error }", "error; Close() }"}, "lib.Storage changed"},
		"seal interface":   {[]string{"error }", "error; close() }"}, "lib.Storage changed"},
		"incomparable":     {[]string{"Log struct{}", "Log struct{ data []byte }"}, "lib.Log changed"},
		"rename, no alias": {[]string{"Storage", "Store"}, "lib.Storage was removed"},
		"copy, no alias":   {[]string{"(*Status,", "(*State,", "type Log", "type State Status\ntype Log"}, "lib.Open"},
		"unexported JSON":  {[]string{`json:"more"`, `json:"rest"`}, "lib: the JSON fields {more boolean}"},
		"kind of JSON":     {[]string{"Index uint64", "Index string"}, "lib: the JSON fields {index number}"},
		"JSON map literal": {[]string{`"session"`, `"id"`}, "lib: the JSON fields {session number}"},

		"add":               {[]string{"type Log struct{}", "type Log struct{ Size int }\nfunc (Log) Close() {}"}, ""},
		"add JSON field":    {[]string{"More ", "Next string 'json:\"next\"'\nMore "}, ""},
		"rename parameters": {[]string{"name string,", "dir string,", "[T any](v T) T", "[V any](v V) V"}, ""},
		"value receiver":    {[]string{"(*Log)", "(Log)"}, ""},
		"rename with alias": {[]string{"Storage", "Store", "type Log", "type Storage = Store\ntype Log"}, ""},
		"map to struct":     {[]string{`map[string]int{"session": 1}`, `struct{ S int 'json:"session"' }{1}`}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := loadFiles(t, map[string]string{"lib/lib.go": edit(t, c.edits...)})
			wantProblem(t, check(baseline, false, sourceSections(m)), c.want)
		})
	}
}

// Types that move to internal packages stay compatible and stay checked, also after the next release is recorded.
func TestMovedTypes(t *testing.T) {
	baseline := t.TempDir()
	if err := check(baseline, true, sourceSections(loadFiles(t, nil))); err != nil {
		t.Fatal(err)
	}
	moved := edit(t, "package lib", "package impl", "Status", "State", "tape.Tape", "tape.Reel")
	checkMoved := func(impl, tape string, record bool) error {
		return check(baseline, record, sourceSections(loadFiles(t, map[string]string{
			"lib/internal/impl/impl.go": impl,
			"internal/tape/tape.go":     strings.ReplaceAll(tape, "Tape", "Reel"),
			"lib/lib.go": `package lib
				import ("example.com/m/internal/tape"; "example.com/m/lib/internal/impl")
				const Limit = impl.Limit
				var Default Status
				type (Status = impl.State; Level = impl.Level; Storage = impl.Storage; Log = impl.Log)
				type Added = tape.Reel
				func Open(string, Storage) (*impl.State, error) { return nil, nil }
				func Record() *Added { return nil }
				func Apply[T any](v T) T { return v }`,
		})))
	}
	for range 2 {
		wantProblem(t, checkMoved(moved, tapeSource, true), "")
		wantProblem(t, checkMoved(strings.Replace(moved, "Term ", "Epoch ", 1), tapeSource, true),
			"lib.Status.Term was removed")
		wantProblem(t, checkMoved(moved, strings.Replace(tapeSource, "Len", "Size", 1), true),
			"internal/tape.Tape.Len was removed")
	}
	recorded, err := os.ReadFile(filepath.Join(baseline, "go.txt"))
	if err != nil {
		t.Fatal(err)
	}
	text := string(recorded)
	if !strings.Contains(text, "lib.Added: type = ") || strings.Contains(text, "impl") ||
		strings.Contains(text, "Epoch") {
		t.Errorf("the baseline must have the addition, but no new location and no rejected change:\n%s", text)
	}
}

func TestMissingBaseline(t *testing.T) {
	wantProblem(t, check(t.TempDir(), false, sourceSections(&module{})), "go.txt")
}
