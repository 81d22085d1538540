package fsmtest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
)

func TestFSM(t *testing.T) {
	fsmtest.Run(t, fsmtest.Spec[*store]{New: newStore, Command: func(r *rand.Rand) []byte {
		return fmt.Appendf(nil, `{"op":%q,"key":"k%d"}`, []string{"add", "delete"}[r.IntN(2)], r.IntN(10))
	}})
}

func FuzzFSM(f *testing.F) {
	fsmtest.Fuzz(f, fsmtest.Spec[*store]{New: newStore, Command: func(r *rand.Rand) []byte {
		return fmt.Appendf(nil, `{"op":%q,"key":"k%d"}`, []string{"add", "delete"}[r.IntN(2)], r.IntN(10))
	}})
}

// Here store is an ordinary raft.FSM, and the commands are those that the program passes to Raft.Apply.
func ExampleRun() {
	_ = func(t *testing.T) { // func TestFSM(t *testing.T)
		fsmtest.Run(t, fsmtest.Spec[*store]{New: newStore, Command: func(r *rand.Rand) []byte {
			return fmt.Appendf(nil, `{"op":"add","key":"k%d"}`, r.IntN(10))
		}})
	}
}

// store is an ordinary FSM, which knows nothing of seaworthy.
type store struct {
	mu     sync.Mutex
	counts map[string]int
}

func newStore() *store { return &store{counts: map[string]int{}} }

func (s *store) Apply(l *raft.Log) any {
	var c struct{ Op, Key string }
	if err := json.Unmarshal(l.Data, &c); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[c.Key]++
	if c.Op == "delete" {
		delete(s.counts, c.Key)
	}
	return s.counts[c.Key]
}

func (s *store) Snapshot() (raft.FSMSnapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return counts(maps.Clone(s.counts)), nil
}

func (s *store) Restore(r io.ReadCloser) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.counts)
	return json.NewDecoder(r).Decode(&s.counts)
}

type counts map[string]int

func (c counts) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(c); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (counts) Release() {}
