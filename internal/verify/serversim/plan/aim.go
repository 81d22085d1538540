package plan

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine"
)

// A Moment is an event at a replica that a fault can wait for; see Step.On.
type Moment = engine.Moment

// The moments. Those of messages come just before the message leaves.
const (
	LogWritten Moment = "log-written" // a write to the log or a snapshot, before its sync
	LogSynced  Moment = "log-synced"  // a sync, before the replica learns of it
	Reply      Moment = "reply"       // a command has been applied, and its reply has not left
	PeerByte   Moment = "peer-byte"   // a byte from or to a peer
	ClientByte Moment = "client-byte" // a byte from or to a client
	Handshake  Moment = "handshake"   // a hello or an introduction, or part of one
	Campaign   Moment = "campaign"    // a request for a vote
	Vote       Moment = "vote"
	Elected    Moment = "elected"
	TimeoutNow Moment = "timeout-now"
	Chunk      Moment = "chunk"    // of a snapshot, or its acknowledgement
	Shutdown   Moment = "shutdown" // a graceful one begins
)

var (
	frequentMoments = []Moment{LogWritten, LogSynced, Reply, PeerByte, ClientByte}
	moments         = append([]Moment{Handshake, Campaign, Vote, Elected, TimeoutNow, Chunk, Shutdown}, frequentMoments...)
	// aimable are the faults that take effect at once.
	aimable = []Kind{Crash, PowerLoss, Blackout, Isolate, CutLink, Freeze, Reset, LoseAnswers, BlackHole, Hold, Throttle,
		DiskStall, DiskFull, DiskError, Descriptors, SlowApply}
)

// Frequent reports whether a moment comes all the time. A step with the target Leader waits for such a moment at the
// leader, and for another one at any member.
func Frequent(m Moment) bool { return slices.Contains(frequentMoments, m) }

// Has reports whether the plan has a step of a kind.
func (p *Plan) Has(k Kind) bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Kind == k })
}

// aimAt makes a step wait for a moment.
func aimAt(s *Step, r *rand.Rand, p *Plan, m Moment) {
	s.On, s.Count = m, 1+r.IntN(3)
	switch m {
	case PeerByte, ClientByte:
		s.Count = 1 + r.IntN(2000)
	case LogWritten, LogSynced:
		s.Count = 1 + r.IntN(8)
	case Shutdown, Elected, TimeoutNow:
		s.Count = 1
	}
	if !Frequent(m) {
		s.Target = Leader
	}
	if r.IntN(3) == 0 { // the message is on its way, or its answer is
		s.After = 1 + time.Duration(r.Int64N(int64(3*p.Latency+p.SyncTime)))
	}
}

// momentsAfter returns the moments that a step brings about.
func momentsAfter(s Step) []Moment {
	elections := []Moment{Campaign, Vote, Elected, Elected}
	switch s.Kind {
	case Elections, Transfer:
		return append(elections, TimeoutNow)
	case Restart:
		return []Moment{Shutdown, Shutdown, Handshake}
	case CatchUp, Join:
		return []Moment{Chunk, Chunk, Handshake}
	case Crash, PowerLoss, Blackout, Isolate, Freeze:
		return append(elections, Handshake, Chunk)
	case Reset, Garble, Move:
		return []Moment{Handshake}
	}
	return nil
}

// drawAims aims a third of the faults at frequent moments, and adds faults at the rare moments that other steps cause.
func drawAims(r *rand.Rand, p *Plan) {
	for i, s := range p.Steps {
		if rare := momentsAfter(s); rare != nil && r.IntN(3) == 0 {
			next := Step{At: max(s.At-time.Millisecond, 0), For: millis(r, 20, 700), Variant: r.IntN(12),
				Kind: pick(r, PowerLoss, PowerLoss, Crash, Isolate, Freeze, Reset, Hold, DiskStall, DiskFull, DiskError, SlowApply)}
			if aimAt(&next, r, p, pick(r, rare...)); next.On == Shutdown { // it meets backpressure
				next.Kind, next.For = pick(r, DiskStall, SlowApply, Hold, Isolate, Throttle, DiskFull, DiskError), millis(r, 200, 2500)
				if next.For > 1350*time.Millisecond && (next.Kind == DiskStall || next.Kind == SlowApply) {
					next.For += time.Second // the longer half outlasts the shutdown's timeout and its grace period
				}
			}
			p.Steps = append(p.Steps, next)
		} else if slices.Contains(aimable, s.Kind) && r.IntN(3) == 0 {
			aimAt(&p.Steps[i], r, p, pick(r, frequentMoments...))
		}
	}
}

func millis(r *rand.Rand, low, high int) time.Duration {
	return time.Duration(low+r.IntN(high-low+1)) * time.Millisecond
}
