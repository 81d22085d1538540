package fitness

import (
	"errors"
	"strings"
	"testing"
	"time"
)

var errDisk = errors.New("bad sector")

func TestLastingProblemsMakeAReplicaUnfit(t *testing.T) {
	for _, c := range []struct {
		in      Input
		seconds time.Duration
		reason  string
	}{
		{Input{MachineErr: errDisk}, 0, "has failed: bad sector"},
		{Input{Diverged: true}, 0, "diverged"},
		{Input{LogFull: true, SaveErr: errDisk}, 0, "save a snapshot: bad sector"},
		{Input{ReceiveErr: errDisk}, 0, "leader's snapshot: bad sector"},
		{Input{Restoring: true}, 1, "restored"},
		{Input{LogFull: true}, 3, "snapshot does not finish"},
		{Input{Commit: 1}, 4, "stuck"},
		{Input{LogWrites: Work{Begun: 1}, DiskFull: true}, 4, "disk space"},
		{Input{LogWrites: Work{Begun: 1}}, 10, "write to its disk"},
		{Input{SnapshotIO: Work{Begun: 1}}, 10, "does not respond"},
	} {
		var j Judge
		in := c.in
		in.ElectionTimeout = time.Second
		for !j.Step(&in).Unfit && in.Now < time.Minute {
			in.Now += time.Second
		}
		if reason := j.Step(&in).Reason(); in.Now != c.seconds*time.Second || !strings.Contains(reason, c.reason) {
			t.Errorf("%+v is unfit after %v, because %q", c.in, in.Now, reason)
		}
		if v := j.Step(&Input{Now: in.Now, ElectionTimeout: time.Second, Applied: 1}); v != (Verdict{}) {
			t.Errorf("after %+v has ended: %+v", c.in, v)
		}
	}
}

func TestSlowProgressIsNoProblem(t *testing.T) {
	var j Judge
	for n := range uint64(100) {
		work := Work{n + 5, n}
		in := Input{Now: time.Duration(n) * time.Second, ElectionTimeout: time.Second, LogWrites: work, SnapshotIO: work}
		if v := j.Step(&in); v != (Verdict{}) {
			t.Fatalf("after %v: %+v", in.Now, v)
		}
	}
}

func TestLeadershipDoesNotCircleForAPeer(t *testing.T) {
	var j Judge
	in, resigned := Input{ElectionTimeout: time.Second, SendErr: errDisk}, 0
	for ; in.Now < 3*time.Minute; in.Now += time.Second {
		in.Term++
		if v := j.Step(&in); v.Resigns && !v.Unfit {
			resigned++
		}
	}
	if resigned != 3 {
		t.Errorf("the replica has resigned %d times in three minutes", resigned)
	}
}
