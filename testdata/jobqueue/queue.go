package jobqueue

import (
	"slices"
	"time"
)

// handleClient decides a request, and answers once a backup has the state on which the decision rests.
func (b *broker) handleClient(req message) message {
	ready := 0
	if b.Bug == ClaimRace && req.Op == "claim" {
		b.mu.Lock()
		ready = b.oldestReady()
		b.mu.Unlock()
	}

	b.commitMu.Lock()
	defer b.commitMu.Unlock()

	b.mu.Lock()
	if !b.isPrimary() {
		b.mu.Unlock()
		return message{Err: errUnavailable}
	}

	var reply message
	var changed *Job
	switch req.Op {
	case "enqueue":
		reply, changed = b.enqueue(req)
	case "claim":
		if b.Bug != ClaimRace {
			ready = b.oldestReady()
		}
		reply, changed = b.claim(ready)
	case "complete":
		reply, changed = b.complete(req.Job)
	case "list":
		reply = b.list()
	}
	if b.Bug == LockLeak && reply.Err == errFenced {
		return reply
	}

	c := &change{Pos: b.store.State.Pos}
	ok := true
	if changed != nil {
		c, ok = b.logChange(changed)
	}
	b.mu.Unlock()

	if b.Bug == LocalRead && req.Op == "list" {
		return reply
	}
	if !ok || !b.replicate(c) {
		return message{Err: errUnavailable}
	}
	return reply
}

func (b *broker) enqueue(req message) (message, *Job) {
	jobs := b.store.State.Jobs
	if i := slices.IndexFunc(jobs, func(j Job) bool { return j.Key == req.Job.Key }); i >= 0 {
		return message{Job: Job{ID: jobs[i].ID}}, nil
	}

	job := Job{ID: len(jobs) + 1, Key: req.Job.Key, Name: req.Job.Name, Payload: req.Payload}
	return message{Job: Job{ID: job.ID}}, &job
}

// oldestReady returns the ID of the first job that is neither done nor leased, or 0.
func (b *broker) oldestReady() int {
	for _, job := range b.store.State.Jobs {
		began, leased := b.leases[job.ID]
		if !job.Done && (!leased || time.Since(began) > Lease+leaseGrace) {
			return job.ID
		}
	}
	return 0
}

func (b *broker) claim(id int) (message, *Job) {
	if id == 0 || id > len(b.store.State.Jobs) {
		return message{Err: errEmpty}, nil
	}

	job := b.store.State.Jobs[id-1]
	job.Token++
	job.ClaimedAt = time.Now().UTC()
	b.leases[id] = time.Now()
	if b.Bug == WallClockLease {
		b.leases[id] = job.ClaimedAt
	}
	return message{Job: Job{ID: id, Name: job.Name, Token: job.Token}, Payload: job.Payload}, &job
}

func (b *broker) complete(claimed Job) (message, *Job) {
	jobs := b.store.State.Jobs
	if claimed.ID < 1 || claimed.ID > len(jobs) || jobs[claimed.ID-1].Token != claimed.Token {
		return message{Err: errFenced}, nil
	}

	job := jobs[claimed.ID-1]
	if job.Done {
		return message{}, nil
	}
	job.Done = true
	job.Payload = nil
	return message{}, &job
}

func (b *broker) list() message {
	var reply message
	for _, job := range b.store.State.Jobs {
		reply.Jobs = append(reply.Jobs, Job{ID: job.ID, Name: job.Name, Token: job.Token, Done: job.Done})
	}
	return reply
}

// renewLeases starts every lease again, because a new primary cannot know how much of it has passed.
func (b *broker) renewLeases() {
	b.leases = map[int]time.Time{}
	for _, job := range b.store.State.Jobs {
		if job.Token == 0 || job.Done {
			continue
		}
		b.leases[job.ID] = time.Now()
		if b.Bug == RemoteTimestamp {
			b.leases[job.ID] = job.ClaimedAt
		}
	}
}
