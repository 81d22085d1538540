// Package fitness decides whether a replica can do its work, from every local reason that it may have to refuse it.
// Leadership, readiness, status and metrics all follow its verdict.
//
// Raft sees nothing wrong with a leader that still sends heartbeats. A replica with a problem therefore first declines to
// take over, and if the problem lasts, it is unfit and transfers leadership away. Followers decline earlier than a leader
// resigns, so a problem that all replicas share causes no transfer. An unfit replica still campaigns, because it may be
// the only one whose log can win.
package fitness

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

const (
	// LagElections is how many election timeouts a leader's state machine may lag.
	LagElections = 4
	// backlogFactor keeps the backlog that admission allows from counting as lag. A replica is unfit only at that multiple of it,
	// and declines to take over at half as much, so that an operator can move leadership under overload.
	backlogFactor = 3
	// HoldMax is how long proposals wait for memory in the log before they are refused.
	HoldMax = 3 * time.Second
	// stallElections is how many election timeouts a write to the log may take. The core, which can compare the disks,
	// moves leadership earlier than that.
	stallElections = 10
	// hangMin is how long one operation on a snapshot file may take. It may be the fsync of a whole snapshot.
	hangMin = 10 * time.Second
	// stuckAfter is how long one call to the state machine, or one write to the log, may take before a restart is the likely
	// remedy. It is generous, because a restart would run a slow command again.
	stuckAfter = 5 * time.Minute
	// digestMax is for how long one digest of the state does not count against a replica. All replicas take the same digests,
	// so another leader would pause as well. A call that takes longer may never return.
	digestMax = time.Minute
	// yieldInterval is the time between two leaderships that a replica gives up for the sake of a peer. The next leader
	// may be no better.
	yieldInterval = time.Minute
)

// Work counts operations. If the numbers differ, some are in progress.
type Work struct{ Begun, Ended uint64 }

// Input is the condition of a replica.
type Input struct {
	// Now never decreases. Patience is the addition to the election timeout under overload.
	Now, ElectionTimeout, Patience time.Duration
	Term                           core.Term

	// BacklogMax is the work that a leader admits under overload.
	BacklogMax time.Duration

	Applied, Commit     core.Index
	Restoring, Diverged bool
	// Digesting is set while the state machine computes a digest for the comparison of states.
	Digesting bool
	// LeaderCommit is the latest commit index that a leader has sent, or zero if there is no leader. Preferred is set if this
	// replica has a higher priority than its leader, and matters only while [Judge.HasCaughtUp] is false.
	LeaderCommit core.Index
	Preferred    bool
	// MachineErr is the failure of the state machine, if a read has met one.
	MachineErr error

	LogWrites, SnapshotIO, MachineCalls Work
	// DiskFull is set while the log waits for disk space or a file descriptor.
	DiskFull bool
	// MachineAwaitsSpace is set while the state machine waits for space on its own disk.
	MachineAwaitsSpace bool
	// LogFull is set while the log has used up its memory, which only a snapshot can free.
	LogFull bool
	// SaveErr and ReceiveErr are the errors of the latest attempts to save and to receive a snapshot, or nil. SendErr is
	// that of a snapshot that a peer of this leader waits for.
	SaveErr, ReceiveErr, SendErr error
}

// Verdict says what a replica must do. It is zero for a healthy one.
type Verdict struct {
	// Declines means that the replica does not take over leadership, and Resigns that it transfers leadership away.
	Declines, Resigns bool
	// Unfit means that it cannot serve its clients. It implies the other two.
	Unfit bool
	// Stuck means that the replica is unlikely to recover without a restart.
	Stuck bool

	problem string
	cause   error
}

// Reason returns why the replica resigns, or "".
func (v Verdict) Reason() string {
	if v.cause != nil {
		return v.problem + ": " + v.cause.Error()
	}
	return v.problem
}

// Judge remembers for how long each problem has lasted. The zero value is ready for use.
type Judge struct {
	target     core.Index    // the commit index when the state machine last reached its target
	backlogMax time.Duration // Input.BacklogMax then; it may fall while the work that it has admitted still waits

	lag, logWrites, snapshotIO, logFull stopwatch
	machineCalls                        stopwatch

	workClock workClock

	catchUp catchUp

	yieldTerm core.Term
	nextYield time.Duration
}

// Step returns the verdict on the current condition. It does not allocate.
func (j *Judge) Step(in *Input) Verdict {
	stall := j.logWrites.read(in.Now, in.LogWrites.Begun != in.LogWrites.Ended, in.LogWrites.Ended)
	inCall := in.MachineCalls.Begun != in.MachineCalls.Ended && !in.MachineAwaitsSpace
	call := j.machineCalls.read(in.Now, inCall, in.MachineCalls.Ended)
	v := j.judgeFitness(in, stall)
	v.Stuck = call >= stuckAfter || (stall >= stuckAfter && !in.DiskFull) // a restart frees no space
	return v
}

