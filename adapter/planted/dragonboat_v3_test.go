package planted

import (
	"io"

	v3 "github.com/lni/dragonboat/v3/statemachine"
	v4 "github.com/lni/dragonboat/v4/statemachine"
)

// This file wraps each kind of state machine of dragonboat v3 as one of v4, which package smtest can test. To use it,
// copy it beside your test, and change the name of its package.

type regularV3 struct{ v3.IStateMachine }

func (m regularV3) Update(e v4.Entry) (v4.Result, error) {
	result, err := m.IStateMachine.Update(e.Cmd)
	return v4.Result(result), err
}

func (m regularV3) SaveSnapshot(w io.Writer, files v4.ISnapshotFileCollection, stop <-chan struct{}) error {
	return errorV4(m.IStateMachine.SaveSnapshot(w, files, stop))
}

func (m regularV3) RecoverFromSnapshot(r io.Reader, files []v4.SnapshotFile, stop <-chan struct{}) error {
	return errorV4(m.IStateMachine.RecoverFromSnapshot(r, filesV3(files), stop))
}

type concurrentV3 struct{ v3.IConcurrentStateMachine }

func (m concurrentV3) Update(entries []v4.Entry) ([]v4.Entry, error) {
	return updateV3(m.IConcurrentStateMachine.Update, entries)
}

func (m concurrentV3) PrepareSnapshot() (any, error) {
	prepared, err := m.IConcurrentStateMachine.PrepareSnapshot()
	return prepared, errorV4(err)
}

func (m concurrentV3) SaveSnapshot(prepared any, w io.Writer, files v4.ISnapshotFileCollection, stop <-chan struct{}) error {
	return errorV4(m.IConcurrentStateMachine.SaveSnapshot(prepared, w, files, stop))
}

func (m concurrentV3) RecoverFromSnapshot(r io.Reader, files []v4.SnapshotFile, stop <-chan struct{}) error {
	return errorV4(m.IConcurrentStateMachine.RecoverFromSnapshot(r, filesV3(files), stop))
}

func filesV3(files []v4.SnapshotFile) (old []v3.SnapshotFile) {
	for _, f := range files {
		old = append(old, v3.SnapshotFile(f))
	}
	return old
}

type onDiskV3 struct{ v3.IOnDiskStateMachine }

func (m onDiskV3) Open(stop <-chan struct{}) (uint64, error) {
	index, err := m.IOnDiskStateMachine.Open(stop)
	return index, errorV4(err)
}

func (m onDiskV3) Update(entries []v4.Entry) ([]v4.Entry, error) {
	return updateV3(m.IOnDiskStateMachine.Update, entries)
}

func (m onDiskV3) PrepareSnapshot() (any, error) {
	prepared, err := m.IOnDiskStateMachine.PrepareSnapshot()
	return prepared, errorV4(err)
}

func (m onDiskV3) SaveSnapshot(prepared any, w io.Writer, stop <-chan struct{}) error {
	return errorV4(m.IOnDiskStateMachine.SaveSnapshot(prepared, writerV3{w}, stop))
}

func (m onDiskV3) RecoverFromSnapshot(r io.Reader, stop <-chan struct{}) error {
	return errorV4(m.IOnDiskStateMachine.RecoverFromSnapshot(r, stop))
}

type writerV3 struct{ io.Writer }

func (w writerV3) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		return n, v3.ErrSnapshotStreaming
	}
	return n, nil
}

func updateV3(update func([]v3.Entry) ([]v3.Entry, error), entries []v4.Entry) (updated []v4.Entry, err error) {
	var old []v3.Entry
	for _, e := range entries {
		old = append(old, v3.Entry{Index: e.Index, Cmd: e.Cmd})
	}
	old, err = update(old)
	for _, e := range old {
		updated = append(updated, v4.Entry{Index: e.Index, Result: v4.Result(e.Result)})
	}
	return updated, err
}

func errorV4(err error) error {
	for old, current := range map[error]error{
		v3.ErrSnapshotStopped: v4.ErrSnapshotStopped, v3.ErrSnapshotAborted: v4.ErrSnapshotAborted,
		v3.ErrSnapshotStreaming: v4.ErrSnapshotStreaming, v3.ErrOpenStopped: v4.ErrOpenStopped,
	} {
		if err == old { // Version 3 does not recognize a wrapped error.
			return current
		}
	}
	return err
}
