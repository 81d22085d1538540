package goodput

import (
	"slices"
	"testing"
	"time"
)

func TestEveryPointHasAHealthyReplicaAndTimeForItsCalls(t *testing.T) {
	calls, troubles := map[Call]bool{}, map[Trouble]bool{}
	for seed := range uint64(2000) {
		p := Draw(seed)
		if !p.Healthy(1) && !p.Healthy(2) && !p.Healthy(3) {
			t.Fatalf("no replica is healthy: %v", p)
		}
		if p.Commit() > 4*time.Second || (p.Timeout != 0 && p.Timeout < 6*p.Commit()) || p.Capacity() < 10 {
			t.Fatalf("nothing is possible: %v", p)
		}

		calls[p.Call] = true
		for _, party := range p.Parties {
			troubles[party.Trouble] = true
		}
	}
	if len(calls) != 5 || len(troubles) != 4 {
		t.Errorf("the points have only %v and %v", calls, troubles)
	}
}

func TestJudge(t *testing.T) {
	below := Point{Replicas: 3, Sync: ms, Command: 10 * ms, Timeout: time.Second, Load: 0.5, Operation: Change}
	above := below
	above.Load = 2
	for name, c := range map[string]struct {
		point   Point
		outcome Outcome
		want    []Kind
	}{
		"all served":       {below, Outcome{Offered: 500, Applied: 500}, nil},
		"refusals":         {below, Outcome{Offered: 500, Applied: 440}, []Kind{Goodput}},
		"a high latency":   {below, Outcome{Offered: 500, Applied: 500, Latency: 900 * ms}, []Kind{Latency}},
		"lost reads":       {below, Outcome{Offered: 500, Applied: 500, Reads: 500, ReadsServed: 400}, []Kind{Reads}},
		"a needless move":  {below, Outcome{Offered: 500, Applied: 500, LeaderChanges: 1}, []Kind{Leadership}},
		"a failed change":  {below, Outcome{Offered: 500, Applied: 500, OperationFailed: true}, []Kind{Refusal}},
		"full capacity":    {above, Outcome{Offered: 2000, Completed: 990, Latency: 900 * ms}, nil},
		"a collapse":       {above, Outcome{Offered: 2000, Completed: 100, Unknown: 1900}, []Kind{Goodput, Unknown}},
		"nothing was done": {below, Outcome{}, []Kind{Goodput}},
	} {
		var got []Kind
		for _, f := range c.point.Judge(&c.outcome) {
			got = append(got, f.Kind)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s has the flaws %v, want %v", name, got, c.want)
		}
	}

	all, most, half := &Outcome{Offered: 500, Applied: 500}, &Outcome{Offered: 500, Applied: 460}, &Outcome{Offered: 500, Applied: 250}
	if below.Regression(most, all) != "" || below.Regression(half, most) == "" || below.CanRegress(most) || !below.CanRegress(half) {
		t.Error("only a difference of more than a tenth is a regression")
	}
}
