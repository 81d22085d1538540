package main

import (
	"errors"
	"fmt"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

func TestSimulate(t *testing.T) {
	servicetest.Simulate(t, jobs, servicetest.Options[Queue]{Seeds: seeds, Invariant: func(q *Queue) error {
		if q.Pushed != uint64(len(q.Waiting)+len(q.Leased))+q.Done {
			return fmt.Errorf("a job is lost or duplicated: %+v", q)
		}
		return nil
	}})
}

var seeds = testsize.Scale(1, 2, 10)

// A job whose lease expires goes to another worker, although nobody writes meanwhile.
func TestExpiredLease(t *testing.T) {
	c, _ := servicetest.Start(t, jobs)
	ctx := t.Context()
	id, err := Push.Call(ctx, c, "paint the hull")
	if err != nil {
		t.Fatal(err)
	}
	first, err := Take.Call(ctx, c, 1)
	if err != nil || first.Job != (Job{id, "paint the hull"}) {
		t.Fatalf("%+v, %v", first, err)
	}
	eventually(t, "the end of the lease", func() bool {
		counts, err := Count.Call(ctx, c, struct{}{})
		return err == nil && counts == Counts{Pushed: 1, Waiting: 1}
	})
	second, err := Take.Call(ctx, c, secondsMax)
	if err != nil || second.Job != first.Job {
		t.Fatalf("%+v, %v", second, err)
	}
	if _, err := Take.Call(ctx, c, 1); !errors.Is(err, ErrEmpty) {
		t.Errorf("taking from an empty queue: %v", err)
	}
	if _, err := Finish.Call(ctx, c, first.Token); !errors.Is(err, ErrExpired) {
		t.Errorf("finishing with the first lease: %v", err)
	}
	if _, err := Finish.Call(ctx, c, second.Token); err != nil {
		t.Error(err)
	}
}
