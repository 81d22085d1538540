package planted

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	v3 "github.com/lni/dragonboat/v3/statemachine"
	v4 "github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
)

// This file tests the wrappers of dragonboat_v3_test.go, and has the one for queries that the manual shows.

// meter is an IConcurrentStateMachine of dragonboat v3, which counts the bytes of its commands.
type meter struct{ bytes atomic.Uint64 }

type meterQuery struct{ Label string }

func (m *meter) Update(entries []v3.Entry) ([]v3.Entry, error) {
	for i, e := range entries {
		entries[i].Result.Value = m.bytes.Add(uint64(len(e.Cmd)))
	}
	return entries, nil
}

func (m *meter) Lookup(query any) (any, error) {
	return map[string]uint64{query.(meterQuery).Label: m.bytes.Load()}, nil
}

func (m *meter) PrepareSnapshot() (any, error) { return m.bytes.Load(), nil }
func (m *meter) Close() error                  { return nil }

func (m *meter) SaveSnapshot(prepared any, w io.Writer, _ v3.ISnapshotFileCollection, stop <-chan struct{}) error {
	if isClosed(stop) {
		return v3.ErrSnapshotStopped
	}
	_, err := fmt.Fprint(w, prepared)
	return err
}

func (m *meter) RecoverFromSnapshot(r io.Reader, _ []v3.SnapshotFile, _ <-chan struct{}) error {
	var n uint64
	_, err := fmt.Fscan(r, &n)
	m.bytes.Store(n)
	return err
}

type byteQueries struct{ *meter }

func (m byteQueries) Lookup(query any) (any, error) {
	return m.meter.Lookup(meterQuery{Label: string(query.([]byte))})
}

func TestConcurrentV3(t *testing.T) {
	t.Parallel()
	smtest.RunConcurrent(t, smtest.Spec[concurrentV3]{
		New:     func() concurrentV3 { return concurrentV3{byteQueries{&meter{}}} },
		Command: countCommand,
		Query:   countKey,
		Config:  fewSeeds(),
	})
}

// regularMeter is a meter as an IStateMachine of dragonboat v3.
type regularMeter struct{ meter }

func (m *regularMeter) Update(command []byte) (v3.Result, error) {
	return v3.Result{Value: m.bytes.Add(uint64(len(command)))}, nil
}

func (m *regularMeter) SaveSnapshot(w io.Writer, files v3.ISnapshotFileCollection, stop <-chan struct{}) error {
	return m.meter.SaveSnapshot(m.bytes.Load(), w, files, stop)
}

func TestRegularV3(t *testing.T) {
	t.Parallel()
	smtest.Run(t, smtest.Spec[regularV3]{
		New:     func() regularV3 { return regularV3{&regularMeter{}} },
		Command: countCommand,
		Config:  fewSeeds(),
	})
}

// oldJournal is a journal with the interface of dragonboat v3.
type oldJournal struct{ *journal }

func (j oldJournal) Open(stop <-chan struct{}) (uint64, error) {
	if isClosed(stop) && bug == "ondiskv3-wraps-stopped" {
		return 0, fmt.Errorf("open: %w", v3.ErrOpenStopped)
	}
	if isClosed(stop) {
		return 0, v3.ErrOpenStopped
	}
	return j.journal.Open(stop)
}

func (j oldJournal) Update(entries []v3.Entry) ([]v3.Entry, error) {
	for i, e := range entries {
		updated, err := j.journal.Update([]v4.Entry{{Index: e.Index, Cmd: e.Cmd}})
		if err != nil {
			return nil, err
		}
		entries[i].Result = v3.Result(updated[0].Result)
	}
	return entries, nil
}

func (j oldJournal) SaveSnapshot(prepared any, w io.Writer, stop <-chan struct{}) error {
	err := j.journal.SaveSnapshot(prepared, w, stop)
	switch {
	case err != nil && bug == "ondiskv3-wraps-streaming":
		return fmt.Errorf("save: %w", err)
	case err == nil || err == v3.ErrSnapshotStreaming:
		return err
	}
	return fmt.Errorf("unexpected error: %v", err)
}

func TestOnDiskV3(t *testing.T) {
	t.Parallel()
	smtest.RunOnDisk(t, smtest.Spec[onDiskV3]{
		Open:    func(dir string) (onDiskV3, error) { return onDiskV3{oldJournal{newJournal(dir)}}, nil },
		Command: countCommand,
		Query:   countKey,
		Config:  fewSeeds(),
	})
}
