package node

import (
	"errors"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A sample describes only its own interval, and only the latest samples are kept.
func TestSamples(t *testing.T) {
	var a activity
	var syncs server.Times
	a.record(false, time.Minute, nil)
	from := a.totals(time.Unix(0, 0), &syncs)
	for range 98 {
		a.record(false, time.Millisecond, nil)
	}
	for range 2 {
		a.record(false, time.Second, nil)
	}
	a.record(true, 10*time.Millisecond, nil)
	a.record(true, time.Hour, errors.New("no leader"))
	a.record(false, time.Hour, NewError("not_leader", "another replica leads"))
	to := a.totals(time.Unix(2, 0), &syncs)
	a.add(&from, &to)
	s := a.recent()[0]
	near := func(got, want time.Duration) bool { return got >= want && got < want*12/10 }
	if s.Writes != 50 || s.Reads != 0.5 || s.Failures != 0.5 || s.SyncP99 != 0 ||
		!near(s.WriteP50, time.Millisecond) || !near(s.WriteP99, time.Second) || !near(s.ReadP99, 10*time.Millisecond) {
		t.Errorf("%+v", s)
	}
	for range SamplesMax {
		a.add(&to, &to)
	}
	if all := a.recent(); len(all) != SamplesMax || all[0] != (Sample{}) {
		t.Errorf("%d samples, of which the first is %+v", len(all), all[0])
	}
}
