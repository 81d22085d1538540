package jobqueue

import (
	"slices"
	"time"
)

// A Job is a unit of work. IDs count from 1.
type Job struct {
	ID        int
	Key       string // the idempotency key
	Name      string
	Payload   []byte    // dropped when the job is done
	Token     int       // the number of claims so far
	ClaimedAt time.Time // by the clock of the primary that granted the last claim
	Done      bool
}

// A position identifies a change, and the state after it.
type position struct{ Epoch, Seq int }

func (p position) before(q position) bool {
	return p.Epoch < q.Epoch || (p.Epoch == q.Epoch && p.Seq < q.Seq)
}

// A change adds or replaces a job. The first change of an epoch has no job.
type change struct {
	Prev, Pos position
	Job       *Job
}

// state is what the brokers replicate.
type state struct {
	Pos  position
	Jobs []Job
}

func (s *state) apply(c *change) {
	s.Pos = c.Pos
	switch {
	case c.Job == nil:
	case c.Job.ID > len(s.Jobs):
		s.Jobs = append(s.Jobs, *c.Job)
	default:
		s.Jobs[c.Job.ID-1] = *c.Job
	}
}

func (s *state) clone() *state {
	return &state{Pos: s.Pos, Jobs: slices.Clone(s.Jobs)}
}
