// Package faulty provides a state machine with a bug, for testing how failing runs are reported and shrunk.
package faulty

import (
	"encoding/binary"
	"io"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Counter returns a workload that counts commands. Its snapshots lose the last command if the count is odd.
func Counter() sim.Workload { return counting{} }

type counter struct{ n uint64 }

func (c *counter) Apply(_, _ uint64, _, reply []byte) []byte {
	c.n++
	return binary.LittleEndian.AppendUint64(reply, c.n)
}

func (c *counter) Query(_, reply []byte) []byte { return binary.LittleEndian.AppendUint64(reply, c.n) }
func (c *counter) Digest() uint64               { return c.n + 1 }
func (c *counter) Snapshot() io.WriterTo        { return number(c.n &^ 1) }
func (c *counter) Restore(r io.Reader) error    { return binary.Read(r, binary.LittleEndian, &c.n) }

type number uint64

func (n number) WriteTo(w io.Writer) (int64, error) {
	return 8, binary.Write(w, binary.LittleEndian, n)
}

type counting struct{}

func (counting) Machine() replica.StateMachine { return &counter{} }
func (counting) Model() linearizability.Model  { return counting{} }
func (counting) Init() any                     { return uint64(0) }

func (counting) Step(state any, input, output []byte) (any, bool, error) {
	next := state.(uint64) + uint64(len(input))
	return next, output == nil || binary.LittleEndian.Uint64(output) == next, nil
}

func (counting) Caller(int, *sim.Choices) sim.Caller {
	return sim.CallerFunc(func(dst []byte) sim.Operation { return sim.Operation{Bytes: append(dst, 1)} })
}
