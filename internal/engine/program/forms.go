package program

import (
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// The functions of this file give the variant of a step its meaning. Saved plans depend on them.

// variants is the number of variants that are drawn.
const variants = 12

// HitsAll reports whether a step applies to all machines instead of its target.
func HitsAll(s engine.Step) bool {
	switch s.Kind {
	case Kill, Restart:
		return s.Variant%variants >= 10
	case PowerLoss:
		return s.Variant%2 == 1
	case Pause:
		return s.Variant%2 == 0
	}
	return false
}

// A Cut is a form of Partition.
type Cut string

// The forms of Partition, which describe what happens to the target.
const (
	Isolated Cut = "from all others"
	Outbound Cut = "for what it sends"
	Inbound  Cut = "for what it receives"
	OneLink  Cut = "from one other"
	TwoSides Cut = "together with half of the others"
)

// CutOf returns the form of a Partition.
func CutOf(s engine.Step) Cut {
	return [...]Cut{Isolated, Isolated, Outbound, Inbound, OneLink, TwoSides}[s.Variant%6]
}

// LatencyOf returns the latency that a Delay adds.
func LatencyOf(s engine.Step) time.Duration { return 10 * time.Millisecond << (s.Variant % 6) }

// Vanishes reports whether a step leaves the connections of its victims half-open.
func Vanishes(s engine.Step) bool { return s.Kind == PowerLoss || (s.Kind == Kill && s.Variant%2 == 1) }

// StallsSyncs reports whether a SlowDisk holds syncs back until it ends.
func StallsSyncs(s engine.Step) bool { return s.Variant%2 == 0 }

// PauseLengths describe the forms of Pause.
var PauseLengths = [...]string{"short", "medium", "long"}

// PauseOf returns the form of a Pause, as an index of PauseLengths.
func PauseOf(s engine.Step) int { return s.Variant / 2 % len(PauseLengths) }

// A DiskFailure is a form of DiskError.
type DiskFailure string

// The forms of DiskError.
const (
	Full         DiskFailure = "full disk"
	FailedWrites DiskFailure = "failing writes"
	FailedSyncs  DiskFailure = "failing syncs"
)

// FailureOf returns the form of a DiskError.
func FailureOf(s engine.Step) DiskFailure {
	return [...]DiskFailure{Full, FailedWrites, FailedSyncs}[s.Variant%3]
}

// JumpOf returns how far a Clock step moves the wall clock forward. It may be negative.
func JumpOf(s engine.Step) time.Duration {
	jump := [...]time.Duration{s.For / 16, s.For, 4 * s.For}[s.Variant/2%3].Round(time.Microsecond)
	if s.Variant%2 == 1 {
		return -jump
	}
	return jump
}

// Describe implements engine.Plan.
func (p *Plan) Describe(s engine.Step) string {
	var target string
	switch {
	case HitsAll(s):
		target = "all machines"
	case s.Target != engine.Active && len(p.Machines) > 0:
		target = p.Machines[s.Target%len(p.Machines)]
	case s.Target != engine.Active:
		target = fmt.Sprint("target ", s.Target)
	case len(p.Machines) == 1:
		target = p.Machines[0]
	case s.On != "":
		target = "the machine that reaches the moment"
	default:
		target = "the busiest machine"
	}

	text := fmt.Sprintf("%s of %s", s.Kind, target)
	if form := formOf(s); form != "" {
		text += " (" + form + ")"
	}
	if s.Kind != Reset {
		text += fmt.Sprint(" for ", s.For)
	}
	switch {
	case s.On != "" && s.After > 0:
		text += fmt.Sprintf(", %v after the moment %s #%d", s.After, s.On, max(s.Count, 1))
	case s.On != "":
		text += fmt.Sprintf(", at the moment %s #%d", s.On, max(s.Count, 1))
	}
	return text
}

func formOf(s engine.Step) string {
	switch {
	case s.Kind == Partition:
		return string(CutOf(s))
	case s.Kind == Delay:
		return fmt.Sprint("by ", LatencyOf(s))
	case s.Kind == Kill && Vanishes(s):
		return "unnoticed by its peers"
	case s.Kind == SlowDisk && StallsSyncs(s):
		return "syncs stall"
	case s.Kind == Pause:
		return PauseLengths[PauseOf(s)]
	case s.Kind == DiskError:
		return string(FailureOf(s))
	case s.Kind == Clock:
		return fmt.Sprint("jumps by ", JumpOf(s))
	}
	return ""
}