// HasCaughtUp reports whether the state machine is close behind the leader.
func (j *Judge) HasCaughtUp() bool { return j.catchUp.done }

// judgeFitness returns all of the verdict but Stuck. stall is for how long a write to the log has been in progress.
func (j *Judge) judgeFitness(in *Input, stall time.Duration) Verdict {
	if in.Applied >= j.target && !in.Restoring {
		j.target = in.Commit
		j.backlogMax = in.BacklogMax
	}
	workTime := j.workClock.read(in.Now, in.Digesting)
	lag := j.lag.read(workTime, in.Applied < j.target || in.Restoring, uint64(j.target))
	if in.Restoring { // a restore that is not over at once may take minutes
		lag *= 2 * LagElections
	}
	hang := j.snapshotIO.read(in.Now, in.SnapshotIO.Begun != in.SnapshotIO.Ended, in.SnapshotIO.Ended)
	full := j.logFull.read(workTime, in.LogFull, 0)

	timeout := in.ElectionTimeout
	lagMax := LagElections*timeout + in.Patience
	stallMax := stallElections*timeout + in.Patience
	saturatedLag := min(backlogFactor*max(in.BacklogMax, j.backlogMax), stallElections*timeout)
	decliningLag := max(timeout, saturatedLag/2)
	j.catchUp.step(in, decliningLag)
	switch {
	case in.MachineErr != nil:
		return unfit("its state machine has failed", in.MachineErr)
	case in.Diverged:
		return unfit("its state has diverged from the majority's", nil)
	case in.DiskFull && stall >= lagMax:
		return unfit("its log waits for disk space or file descriptors", nil)
	case hang >= max(hangMin, stallMax):
		return unfit("the disk of its snapshots does not respond", nil)
	case stall >= stallMax:
		return unfit("a write to its disk does not finish", nil)
	case in.LogFull && in.SaveErr != nil:
		return unfit("its log is full, and it cannot save a snapshot", in.SaveErr)
	case in.ReceiveErr != nil:
		return unfit("it cannot store the leader's snapshot", in.ReceiveErr)
	case lag >= lagMax && in.Restoring:
		return unfit("its state machine is being restored from a snapshot", nil)
	case lag >= max(lagMax, saturatedLag):
		return unfit("its state machine is stuck or far behind", nil)
	case full >= max(HoldMax, 2*timeout):
		return unfit("its log is full, and its snapshot does not finish", nil)
	}

	// A preferred voter is asked to take over as soon as it has the log, before any lag can show.
	behind := lag+j.workClock.digestTime >= decliningLag || (in.Preferred && !j.catchUp.done)
	v := Verdict{Declines: behind || full >= timeout || (in.DiskFull && stall >= timeout)}
	if in.SendErr != nil && (in.Term == j.yieldTerm || in.Now >= j.nextYield) {
		j.yieldTerm = in.Term
		j.nextYield = in.Now + yieldInterval
		v.Resigns = true
		v.problem = "it cannot save or read the snapshot that a peer needs"
		v.cause = in.SendErr
	}
	return v
}

func unfit(problem string, cause error) Verdict {
	return Verdict{Declines: true, Resigns: true, Unfit: true, problem: problem, cause: cause}
}

// catchUp follows the state machine in rounds. Each round ends when it has applied what the leader had committed at the
// round's beginning. It has caught up from the end of a short round until a round gets long, or none can begin for as long.
type catchUp struct {
	done  bool
	goal  core.Index // zero between rounds
	began time.Duration
}

func (c *catchUp) step(in *Input, roundMax time.Duration) {
	knowsCommit := in.LeaderCommit != 0
	if knowsCommit && c.goal == 0 {
		c.goal = in.LeaderCommit
		c.began = in.Now
	}

	short := in.Now-c.began < roundMax
	c.done = c.done && short
	if knowsCommit && in.Applied >= min(c.goal, in.LeaderCommit) {
		c.done = short
		c.goal = 0
	}
}

// workClock is the time that the state machine has had for its work. It leaves out each digest, up to digestMax.
type workClock struct {
	digest     stopwatch
	digestTime time.Duration // of the digest in progress
	earlier    time.Duration // of those that have ended
}

func (c *workClock) read(now time.Duration, digesting bool) time.Duration {
	if !digesting {
		c.earlier += c.digestTime
	}
	c.digestTime = min(c.digest.read(now, digesting, 0), digestMax)
	return now - c.earlier - c.digestTime
}

// stopwatch measures for how long something has been waiting without progress.
type stopwatch struct {
	running  bool
	progress uint64
	since    time.Duration
}

func (s *stopwatch) read(now time.Duration, waiting bool, progress uint64) time.Duration {
	if !waiting || !s.running || progress != s.progress {
		*s = stopwatch{waiting, progress, now}
	}
	return now - s.since
}
