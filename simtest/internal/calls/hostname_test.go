package calls

import (
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/fstest"
)

// A registry knows its own host, and stores the same entry for each command.
type registry struct {
	Self   string
	Values map[string]string
	result func() (key, value, reply string)
}

func (m *registry) Apply(_, _ uint64, _, reply []byte) []byte {
	key, value, text := m.result()
	m.Values[key] = value
	return append(reply, text...)
}

func (m *registry) Query(_, reply []byte) []byte { return reply }
func (m *registry) Snapshot() io.WriterTo        { return strings.NewReader("") }
func (m *registry) Restore(io.Reader) error      { return nil }

func TestHostNameIsFoundOnlyWhereACommandPutsIt(t *testing.T) {
	for _, c := range []struct {
		name, host, command string
		key, value, reply   string
		want                string
	}{
		{"a value", "vm", "x", "k", "vm", "", "Values[\"k\"] has `vm`"},
		{"a key", "vm", "x", "vm/7", "", "", "has `vm/7`"},
		{"a reply", "db1", "x", "k", "", `{"owner":"db1"}`, "the reply is"},
		{"a long name in binary data", "build-17.example", "x", "k", "\x10\xffbuild-17.exampleX", "", "Values"},
		{"only the constructor", "vm", "x", "k", "v", "", ""},
		{"a command has it", "vm", "join VM", "k", "vm", "vm", ""},
		{"a part of a word", "vm", "x", "kvm", "vms", "jvm2", ""},
		{"a short name in binary data", "vm", "x", "k", "\x00vm\xff", "\x01vm\x02", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &Subject{Names: Names{Apply: "Apply"}}
			s.Command = func(*rand.Rand, any, []Exchange) []byte { return []byte(c.command) }
			s.Open = func(string) (Instance, error) {
				m := &registry{Self: c.host, Values: map[string]string{}}
				m.result = func() (key, value, reply string) { return c.key, c.value, c.reply }
				return Instance{Machine: m, State: func() any { return m }}, nil
			}

			report := NewHostName(c.host, sourceWith("")).Search(s, nil, rand.New(rand.NewPCG(1, 1)))
			if (report == "") != (c.want == "") || !strings.Contains(report, c.want) || strings.Contains(report, "2. ") {
				t.Errorf("want %q and at most one command, got:\n%s", c.want, report)
			}
		})
	}
}

func TestCommonHostNamesAreNotSought(t *testing.T) {
	for _, name := range []string{"", "a", "localhost", "1024", "h\xff"} {
		if NewHostName(name, sourceWith("")) != nil {
			t.Errorf("%q is sought", name)
		}
	}
}

func sourceWith(text string) fstest.MapFS {
	return fstest.MapFS{"a.go": {}, "machine.go": {Data: []byte(text)}}
}

func TestHostNameThatMayBeAConstantIsNotSought(t *testing.T) {
	for _, c := range []struct {
		name, host string
		source     fstest.MapFS
		sought     bool
	}{
		{"a word of a reply", "vm", sourceWith(`return "started vm "`), false},
		{"a whole value", "vm", sourceWith(`const kind = "vm"`), false},
		{"after an escape", "vm", sourceWith(`return "started\nvm"`), false},
		{"a long word", "database", sourceWith(`return "no such database"`), false},
		{"a part of a word", "vm", sourceWith(`return "kvm"`), true},
		{"a short name without source", "vm", fstest.MapFS{}, false},
		{"a long name without source", "build-17.example", fstest.MapFS{}, true},
	} {
		if sought := NewHostName(c.host, c.source) != nil; sought != c.sought {
			t.Errorf("%s: sought is %v, want %v", c.name, sought, c.sought)
		}
	}
}
