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

// dispenser issues consecutive numbers, so a retry that reached it would shift all later replies.
type dispenser struct{ issued, time uint64 }

func (m *dispenser) Apply(_, time uint64, command, reply []byte) []byte {
	if string(command) != "take" {
		panic(fmt.Sprintf("the state machine gets %q", command))
	}
	m.issued++
	m.time = time
	return m.Query(nil, reply)
}

func (m *dispenser) Query(_, reply []byte) []byte { return fmt.Append(reply, m.issued, m.time) }
func (m *dispenser) Snapshot() io.WriterTo        { return strings.NewReader(fmt.Sprint(m.issued, m.time)) }

func (m *dispenser) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &m.issued, &m.time)
	return err
}

// dispenserModel counts the commands that it is shown, and knows their log times.
type dispenserModel struct{}

func (dispenserModel) Init() any          { return 0 }
func (dispenserModel) Passes([]byte) bool { return true }

func (m dispenserModel) Step(state any, input, output []byte) (any, bool, error) {
	return m.StepAt(state, 0, input, output)
}

func (dispenserModel) StepAt(state any, time uint64, input, output []byte) (any, bool, error) {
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
	simtest.Machine(t, simtest.Spec[*dispenser]{
		New:      func() *dispenser { return new(dispenser) },
		Sessions: true,
		NextCommand: func(_ *rand.Rand, m *dispenser, past []simtest.Exchange) []byte {
			if n := len(past); uint64(n) != m.issued || (n > 0 && string(past[n-1].Reply) != string(m.Query(nil, nil))) {
				panic(fmt.Sprintf("after %d tickets, the past is %q", m.issued, past))
			}
			if len(past) >= 10 {
				progressed.Store(true)
			}
			return []byte("take")
		},
		Query:  func(*rand.Rand) []byte { return []byte("look") },
		Model:  dispenserModel{},
		Config: simtest.Config{Seeds: 4},
	})
}
