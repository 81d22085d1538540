package calls

import (
	"io"
	"math/rand/v2"
	"strings"
	"testing"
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

			report := NewHostName(c.host).Search(s, nil, rand.New(rand.NewPCG(1, 1)))
			if (report == "") != (c.want == "") || !strings.Contains(report, c.want) || strings.Contains(report, "2. ") {
				t.Errorf("want %q and at most one command, got:\n%s", c.want, report)
			}
		})
	}
}

func TestCommonHostNamesAreNotSought(t *testing.T) {
	for _, name := range []string{"", "a", "localhost", "1024", "h\xff"} {
		if NewHostName(name) != nil {
			t.Errorf("%q is sought", name)
		}
	}
}
