package fsmtest_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// The FSMs in this file are unusual, but hashicorp/raft allows what they do. None may raise an alarm.

func add(r *rand.Rand) []byte { return fmt.Appendf(nil, `{"op":"add","key":"k%d"}`, r.IntN(5)) }

var few = simtest.Config{Seeds: 8}

// fussy cannot take a snapshot while it is empty. Its snapshots have random padding, drain a buffer,
// leave their sink open, and panic if they are misused.
type fussy struct {
	*store
	unreleased *atomic.Int64
}

func (f fussy) Snapshot() (raft.FSMSnapshot, error) {
	if len(f.counts) == 0 {
		return nil, errors.New("not yet")
	}
	f.unreleased.Add(1)
	s := &fussySnapshot{rest: bytes.NewBuffer(bytes.Repeat([]byte(" "), rand.IntN(9))), unreleased: f.unreleased}
	return s, json.NewEncoder(s.rest).Encode(f.counts)
}

type fussySnapshot struct {
	rest       *bytes.Buffer
	unreleased *atomic.Int64
}

func (s *fussySnapshot) Persist(sink raft.SnapshotSink) error {
	if s.rest.Len() == 0 {
		panic("Persist was called twice")
	}
	_, err := io.Copy(sink, s.rest)
	return err
}

func (s *fussySnapshot) Release() {
	s.unreleased.Add(-1)
	s.rest = nil
}

func TestFussyFSM(t *testing.T) {
	var unreleased atomic.Int64
	t.Cleanup(func() {
		if n := unreleased.Load(); n != 0 {
			t.Errorf("%d more snapshots were taken than released", n)
		}
	})
	fsmtest.Run(t, fsmtest.Spec[fussy]{New: func() fussy { return fussy{newStore(), &unreleased} }, Command: add,
		Ignore: []string{"unreleased"}, Config: few})
}

// batching keeps each log's index, term and time, and the membership, in its state.
type batching struct {
	*store
	batches, changes *atomic.Int64
}

func (b batching) ApplyBatch(logs []*raft.Log) (responses []any) {
	if len(logs) > 1 {
		b.batches.Add(1)
	}
	for _, l := range logs {
		b.counts["index"], b.counts["term"], b.counts["time"] = int(l.Index), int(l.Term), int(l.AppendedAt.Unix())
		if l.Type == raft.LogConfiguration {
			b.changes.Add(1)
			b.counts["servers"] = len(raft.DecodeConfiguration(l.Data).Servers)
		}
		responses = append(responses, b.Apply(l))
	}
	return responses
}

func TestBatchingFSM(t *testing.T) {
	var batches, changes atomic.Int64
	t.Cleanup(func() {
		if batches.Load() == 0 || changes.Load() == 0 {
			t.Errorf("%d batches and %d membership changes", batches.Load(), changes.Load())
		}
	})
	fsmtest.Run(t, fsmtest.Spec[batching]{
		New:     func() batching { return batching{newStore(), &batches, &changes} },
		Command: add,
		Query:   func(r *rand.Rand) []byte { return fmt.Append(nil, "k", r.IntN(5)) },
		Read:    func(b batching, key []byte) []byte { return simtest.Format(b.counts[string(key)]) },
		Ignore:  []string{"batches", "changes"},
		Config:  simtest.Config{Seeds: 16, Focus: "members"},
	})
}

// timedStore reports how long each command took, and an error with a stack.
type timedStore struct{ *store }

type timedResponse struct {
	Err     error
	Elapsed time.Duration
}

type stackError struct{ stack []byte }

func (stackError) Error() string { return "refused" }

func (s *timedStore) Apply(l *raft.Log) any {
	start := time.Now()
	s.store.Apply(l)
	return timedResponse{stackError{debug.Stack()}, time.Since(start)}
}

type untimed struct{ *timedStore }

func (u untimed) Apply(l *raft.Log) any {
	response := u.timedStore.Apply(l).(timedResponse)
	response.Elapsed = 0
	return response
}

func TestResponseWithElapsedTimeAndStack(t *testing.T) {
	fsmtest.Run(t, fsmtest.Spec[untimed]{New: func() untimed { return untimed{&timedStore{newStore()}} }, Command: add,
		Config: simtest.Config{Seeds: 2}})
}
