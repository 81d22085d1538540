package fitness

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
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

// A replica that has caught up once can fall behind without a restart, and without any lag in its own log.
func TestPreferredVoterCatchesUpAgain(t *testing.T) {
	for name, leaderCommit := range map[string]core.Index{"a hung disk": 500, "a partition": 0} {
		var j Judge
		in := Input{ElectionTimeout: time.Second, Preferred: true}
		declines := func(d time.Duration, applied, leaderCommit core.Index) (declines bool) {
			in.Applied = applied
			in.Commit = applied
			in.LeaderCommit = leaderCommit
			for end := in.Now + d; in.Now < end; in.Now += 100 * ms {
				declines = j.Step(&in).Declines
			}
			return declines
		}

		if declines(time.Second, 10, 10) || declines(500*ms, 10, leaderCommit) {
			t.Errorf("the voter declines before %s has lasted", name)
		}
		declines(3*time.Second, 10, leaderCommit)
		if !declines(100*ms, 20, 500) {
			t.Errorf("after %s, the voter takes over although it is far behind", name)
		}
		if declines(200*ms, 500, 500) {
			t.Errorf("after %s, the voter declines although it has caught up", name)
		}
	}
}

func TestDigestIsNoLagUnlessItHangs(t *testing.T) {
	for _, c := range []struct{ digest, unfitAt time.Duration }{
		{20 * time.Second, 25 * time.Second}, // the entry is not applied afterwards either
		{time.Hour, digestMax + LagElections*time.Second},
	} {
		var j Judge
		in := Input{ElectionTimeout: time.Second, Commit: 1, Digesting: true}
		for v := j.Step(&in); !v.Unfit; v = j.Step(&in) {
			if in.Digesting && v.Declines != (in.Now >= in.ElectionTimeout) {
				t.Fatalf("after %v of a digest: %+v", in.Now, v)
			}
			in.Now += time.Second
			in.Digesting = in.Now <= c.digest
		}
		if (in.Now - c.unfitAt).Abs() > time.Second {
			t.Errorf("with a digest of %v, the replica is unfit after %v, want %v", c.digest, in.Now, c.unfitAt)
		}
	}
}

// The allowance rests on an estimate, which can fall while the work that it has admitted is still waiting.
func TestAdmittedBacklogIsNoLagAfterTheAllowanceFalls(t *testing.T) {
	var j Judge
	in := Input{ElectionTimeout: 300 * ms}
	for _, c := range []struct{ allowance, unfitAfter time.Duration }{
		{700 * ms, backlogFactor * 700 * ms},
		{500 * ms, backlogFactor * 500 * ms}, // the earlier allowance has ended with its backlog
	} {
		in.Applied = in.Commit
		in.Commit += 100
		in.BacklogMax = c.allowance
		began := in.Now
		for !j.Step(&in).Unfit && in.Now < time.Minute {
			in.Now += 10 * ms
			in.BacklogMax = 400 * ms
		}
		if lag := in.Now - began; lag != c.unfitAfter {
			t.Errorf("with an allowance of %v, the replica is unfit after %v, want %v", c.allowance, lag, c.unfitAfter)
		}
	}
}
