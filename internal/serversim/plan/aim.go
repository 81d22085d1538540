package plan

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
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
	// RareWrite follows a change or a sync of a file, from a call site that the run has seldom used. Such are the branches
	// that start, recover, truncate, install a snapshot or handle an error.
	RareWrite Moment = "rare-write"
)

var (
	frequentMoments = []Moment{LogWritten, LogSynced, Reply, PeerByte, ClientByte}
	moments         = append([]Moment{Handshake, Campaign, Vote, Elected, TimeoutNow, Chunk, Shutdown, RareWrite}, frequentMoments...)

	// Values of Row.Causes.
	afterTransfer = []Moment{Campaign, Vote, Elected, TimeoutNow}
	afterFailure  = []Moment{Campaign, Vote, Elected, Handshake, Chunk}
	afterAbsence  = []Moment{Chunk, Handshake}

	// duringRepair has the moments at which a member recovers from a fault.
	duringRepair = []Moment{RareWrite, Handshake, Chunk, Elected}
)

// Frequent reports whether a moment comes all the time. A step with the target Leader waits for such a moment at the
// leader, and for another one at any member.
func Frequent(m Moment) bool { return slices.Contains(frequentMoments, m) }

// aimAt makes a step wait for a moment.
func aimAt(s *Step, r *rand.Rand, p *Plan, m Moment) {
	s.On, s.Count = m, 1+r.IntN(3)
	switch m {
	case PeerByte, ClientByte:
		s.Count = 1 + r.IntN(2000)
	case LogWritten, LogSynced, RareWrite:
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

// drawAims aims a third of the faults at frequent moments, and adds faults at the rare moments that other steps cause.
func drawAims(r *rand.Rand, p *Plan) {
	frequent := slices.DeleteFunc(slices.Clone(frequentMoments), func(m Moment) bool {
		return m == ClientByte && p.Groups > 0 // clients call the hosts directly
	})
	for i, s := range p.Steps {
		row := RowOf(s.Kind)
		if s.On != "" { // a sequel
			continue
		}
		if row.Causes != nil && r.IntN(3) == 0 {
			p.Steps = append(p.Steps, p.drawAimed(r, s, pick(r, row.Causes...)))
		} else if row.Aimable && r.IntN(3) == 0 {
			aimAt(&p.Steps[i], r, p, pick(r, frequent...))
		}
	}
}

// One step in relapseOdds is repeated during its own repair, if it is a fault that can wait for a moment. One in
// powerLossOdds meets a power loss in the rare branches that it, or its repair, takes.
const (
	relapseOdds   = 5
	powerLossOdds = 8
)

// drawSequels adds the faults that strike while the cluster deals with a step.
func drawSequels(r *rand.Rand, p *Plan) {
	for _, s := range p.Steps {
		row := RowOf(s.Kind)
		sequel := Step{At: s.At + s.For, For: millis(r, 20, 400)}
		switch {
		case row.Harmless || row.Alone: // the plan may be meant to have no fault, and the latter runs after all faults
		case row.Aimable && r.IntN(relapseOdds) == 0:
			sequel.Kind = s.Kind
			sequel.Form = s.Form
			aimAt(&sequel, r, p, pick(r, duringRepair...))
			p.Steps = append(p.Steps, sequel)
		case r.IntN(powerLossOdds) == 0:
			sequel.Kind = PowerLoss
			if row.Class != Fault || r.IntN(2) == 0 {
				sequel.At = s.At
			}
			aimAt(&sequel, r, p, RareWrite)
			p.Steps = append(p.Steps, sequel)
		}
	}
}

// AimsAt reports whether a step of the plan waits for a moment.
func (p *Plan) AimsAt(m Moment) bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return s.On == m })
}

// drawAimed draws a brief fault that waits for a moment which another step causes.
func (p *Plan) drawAimed(r *rand.Rand, cause Step, m Moment) Step {
	row := p.DrawSudden(r)
	s := Step{At: max(cause.At-ms, 0), Kind: row.Kind, Form: row.DrawForm(r), For: millis(r, 20, 700)}
	if m == Shutdown { // half of these outlast its timeout and its grace period
		s.For = millis(r, 200, 4000)
	}
	aimAt(&s, r, p, m)
	return s
}

// DrawSudden draws a fault that takes effect at once, and that matters even if it is brief.
func (p *Plan) DrawSudden(r *rand.Rand) *Row {
	return weighted(r, Table, func(row *Row) int {
		if !row.Aimable || p.weight(row) == 0 {
			return 0
		}
		return row.DenseWeight
	})
}
