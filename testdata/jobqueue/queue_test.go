package jobqueue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

var addrs = []string{"a:7000", "b:7000", "c:7000"}

func TestQueue(t *testing.T) {
	progsim.Run(t, 200, func(w *progsim.World) { simulate(w, "") })
}

// TestBug has a subtest for each bug, which fails if the simulator finds the bug.
func TestBug(t *testing.T) {
	for _, bug := range Bugs {
		t.Run(string(bug), func(t *testing.T) {
			progsim.Run(t, 1_000_000, func(w *progsim.World) { simulate(w, bug) })
		})
	}
}

func simulate(w *progsim.World, bug Bug) {
	w.With("power-loss", "disk-error", "clock")
	for i, addr := range addrs {
		w.Machine(addr[:1], func(dir string) error {
			return Run(context.Background(), Config{
				Listen: ":7000",
				Peers:  slices.Delete(slices.Clone(addrs), i, i+1),
				Dir:    filepath.Join(dir, "queue"),
				Bug:    bug,
			})
		})
	}

	l := &ledger{w: w, known: map[int]Job{}, claims: map[int][]claim{}, completedBy: map[int]int{}}
	repeat := func(clients int, pause time.Duration, f func(*Client) error) {
		for range clients {
			c := NewClient(addrs, bug)
			w.Repeat(pause, func(context.Context) error { return f(c) })
		}
	}
	repeat(2, 600*time.Millisecond, l.produce)
	repeat(4, 300*time.Millisecond, l.work)
	repeat(1, 300*time.Millisecond, func(c *Client) error {
		_, err := l.list(c)
		return err
	})

	pinger := NewClient(addrs, bug)
	w.Eventually("every broker answers", func(context.Context) error {
		return errors.Join(pinger.Ping(0), pinger.Ping(1), pinger.Ping(2))
	})
	drainer := NewClient(addrs, bug)
	w.Eventually("every job is done", func(context.Context) error { return l.drain(drainer) })
}

// A ledger records what the clients have been told, and checks each answer against it.
type ledger struct {
	w           *progsim.World
	names       int
	known       map[int]Job // the least that is true of each job
	claims      map[int][]claim
	completedBy map[int]int // tokens
}

type claim struct {
	token            int
	called, returned time.Time
}

// payload returns up to 3 KB that depend on the name.
func payload(name string) []byte {
	return bytes.Repeat([]byte(name), 1+40*int(name[len(name)-1]-'0'))
}

func (l *ledger) learn(job Job) {
	old, ok := l.known[job.ID]
	if ok && old.Name != job.Name {
		l.w.Failf("Durability", "job %d was %q and is now %q", job.ID, old.Name, job.Name)
	}
	for _, other := range l.known {
		if !ok && other.Name == job.Name {
			l.w.Failf("NoDuplicates", "%q is job %d and job %d", job.Name, other.ID, job.ID)
		}
	}
	l.known[job.ID] = Job{ID: job.ID, Name: job.Name, Token: max(old.Token, job.Token), Done: old.Done || job.Done}
}

func (l *ledger) produce(c *Client) error {
	l.names++
	name := fmt.Sprint("job-", l.names)
	id, err := c.Enqueue(name, payload(name))
	if err == nil {
		l.learn(Job{ID: id, Name: name})
	}
	return err
}

// work completes a job, in one case out of ten after its lease has ended.
func (l *ledger) work(c *Client) error {
	job, err := l.claim(c)
	if err != nil {
		return err
	}
	if rand.N(10) == 0 {
		time.Sleep(2 * Lease)
	}
	time.Sleep(rand.N(200 * time.Millisecond))
	return l.complete(c, job)
}

func (l *ledger) claim(c *Client) (Job, error) {
	before := maps.Clone(l.known)
	called := time.Now()
	job, err := c.Claim()
	if err != nil {
		return job, err
	}
	this := claim{job.Token, called, time.Now()}

	if job.Name == "" || !bytes.Equal(job.Payload, payload(job.Name)) {
		l.w.Failf("Durability", "job %d, %q, has the wrong payload", job.ID, job.Name)
	}
	if before[job.ID].Done {
		l.w.Failf("Fencing", "job %d was handed out after its completion", job.ID)
	}
	for _, other := range l.claims[job.ID] {
		first, second := other, this
		if first.token > second.token {
			first, second = second, first
		}
		if first.token == second.token {
			l.w.Failf("Fencing", "two claims of job %d have token %d", job.ID, job.Token)
		}
		if held := second.returned.Sub(first.called); held < Lease {
			l.w.Failf("ExclusiveLeases", "job %d was handed out again after %v", job.ID, held)
		}
	}

	l.claims[job.ID] = append(l.claims[job.ID], this)
	l.learn(job)
	return job, nil
}

func (l *ledger) complete(c *Client, job Job) error {
	if err := c.Complete(job); err != nil {
		return err
	}
	if token, ok := l.completedBy[job.ID]; ok && token != job.Token {
		l.w.Failf("Fencing", "tokens %d and %d both completed job %d", token, job.Token, job.ID)
	}

	l.completedBy[job.ID] = job.Token
	job.Done = true
	l.learn(job)
	return nil
}

func (l *ledger) list(c *Client) ([]Job, error) {
	before := maps.Clone(l.known)
	jobs, err := c.List()
	if err != nil {
		return nil, err
	}

	for _, job := range jobs {
		if old := before[job.ID]; job.Token < old.Token || (old.Done && !job.Done) {
			l.w.Failf("FreshReads", "job %d has gone back to token %d, done %v", job.ID, job.Token, job.Done)
		}
		delete(before, job.ID)
		l.learn(job)
	}
	if len(before) > 0 {
		l.w.Failf("FreshReads", "the list lacks jobs %v", slices.Sorted(maps.Keys(before)))
	}
	return jobs, nil
}

func (l *ledger) drain(c *Client) error {
	for {
		job, err := l.claim(c)
		if err != nil || l.complete(c, job) != nil {
			break
		}
	}

	jobs, err := l.list(c)
	if i := slices.IndexFunc(jobs, func(j Job) bool { return !j.Done }); i >= 0 {
		return fmt.Errorf("job %d is not done", jobs[i].ID)
	}
	return err
}
