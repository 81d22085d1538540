package scenario

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// Focus is a set of features that a run must have, one bit each, and of some that it must not
// have, in the upper half. It names what a bug needs, so that runs that cannot show the bug are
// not tried; what is left out shows what a bug does not need.
type Focus uint64

// outBits is how far the bit of a feature that is left out is above its own.
const outBits = 32

const (
	focusDuplicate Focus = 1 << iota
	focusReorder
	focusLoss
	focusPartition
	focusOneWay
	focusCrash
	focusPower
	focusClock
	focusPause
	focusDevices
	focusErrors
	focusSnapshot
	focusValues
	focusTraffic
	focusEven
	focusMembers
	focusTransfer
	focusRecovery
	focusDamage
	focusBeyond
	focusSwarm
)

// Feature is a feature that a focus may name.
type Feature struct {
	Letter string // in capitals, as the bug bank writes it
	Word   string
	About  string // what a run then has

	focus  Focus
	faults []FaultKind // that it switches on; Draw does the rest
}

// Features lists all features.
var Features = []Feature{
	{"D", "duplicate", "packets that arrive twice", focusDuplicate, []FaultKind{FaultDuplicate}},
	{"R", "reorder", "packets that others overtake, or that come much too late", focusReorder, []FaultKind{FaultReorder, FaultStraggle}},
	{"L", "loss", "packets that are lost, and connections of clients that are cut", focusLoss, []FaultKind{FaultLoss, FaultClientCut}},
	{"P", "partition", "two sides that do not hear each other; leaders cut off", focusPartition, []FaultKind{FaultSplit, FaultIsolate, FaultDepose}},
	{"A", "one-way", "other partitions: one-way, with a bridge, in a ring, any links", focusOneWay, []FaultKind{FaultOneWay, FaultBridge, FaultRing, FaultMatrix}},
	{"C", "crash", "processes that end and start again", focusCrash, []FaultKind{FaultCrash}},
	{"U", "power", "power DiskLossFaults, of one replica up to all", focusPower, []FaultKind{FaultPowerOne, FaultPowerMinority, FaultPowerMajority, FaultPowerAll}},
	{"K", "clock", "clocks that run fast or slow, stop or jump", focusClock, []FaultKind{FaultClockFast, FaultClockSlow, FaultClockStop, FaultClockJump, FaultClockLeap}},
	{"Z", "pause", "processes that stand still for a while", focusPause, []FaultKind{FaultPause}},
	{"Y", "devices", "disks and state machines that are slow or stand still", focusDevices, []FaultKind{FaultDiskSlow, FaultDiskStall, FaultApplySlow, FaultApplyStall}},
	{"E", "errors", "syncs, and saving and restoring of snapshots, that fail, and full disks", focusErrors, []FaultKind{FaultDiskFail, FaultSaveFail, FaultRestoreFail, FaultDiskFull}},
	{"B", "damage", "disks on which something durable cannot be read any more", focusDamage, []FaultKind{FaultDiskSector, FaultDiskSectors, FaultDiskTail}},
	{"W", "worst", "damage beyond what a cluster can mend: it may stop for good, and must not lie", focusBeyond, []FaultKind{FaultDiskSector, FaultDiskSectors, FaultDiskTail}},
	{"S", "snapshots", "a snapshot every few kilobytes", focusSnapshot, nil},
	{"V", "values", "big values, and small bounds on messages", focusValues, nil},
	{"X", "traffic", "many reads, by lease too, and sessions that retry", focusTraffic, nil},
	{"Q", "even", "an even number of replicas", focusEven, nil},
	{"M", "members", "replicas that are added, promoted, demoted and removed", focusMembers, nil},
	{"G", "transfer", "leadership that is transferred on demand", focusTransfer, nil},
	{"H", "recovery", "a cluster that has to recover in the end, as in every run", focusRecovery, nil},
	{"F", "few", "only some kinds of fault, others in each run, as in every run", focusSwarm, nil},
}

// leavable are the features without faults of their own that can be left out all the same.
const leavable Focus = focusSnapshot | focusMembers | focusTransfer | focusSwarm

