package smtest_test

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

func TestStateMachine(t *testing.T) {
	smtest.Run(t, smtest.Spec[*counter]{
		New:     func() *counter { return &counter{} },
		Command: func(r *rand.Rand) []byte { return []byte{byte(r.IntN(10))} },
		Config:  simtest.Config{Seeds: 4},
	})
}

func FuzzStateMachine(f *testing.F) {
	smtest.Fuzz(f, smtest.Spec[*counter]{
		New:     func() *counter { return &counter{} },
		Command: func(r *rand.Rand) []byte { return []byte{byte(r.IntN(10))} },
	})
}

// Here counter is an ordinary IStateMachine, and the commands are those that the program passes to SyncPropose.
func ExampleRun() {
	_ = func(t *testing.T) { // func TestStateMachine(t *testing.T)
		smtest.Run(t, smtest.Spec[*counter]{
			New:     func() *counter { return &counter{} },
			Command: func(r *rand.Rand) []byte { return []byte{byte(r.IntN(10))} },
		})
	}
}

// counter is an ordinary IStateMachine, which adds the first byte of each command.
type counter struct{ sum uint64 }

func (c *counter) Update(e statemachine.Entry) (statemachine.Result, error) {
	c.sum += uint64(e.Cmd[0])
	return statemachine.Result{Value: c.sum}, nil
}

func (c *counter) Lookup(any) (any, error) { return c.sum, nil }
func (c *counter) Close() error            { return nil }

func (c *counter) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return binary.Write(w, binary.LittleEndian, c.sum)
}

func (c *counter) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	return binary.Read(r, binary.LittleEndian, &c.sum)
}
