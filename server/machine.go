package server

import (
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// machine owns the state machine. It applies entries, answers reads, and takes and restores snapshots.
type machine struct {
	state    replica.StateMachine
	inbox    *inbox
	measure  *Measures
	versions *versions
	queue    queue[work]
	saving   sync.WaitGroup
	applied  core.Index
}

// work is either a task of the replica or a read that needs no particular index.
type work struct {
	task *replica.Task
	read *request
}

func (m *machine) run() {
	defer m.saving.Wait()
	var todo []work
	for open := true; ; {
		if todo, open = m.queue.take(todo); !open {
			return
		}
		for i := range todo {
			switch t := todo[i].task; {
			case t == nil:
				m.query(todo[i].read)
			default:
				m.applied = t.Index
				kind, begin := t.Kind, time.Now()
				t.Run(m.state)
				switch took := time.Since(begin); kind {
				case replica.TaskApply:
					m.measure.Applies.Add(took, 1)
				case replica.TaskRestore:
					m.measure.Restores.Add(took, 1)
				}
				if t.Err() == nil && (kind == replica.TaskApply || kind == replica.TaskRestore) {
					m.versions.noteState()
				}
				m.inbox.apply(t)
			}
		}
		clear(todo)
	}
}

// save writes a snapshot. It bypasses the queue, because Apply may be waiting for a lock that the snapshot holds.
func (m *machine) save(t *replica.Task) {
	m.saving.Go(func() {
		begin := time.Now()
		t.Run(nil)
		m.measure.Snapshots.Add(time.Since(begin), 1)
		m.inbox.apply(t)
	})
}

// query answers a read that is not a task of the replica.
func (m *machine) query(r *request) {
	var result Result
	if r.kind == requestState {
		r.state(m.state)
	} else {
		result = Result{Reply: m.state.Query(r.data, nil), Index: m.applied, Level: Stale, Age: r.age, Time: r.time}
	}
	if replica.Failure(m.state) != nil { // the replica halts at its next task
		r.done(Result{}, &RefusedError{Reason: core.RefusedHalted})
		return
	}
	r.done(result, nil)
}
