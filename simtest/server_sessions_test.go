package simtest_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

// tickets issues consecutive numbers, so a retry that reached it would shift all later replies.
type tickets struct{ issued, time uint64 }

func (m *tickets) Apply(_, time uint64, command, reply []byte) []byte {
	if string(command) != "take" {
		panic(fmt.Sprintf("the state machine gets %q", command))
	}
	m.issued++
	m.time = time
	return m.Query(nil, reply)
}

func (m *tickets) Query(_, reply []byte) []byte { return fmt.Append(reply, m.issued, m.time) }
func (m *tickets) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(m.issued, m.time)) }

func (m *tickets) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &m.issued, &m.time)
	return err
}

// ticketModel counts the commands that it is shown, and knows their log times.
type ticketModel struct{}

func (ticketModel) Init() any          { return 0 }
func (ticketModel) Passes([]byte) bool { return true }

func (m ticketModel) Step(state any, input, output []byte) (any, bool, error) {
	return m.StepAt(state, 0, input, output)
}

func (ticketModel) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
	issued := state.(int) + strings.Count(string(input), "take")
	return issued, string(output) == fmt.Sprint(issued, time), nil
}

func TestMachineWithSessions(t *testing.T) {
	var progressed atomic.Bool
	t.Cleanup(func() {
		if !progressed.Load() {
			t.Error("no state machine has got ten commands")
		}
	})
	simtest.Machine(t, simtest.Spec[*tickets]{
		New:      func() *tickets { return new(tickets) },
		Sessions: true,
		NextCommand: func(_ *rand.Rand, m *tickets, past []simtest.Exchange) []byte {
			if n := len(past); uint64(n) != m.issued || (n > 0 && string(past[n-1].Reply) != string(m.Query(nil, nil))) {
				panic(fmt.Sprintf("after %d tickets, the past is %q", m.issued, past))
			}
			if len(past) >= 10 {
				progressed.Store(true)
			}
			return []byte("take")
		},
		Query:  func(*rand.Rand) []byte { return []byte("look") },
		Model:  ticketModel{},
		Config: simtest.Config{Seeds: 4},
	})
}
