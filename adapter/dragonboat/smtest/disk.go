package smtest

import (
	"io"

	"github.com/lni/dragonboat/v4/statemachine"
)

// A diskHost is the host of an IOnDiskStateMachine. It has the methods that simtest.Adapter.OnDisk requires.
type diskHost struct {
	*host
	disk statemachine.IOnDiskStateMachine
}

func newDiskHost(sm statemachine.IOnDiskStateMachine) diskHost {
	h := newHost(streaming{sm}, "")
	h.hash, _ = sm.(statemachine.IHash)
	return diskHost{h, sm}
}

// Open opens the state machine.
func (h diskHost) Open() (uint64, error) {
	index, err := h.disk.Open(h.stopped)
	if err != nil {
		return 0, canceledIf(err, statemachine.ErrOpenStopped)
	}
	return index, nil
}

// Sync syncs the state machine.
func (h diskHost) Sync() error { return h.disk.Sync() }

// streaming makes an IOnDiskStateMachine an IConcurrentStateMachine. Its snapshots go straight to another replica, and
// have no external files.
type streaming struct {
	statemachine.IOnDiskStateMachine
}

func (s streaming) SaveSnapshot(prepared any, w io.Writer, _ statemachine.ISnapshotFileCollection, stop <-chan struct{}) error {
	err := s.IOnDiskStateMachine.SaveSnapshot(prepared, connection{w}, stop)
	if matches(err, statemachine.ErrSnapshotStreaming) {
		return declined(err)
	}
	return err
}

func (s streaming) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, stop <-chan struct{}) error {
	return s.IOnDiskStateMachine.RecoverFromSnapshot(r, stop)
}

// A connection fails with the error that dragonboat gives for a lost one.
type connection struct{ to io.Writer }

func (c connection) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	if err != nil {
		return n, statemachine.ErrSnapshotStreaming
	}
	return n, nil
}
