package audit

import (
	"testing"
	"testing/synctest"
	"time"
)

type recorder struct {
	Observer
	broken []Rule
}

func (r *recorder) Broken(rule Rule, _ string) { r.broken = append(r.broken, rule) }

func TestEveryRequestNeedsOneAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		trail := NewTrail(r)
		old := trail.Accept("old")
		time.Sleep(time.Minute)
		recent := trail.Accept("recent")
		if trail.Unanswered(time.Second) == nil {
			t.Error("the old request is not reported")
		}
		if trail.Answer(old); trail.Unanswered(time.Second) != nil || trail.Unanswered(0) == nil {
			t.Errorf("with only the recent request open: %v, and %v", trail.Unanswered(time.Second), trail.Unanswered(0))
		}
		if trail.Answer(recent); trail.Unanswered(0) != nil || len(r.broken) > 0 {
			t.Errorf("after one answer each: %v, and the violations %v", trail.Unanswered(0), r.broken)
		}
		if trail.Answer(old); len(r.broken) != 1 || r.broken[0] != OneAnswer {
			t.Errorf("a second answer is reported as %v", r.broken)
		}
	})
}
