// Package quorum counts votes and computes commit indexes, for simple and joint configurations (dissertation §4.3).
//
// An empty set of voters agrees to everything, so a simple configuration needs no special case: its outgoing half is
// empty. A configuration with two empty halves is meaningless. Package core rejects it, and a replica that knows no
// voters yet does not campaign.
package quorum

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core/ids"
)

// VotersMax bounds each half of a configuration.
const VotersMax = 32

// Joint holds the voters of a configuration in its two halves. Each is sorted, without
// duplicates; Outgoing is empty unless the configuration is joint.
type Joint struct {
	Incoming []ids.ReplicaID
	Outgoing []ids.ReplicaID
}

// Ballot is a voter's answer.
type Ballot uint8

const (
	BallotMissing Ballot = iota
	BallotYes
	BallotNo
)

// Outcome is the result of a vote.
type Outcome uint8

const (
	Pending Outcome = iota
	Won
	Lost
)

// Majority returns how many of n voters are a majority.
func Majority(n int) int { return n/2 + 1 }

// Reached returns the greatest value that a quorum has reached: in each half, a majority is
// at or beyond it.
func (j Joint) Reached(value func(ids.ReplicaID) uint64) uint64 {
	return min(reached(j.Incoming, value), reached(j.Outgoing, value))
}

func reached(voters []ids.ReplicaID, value func(ids.ReplicaID) uint64) uint64 {
	if len(voters) == 0 {
		return ^uint64(0)
	}
	var few [7]uint64 // as many as most clusters have; a large array takes long to clear
	sorted := few[:]  // descending
	if len(voters) > len(few) {
		sorted = make([]uint64, VotersMax)
	}
	for n, id := range voters {
		v := value(id)
		i := n
		for ; i > 0 && sorted[i-1] < v; i-- {
			sorted[i] = sorted[i-1]
		}
		sorted[i] = v
	}
	return sorted[Majority(len(voters))-1]
}

// Tally counts a vote. It is lost as soon as it can no longer be won.
func (j Joint) Tally(ballot func(ids.ReplicaID) Ballot) Outcome {
	in, out := tally(j.Incoming, ballot), tally(j.Outgoing, ballot)
	switch {
	case in == Lost || out == Lost:
		return Lost
	case in == Won && out == Won:
		return Won
	default:
		return Pending
	}
}

func tally(voters []ids.ReplicaID, ballot func(ids.ReplicaID) Ballot) Outcome {
	if len(voters) == 0 {
		return Won
	}
	var yes, missing int
	for _, id := range voters {
		switch ballot(id) {
		case BallotYes:
			yes++
		case BallotMissing:
			missing++
		}
	}
	switch need := Majority(len(voters)); {
	case yes >= need:
		return Won
	case yes+missing < need:
		return Lost
	default:
		return Pending
	}
}

// Has reports whether id is a voter in either half.
func (j Joint) Has(id ids.ReplicaID) bool {
	return slices.Contains(j.Incoming, id) || slices.Contains(j.Outgoing, id)
}

// Alone reports whether id is the only voter.
func (j Joint) Alone(id ids.ReplicaID) bool {
	return len(j.Incoming) == 1 && j.Incoming[0] == id &&
		(len(j.Outgoing) == 0 || (len(j.Outgoing) == 1 && j.Outgoing[0] == id))
}
