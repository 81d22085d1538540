package server

import (
	"fmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// outputs collects the writes and tasks of an iteration for the disk and the state machine, and counts those that are not
// finished.
type outputs struct {
	*raftState

	disk    *disk
	machine *machine

	writes []*replica.Write
	work   []work

	logWrites fitness.Work // the Seq of the latest writes that were submitted and completed
	restores  int          // that the state machine has not finished
}

func (o *outputs) queueWrite(w *replica.Write) {
	o.logWrites.Begun = w.Seq
	o.writes = append(o.writes, w)
}

// noteCompleted is called when the writes up to seq are durable.
func (o *outputs) noteCompleted(seq uint64) { o.logWrites.Ended = seq }

func (o *outputs) queueTask(t *replica.Task) {
	if t.Kind == replica.TaskRestore {
		o.restores++
	}
	o.work = append(o.work, work{task: t})
}

// noteFinished is called when the state machine has run a task.
func (o *outputs) noteFinished(t *replica.Task) {
	if t.Kind == replica.TaskRestore {
		o.restores--
	}
}

// errUnconfirmed refuses a read of a state that is ahead of the log; see replica.Replica.Confirmed.
var errUnconfirmed = fmt.Errorf("server: the state is ahead of the log, and waits for a leader to confirm it: %w",
	&RefusedError{Reason: core.RefusedNoLeader})

// queueRead passes a read that needs no particular index to the state machine.
func (o *outputs) queueRead(r *request) {
	if !o.replica.Confirmed() {
		r.done(Result{}, errUnconfirmed)
	} else if o.machine.reserve(r) {
		o.work = append(o.work, work{read: r})
	} else {
		r.done(Result{}, &RefusedError{Reason: core.RefusedReadsFull})
	}
}

// flush hands over what the iteration has queued.
func (o *outputs) flush() {
	o.disk.queue.add(o.writes)
	o.writes = o.writes[:0]
	o.machine.queue.add(o.work)
	clear(o.work)
	o.work = o.work[:0]
}
