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

func (r *recorder) Answered(error, time.Duration) {}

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
		trail.Answer(old, nil)
		if trail.Unanswered(time.Second) != nil || trail.Unanswered(0) == nil {
			t.Errorf("with only the recent request open: %v, and %v", trail.Unanswered(time.Second), trail.Unanswered(0))
		}
		trail.Answer(recent, nil)
		if trail.Unanswered(0) != nil || len(r.broken) > 0 {
			t.Errorf("after one answer each: %v, and the violations %v", trail.Unanswered(0), r.broken)
		}
		trail.Answer(old, nil)
		if len(r.broken) != 1 || r.broken[0] != OneAnswer {
			t.Errorf("a second answer is reported as %v", r.broken)
		}
	})
}

// keeper wrongly keeps what it is given.
type keeper struct {
	kept []byte
	seen string
}

func (k *keeper) Write(b []byte) (int, error) {
	k.kept = b
	k.seen = string(b)
	return len(b), nil
}

func TestLentBytesAreOverwrittenAfterTheCall(t *testing.T) {
	var k keeper
	own := []byte("data")
	n, err := LendingWriter{&k}.Write(own)
	if n != 4 || err != nil || k.seen != "data" || string(own) != "data" || string(k.kept) != "\xdb\xdb\xdb\xdb" {
		t.Errorf("wrote %d bytes (%v): saw %q, kept %q, and the lender has %q", n, err, k.seen, k.kept, own)
	}
}
