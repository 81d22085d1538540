package calls

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	seaworthy "github.com/seaworthy-raft/seaworthy/replica"
)

// picky is a list that declines some snapshots.
type picky struct {
	Items    []string
	Position struct{ Index, Time, Commands uint64 }

	counts   bool // it maintains Position
	declines func(*picky) bool
}

func (m *picky) Apply(index, time uint64, command, _ []byte) []byte {
	if m.counts {
		m.Position.Index = index
		m.Position.Time = time
		m.Position.Commands++
	}
	m.Items = append(m.Items, "item")
	if string(command) == "clear" {
		m.Items = nil
	}
	return nil
}

func (m *picky) Query(_, _ []byte) []byte  { return nil }
func (m *picky) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(m) }

func (m *picky) Snapshot() io.WriterTo {
	if m.declines(m) {
		return declinedSnapshot{}
	}
	text, _ := json.Marshal(m)
	return bytes.NewReader(text)
}

type declinedSnapshot struct{}

func (declinedSnapshot) WriteTo(io.Writer) (int64, error) {
	return 0, fmt.Errorf("%w: type not registered", seaworthy.ErrSnapshotDeclined)
}

func TestDeclinedSnapshots(t *testing.T) {
	hasItems := func(m *picky) bool { return len(m.Items) > 0 }
	for name, test := range map[string]struct {
		machine picky
		command string
		want    string
	}{
		"always":                  {picky{declines: func(*picky) bool { return true }}, "add", "every time"},
		"with items":              {picky{declines: hasItems}, "add", "unless the state was empty"},
		"with items and an index": {picky{declines: hasItems, counts: true}, "add", "unless the state was empty"},
		"without items":           {picky{declines: func(m *picky) bool { return !hasItems(m) }}, "add", ""},
		"with one item":           {picky{declines: func(m *picky) bool { return len(m.Items) == 1 }}, "add", ""},
		"a counter, when odd":     {picky{declines: func(m *picky) bool { return m.Position.Commands%2 == 1 }, counts: true}, "clear", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := &Subject{Command: oneOf(test.command, "clear"), Open: func(string) (Instance, error) {
				m := test.machine
				return Instance{Machine: &m, State: func() any { return &m }}, nil
			}}
			expectReport(t, s, "")

			got := s.Vacuous()
			if !strings.Contains(got, test.want) || strings.Contains(got, "type not registered") != (test.want != "") {
				t.Errorf("the verdict is %q, want %q", got, test.want)
			}
			if log := s.Coverage(); !strings.Contains(log, "type not registered") {
				t.Errorf("the log lacks the error:\n%s", log)
			}
		})
	}
}
