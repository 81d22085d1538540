package servertest

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// tickingCounter is a counter with a periodic timer.
type tickingCounter struct {
	counter
	due, period uint64
}

func (c *tickingCounter) Apply(index, now uint64, command, reply []byte) []byte {
	if string(command) == "tick" {
		c.due = now + c.period
		return nil
	}
	return c.counter.Apply(index, now, command, reply)
}

func (c *tickingCounter) Due() (uint64, []byte) { return c.due, []byte("tick") }
func (c *tickingCounter) Digest() uint64        { return c.n<<32 + c.due }
func (c *tickingCounter) Snapshot() io.WriterTo { return strings.NewReader(fmt.Sprint(c.n, c.due)) }

func (c *tickingCounter) Restore(r io.Reader) error {
	_, err := fmt.Fscan(r, &c.n, &c.due)
	return err
}

func TestPeriodicTimerPasses(t *testing.T) {
	for _, period := range []uint64{1, 10} {
		t.Run(fmt.Sprint("period=", period), func(t *testing.T) {
			service := counterService()
			service.New = func() replica.StateMachine { return &tickingCounter{period: period} }
			Simulate(t, testsize.Pick(3, 40), service)
		})
	}
}
