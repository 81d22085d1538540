package server

import "testing"

// A deposed leader that is catching up has its clock set back by old entries. A read that it began earlier must not
// report that time, or a key's remaining time to live would be too long.
func TestReadKeepsTheLogTimeThatItHasSeen(t *testing.T) {
	before, during := &leaderClock{ticks: 900}, &leaderClock{ticks: 185}
	for what, c := range map[string]struct {
		request request
		latest  *leaderClock
		want    uint64
	}{
		"no reading":                       {request{kind: requestRead, time: 180}, nil, 180},
		"a reading from an earlier leader": {request{kind: requestRead, time: 180, clock: before}, before, 180},
		"a reading during the read":        {request{kind: requestRead, time: 122, clock: before}, during, 185},
		"a barrier in a reused request":    {request{kind: requestBarrier, time: 180}, during, 0},
	} {
		if got := c.request.timeFloor(c.latest); got != c.want {
			t.Errorf("%s: got log time %d, want %d", what, got, c.want)
		}
	}
}
