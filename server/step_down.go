package server

import (
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

// Package fitness decides whether this replica can work. This file supplies its inputs, and carries out its verdict.

// health is the loop's part of that.
type health struct {
	judge    fitness.Judge
	verdict  fitness.Verdict
	restores int           // that the state machine has not finished
	writes   fitness.Work  // the Seq of the latest writes that were submitted and completed
	tried    time.Duration // the last transfer
}

// Unfit returns why this replica cannot do its work, or "" if it can. The causes are local: a disk that is full, failing
// or hung, or a state machine that is stuck or wrong. An unfit replica declines leadership, and transfers it to a fit voter
// if there is one. The text is meant for people. Unfit does not block.
func (s *Server) Unfit() string { return valueOf(&s.unfit) }

// valueOf returns what p points to, or the zero value.
func valueOf[T any](p *atomic.Pointer[T]) (v T) {
	if stored := p.Load(); stored != nil {
		v = *stored
	}
	return v
}

// checkFitness compares states, updates the verdict, and starts a transfer if this replica should not lead.
func (l *loop) checkFitness() {
	l.compareStates()
	l.replica.SetDiskFull(l.s.shortages.Any())

	f, st, in := &l.fitness, &l.seen, l.condition()
	f.verdict = f.judge.Step(&in)
	l.publishFitness()
	l.s.stuck.Store(f.verdict.Stuck)

	if st.Role != core.RoleLeader || st.Successor != 0 || !f.verdict.Resigns || l.now-f.tried < in.ElectionTimeout/2 {
		return
	}
	f.tried = l.now
	reason := f.verdict.Reason()
	// The core refuses the transfer, and nothing happens, unless another voter is fit.
	l.replica.Transfer(l.wait(&request{kind: requestTransfer, done: func(r Result, err error) {
		if err == nil {
			l.s.logger.Warn("transferred leadership, because this replica cannot do its work", "to", r.Leader, "reason", reason)
		}
	}}), 0)
}

func (l *loop) condition() fitness.Input {
	s := l.s
	in := fitness.Input{
		Now:             l.now,
		ElectionTimeout: l.electionTimeout(),
		Patience:        time.Duration(l.patience.Ticks()) * l.tick,
		Term:            l.seen.Term,
		Applied:         l.seen.Applied,
		Commit:          l.seen.Commit,
		Restoring:       l.fitness.restores > 0,
		Diverged:        s.comparison.stopped(),
		MachineErr:      valueOf(&s.machine.failure),
		LogWrites:       l.fitness.writes,
		DiskFull:        s.shortages.BlocksLog(),
		LogFull:         l.logIsFull(),
		SaveErr:         l.replica.SnapshotErr(false),
		ReceiveErr:      valueOf(&s.disk.receiveErr),
		SendErr:         l.sendErr(),
	}
	in.MachineCalls = fitness.Work{Ended: s.machine.callsEnded.Load(), Begun: s.machine.callsBegun.Load()}
	in.SnapshotIO.Begun, in.SnapshotIO.Ended = s.files.SnapshotCalls()
	return in
}

// chunkRepeatsMax is how often an unreadable chunk is tried before its peer counts as waiting too long. That takes 14
// heartbeat intervals.
const chunkRepeatsMax = 3

// sendErr returns why this leader has no snapshot for a peer that needs one, or nil. Its latest one is a marker or cannot be
// read, and is not being replaced.
func (l *loop) sendErr() (err error) {
	saveErr := l.replica.SnapshotErr(true)
	unreadable, readErr := l.replica.UnreadableSnapshots()
	if (saveErr == nil && readErr == nil) || l.seen.Role != core.RoleLeader {
		return nil
	}

	latest := l.replica.Core().Snapshot()
	l.replica.Core().Peers(func(p *progress.Progress) {
		switch {
		case p.State != progress.Snapshot:
		case saveErr != nil && (latest.IsMarker() || readErr != nil):
			err = saveErr
		case unreadable > 1: // the replacement cannot be read either
			err = readErr
		case readErr != nil && l.seen.Commit <= latest.Index && p.Stream.Repeats >= chunkRepeatsMax:
			err = readErr // the replacement needs a later commit, and the quorum for that may need p
		}
	})
	return err
}

// publishFitness updates the result of Server.Unfit, and logs when the replica becomes unfit and fit again.
func (l *loop) publishFitness() {
	s, v := l.s, &l.fitness.verdict

	before, reason := s.Unfit(), ""
	if v.Unfit {
		reason = v.Reason()
	}
	if reason == before {
		return
	}
	s.unfit.Store(new(reason))
	if before == "" {
		s.logger.Warn("this replica is not ready, and avoids leadership", "reason", reason)
	} else if reason == "" {
		s.logger.Info("this replica can do its work again")
	}
}

// reportFitness tells the leader, in a response, whether this replica can take over.
func (l *loop) reportFitness(m *core.Message) {
	if l.fitness.verdict.Declines && m.Kind == core.KindAppendEntriesResponse {
		m.AppendEntriesResponse.Unfit = true
	}
}

// declines reports whether m must be ignored, because of a repair, a tie, or because it asks an unfit replica to take over. The
// leader learns of the latter from the next response.
func (l *loop) declines(m *core.Message) bool {
	return (l.fitness.verdict.Declines && m.Kind == core.KindTimeoutNow) || l.s.comparison.repair.drops(m) || l.s.seat.Yields(m, l.electionTimeout)
}
