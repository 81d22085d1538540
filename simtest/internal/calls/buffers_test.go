package calls

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// register has one value. The command "w" changes it, and any other replaces it. Some variants cache an answer.
type register struct {
	variant string
	value   []byte
	answer  []byte
}

func (m *register) Apply(_, _ uint64, command, reply []byte) []byte {
	result := append(reply, command...)
	switch {
	case command[0] == 'w':
		if m.variant != "writes into a command" {
			m.value = bytes.Clone(m.value)
		}
		copy(m.value, command)
	case m.variant == "retains a reply":
		m.value = result[len(reply):]
	case m.variant == "retains a long reply":
		result = append(result, make([]byte, 100*spareBytes)...)
		m.value = result[len(reply):]
	case m.variant == "retains a reply with room":
		result = slices.Grow(result, 100*spareBytes)
		m.value = result
	default:
		m.value = command
	}
	switch m.variant {
	case "returns a copy of the buffer":
		return slices.Clone(result)
	case "returns its input":
		return command
	case "returns its state":
		return m.value
	case "returns nil":
		return nil
	}
	return result
}

// Query echoes the query, which is always the same.
func (m *register) Query(query, reply []byte) []byte {
	if m.answer != nil {
		return append(reply, m.answer...)
	}
	result := append(reply, query...)
	switch m.variant {
	case "retains an answer":
		m.answer = result[len(reply):]
	case "retains an answer with room":
		result = slices.Grow(result, 100*spareBytes)
		m.answer = result
	case "retains a query":
		m.answer = query
	case "retains a long answer":
		result = append(result, make([]byte, 100*spareBytes)...)
		m.answer = result
	case "returns its input":
		return query
	case "returns its state":
		return m.value
	case "returns nil":
		return nil
	}
	return result
}

func (m *register) Snapshot() io.WriterTo { return strings.NewReader(string(m.value)) }

func (m *register) Restore(r io.Reader) (err error) {
	m.value, err = io.ReadAll(r)
	return err
}

func oneOf(inputs ...string) Generator {
	return func(r *rand.Rand, _ any, _ []Exchange) []byte { return []byte(inputs[r.IntN(len(inputs))]) }
}

// expectReport explores s. The report must begin with want and have at most two commands, or s must pass if want is "".
func expectReport(t *testing.T, s *Subject, want string) {
	t.Helper()
	s.Names = Names{"Apply", "Query", "Snapshot", "WriteTo", "Restore"}
	report := ""
	if failed := Explore(s, nil, rand.New(rand.NewPCG(1, 2)), 8, 10); failed != nil {
		report = Explain(Shrink(failed), failed)
	}
	if (report == "") != (want == "") || !strings.HasPrefix(report, want) || strings.Contains(report, "\n  3. ") {
		t.Errorf("want %q, but the report is:\n%s", want, report)
	}
}

func TestBorrowedMemory(t *testing.T) {
	for variant, want := range map[string]string{
		"retains a command":            "",
		"returns a copy of the buffer": "",
		"retains a reply":              "retained buffer",
		"retains a long reply":         "retained buffer",
		"retains an answer":            "retained buffer",
		"retains a query":              "retained buffer",
		"retains a long answer":        "retained buffer",
		"retains a reply with room":    "retained buffer",
		"retains an answer with room":  "retained buffer",
		"returns its input":            "",
		"returns its state":            "",
		"returns nil":                  "",
		"writes into a command":        "Apply modifies an earlier command",
	} {
		t.Run(variant, func(t *testing.T) {
			expectReport(t, &Subject{Command: oneOf("a", "b", "w"), Query: oneOf("q"), Open: func(string) (Instance, error) {
				m := &register{variant: variant}
				return Instance{Machine: m, State: func() any { return m.value }}, nil
			}}, want)
		})
	}
}
