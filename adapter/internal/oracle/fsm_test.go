package oracle

import (
	"encoding/json"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// An fsm keeps its counter in a file, and skips the entries that it already has. It is a raft.ConfigurationStore.
type fsm struct {
	life *life
	file string

	mu        sync.Mutex
	state     counter
	delivered uint64 // the index of the last entry or snapshot
	restores  atomic.Int64
}

// A batchingFSM is a raft.BatchingFSM.
type batchingFSM struct{ *fsm }

// countingFSM is one of those.
type countingFSM interface {
	raft.FSM
	read() counter
}

func openFSM(r *recording, dir string, batching bool) (countingFSM, error) {
	name := filepath.Join(dir, "counter")
	state, found, err := loadCounter(name)
	f := &fsm{life: r.newLife(found), file: name, state: state}
	if batching {
		return batchingFSM{f}, err
	}
	return f, err
}

func (f *fsm) read() counter {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fsm) Apply(l *raft.Log) any { return f.apply(l)[0] }

func (f *fsm) StoreConfiguration(index uint64, _ raft.Configuration) {
	f.apply(&raft.Log{Index: index, Type: raft.LogConfiguration})
}

func (f batchingFSM) ApplyBatch(logs []*raft.Log) []any { return f.apply(logs...) }

func (f *fsm) apply(logs ...*raft.Log) (responses []any) {
	first, last, stored := logs[0], logs[len(logs)-1], f.read().Index
	detail := ""
	switch {
	case first.Index == 1 && first.Type == raft.LogConfiguration:
		detail = " of the founding configuration"
	case last.Index <= stored:
		detail = " of old entries"
	case first.Index <= stored:
		detail = " of old and new entries"
	}
	defer f.life.begin("Apply", detail).end()

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range logs {
		if l.Type == raft.LogCommand && (l.Index > f.state.Index || mistake == "applies-old-entries") {
			f.state.Count++
		}
		f.state.Index = max(f.state.Index, l.Index)
		responses = append(responses, f.state.Count)
	}
	f.delivered = last.Index
	if err := f.state.store(f.file); err != nil {
		panic(err)
	}
	return responses
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	state, detail := f.state, ""
	if f.delivered != 0 && f.delivered < state.Index {
		detail = " during a replay"
	}
	f.mu.Unlock()

	defer f.life.begin("Snapshot", detail).end()
	f.life.await("Snapshot", nil)
	return &fsmSnapshot{fsm: f, life: f.life, state: state, restores: f.restores.Load()}, nil
}

func (f *fsm) Restore(r io.ReadCloser) error {
	var next counter
	if err := json.NewDecoder(r).Decode(&next); err != nil {
		return err
	}
	defer f.life.begin("Restore", f.read().restoreDetail(next)).end()

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case mistake == "ignores-older-snapshot" && next.Index < f.state.Index:
		return nil
	case mistake == "keeps-newer-index":
		next.Index = max(next.Index, f.state.Index)
	}
	f.restores.Add(1)
	f.state = next
	f.delivered = next.Index
	return f.state.store(f.file)
}

// An fsmSnapshot records Persist and the Release that follows it as one call.
type fsmSnapshot struct {
	fsm      *fsm
	restores int64 // of the FSM, at Snapshot
	life     *life
	state    counter
	persist  *call
}

func (s *fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	s.persist = s.life.begin("Persist", "")
	s.life.await("Persist", nil)
	if mistake == "restore-closes-snapshot" && s.fsm.restores.Load() != s.restores {
		panic("the database is closed")
	}

	if err := json.NewEncoder(sink).Encode(s.state); err != nil {
		s.persist.result = " with a failed Write"
		switch mistake {
		case "cancels-silently":
			return sink.Cancel()
		case "leaves-error-to-close":
			return nil
		}
		return err
	}

	err := sink.Close()
	if err != nil {
		s.persist.result = " with a failed Close"
	}
	if mistake == "ignores-close-error" {
		return nil
	}
	return err
}

func (s *fsmSnapshot) Release() {
	if s.persist == nil {
		s.persist = s.life.begin("Release", "")
	}
	s.persist.end()
}

// An fsmKind is a way to use hashicorp/raft.
type fsmKind struct{ batching, noRestoreOnStart bool }

func (k fsmKind) test(t *testing.T, r *recording) {
	restart := simtest.RestartOnFiles
	if k.noRestoreOnStart {
		restart = simtest.RestartWithoutRestore
	}
	fsmtest.Run(t, fsmtest.Spec[countingFSM]{
		Open:       func(dir string) (countingFSM, error) { return openFSM(r, dir, k.batching) },
		Restart:    restart,
		Command:    increment,
		State:      func(f countingFSM) any { return f.read() },
		Operations: 60,
		Config:     simtest.Config{Seeds: seeds()},
	})
}
