package calls

import (
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
)

// sweeper has items that all expire at one time. Each "sweep" removes one.
type sweeper struct {
	items, ttl, late uint64
	panics           bool

	left, deadline, now uint64
}

func (m *sweeper) Apply(_, time uint64, command, reply []byte) []byte {
	m.now = time
	switch {
	case string(command) == "fill":
		m.left = m.items
		m.deadline = time + m.ttl
	case m.panics:
		panic("no broom")
	case time >= m.deadline+m.late:
		m.left--
	}
	return reply
}

func (m *sweeper) Due() (uint64, []byte) {
	if m.left == 0 {
		return 0, nil
	}
	return m.deadline, []byte("sweep")
}

func (m *sweeper) Query(_, reply []byte) []byte { return reply }
func (m *sweeper) Snapshot() io.WriterTo {
	return strings.NewReader(fmt.Sprint(m.left, m.deadline, m.now))
}

func (m *sweeper) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &m.left, &m.deadline, &m.now)
	return err
}

func TestDueMustAdvance(t *testing.T) {
	for name, test := range map[string]struct {
		machine sweeper
		ignore  []string
		want    string
		logged  bool
	}{
		"on time":        {machine: sweeper{items: 1, ttl: 5}},
		"batches":        {machine: sweeper{items: 100, ttl: 5}},
		"unseen batches": {machine: sweeper{items: 100, ttl: 5}, ignore: []string{"left"}},
		"many batches":   {machine: sweeper{items: 5000, ttl: 5}, logged: true},
		"never due":      {machine: sweeper{items: 1, ttl: math.MaxInt64, late: 1}},
		"a tick late":    {machine: sweeper{items: 1, ttl: 5, late: 1}, want: "Due does not advance: time 5 is still due"},
		"panic":          {machine: sweeper{items: 1, panics: true}, want: "panic in Apply: no broom (the leader has proposed `sweep`"},
	} {
		t.Run(name, func(t *testing.T) {
			s := &Subject{Command: oneOf("fill"), Ignore: test.ignore, Open: func(string) (Instance, error) {
				m := test.machine
				return Instance{Machine: &m, State: func() any { return &m }}, nil
			}}
			expectReport(t, s, test.want)
			if log := s.Coverage(); strings.Contains(log, "Due did not advance") != test.logged {
				t.Errorf("the log is:\n%s", log)
			}
		})
	}
}