// ParseFocus reads features, as words separated by commas or as capital letters:
// "partition,power" or "PU". After a minus stand features that a run must not have: "-clock" or
// "PU,-KM". The error names the first unknown feature.
func ParseFocus(text string) (Focus, error) {
	f := Focus(0)
	for _, part := range strings.Split(text, ",") {
		if out, ok := strings.CutPrefix(part, "-"); ok && out != "" && out[0] != '-' {
			g, err := ParseFocus(out)
			if err != nil {
				return 0, err
			}
			if !g.canBeLeftOut() {
				return 0, fmt.Errorf("focus %q: every run has that, or may have it: it cannot be left out", part)
			}
			f |= g << outBits
			continue
		}
		if g, ok := featureNamed(part); ok {
			f |= g
			continue
		}
		for _, letter := range part {
			g, ok := featureNamed(string(letter))
			if !ok {
				unknown := part
				if part == strings.ToUpper(part) {
					unknown = string(letter)
				}
				return 0, fmt.Errorf("focus %q: there is no feature %q; there are %s", text, unknown, featureList())
			}
			f |= g
		}
	}
	if out := f >> outBits; f&out != 0 || f.faults()&out.faults() != 0 {
		return 0, fmt.Errorf("focus %q: it both wants a feature and leaves it out", text)
	}
	return f, nil
}

// canBeLeftOut reports whether there can be runs without any of these features.
func (f Focus) canBeLeftOut() bool {
	for i := range Features {
		if g := Features[i].focus; f.has(g) && len(Features[i].faults) == 0 && !leavable.has(g) {
			return false
		}
	}
	return true
}

// leaveOut takes the features of f, which can be left out, from a scenario.
func (f Focus) leaveOut(s *Scenario) {
	if f.has(focusSwarm) {
		every := FaultSet(1<<FaultCount-1) &^ DiskLossFaults
		if s.LeaseDriftPPM != 0 {
			every &^= ClockFaults
		}
		s.Faults |= every
	}
	s.Faults &^= f.faults()
	if f.has(focusSnapshot) {
		s.SnapshotBytes = 0
	}
	for i := range s.Operator.Requests {
		k := plan.Request(i)
		if f.has(focusMembers) && slices.Contains(plan.MemberRequests[:], k) || f.has(focusTransfer) && slices.Contains(plan.TransferRequests[:], k) {
			s.Operator.Requests[i] = 0
		}
	}
	if sum(s.Operator.Requests) == 0 {
		s.Operator, s.Spares = OperatorScenario{}, 0
	}
	if f.has(focusTransfer) {
		s.Priorities = nil
	}
	if f.has(drillNeeds[slices.Index(plan.DrillNames[:], s.Drill)]) {
		s.Drill = plan.DrillNames[plan.DrillNone]
	}
}

// drillNeeds are the features without which there are no such drills.
var drillNeeds = [plan.DrillCount]Focus{
	plan.DrillTransfer: focusTransfer | focusMembers, plan.DrillPriority: focusTransfer | focusMembers, plan.DrillUpdate: focusMembers,
	plan.DrillSnapshot: focusSnapshot, plan.DrillStop: focusCrash, plan.DrillIsolate: focusPartition, plan.DrillCatchUp: focusPartition,
}

// featureNamed returns the feature with this word or letter.
func featureNamed(name string) (Focus, bool) {
	for i := range Features {
		if name == Features[i].Word || name == Features[i].Letter {
			return Features[i].focus, true
		}
	}
	return 0, false
}

func featureList() string {
	var names []string
	for i := range Features {
		names = append(names, Features[i].Word+" ("+Features[i].Letter+")")
	}
	return strings.Join(names, ", ")
}

func (f Focus) has(g Focus) bool { return f&g != 0 }

// faults returns the faults that the features of f switch on.
func (f Focus) faults() FaultSet {
	var s FaultSet
	for i := range Features {
		if f.has(Features[i].focus) {
			s = s.With(Features[i].faults...)
		}
	}
	return s
}
