package scenario

import (
	"encoding/json"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/netsim"
)

// FaultKind is a kind of fault.
type FaultKind uint8

// The faults. Those of single packets and pieces of data can strike at any time while the
// scenario has them. The nemesis begins most others, and ends them after a while.
const (
	FaultLoss FaultKind = iota
	FaultDuplicate
	FaultReorder
	FaultStraggle
	FaultCorrupt
	FaultClientCut
	FaultClientDelay

	FaultSplit   // two sides that do not hear each other
	FaultIsolate // one replica alone
	FaultOneWay  // some replicas are heard and do not hear, or the reverse
	FaultBridge  // two sides, and one replica that hears both
	FaultRing    // each hears its neighbours only, in a ring, a chain or a star
	FaultMatrix  // any set of directed links
	FaultClog    // links hold back what they carry
	FaultSwizzle // replicas are clogged one after another, and let go in another order
	FaultDepose  // a leader is cut off, and what it was sent before reaches it bit by bit

	FaultCrash
	FaultPowerOne
	FaultPowerMinority
	FaultPowerMajority
	FaultPowerAll
	FaultPause

	FaultDiskSlow
	FaultDiskStall
	FaultDiskFail // the next sync fails, and what it was to make durable may be lost
	FaultApplySlow
	FaultApplyStall

	FaultClockFast
	FaultClockSlow
	FaultClockStop
	FaultClockJump

	// Those of mishap.go, which the nemesis does not begin.
	FaultSaveFail    // snapshots cannot be saved
	FaultRestoreFail // a snapshot cannot be read when it is to be restored
	FaultClockLeap   // a clock goes forward by hours

	FaultDiskFull    // there is hardly any room
	FaultDiskSector  // something durable cannot be read any more: one sector,
	FaultDiskSectors // several in a row,
	FaultDiskTail    // or all from some place on

	// Those of loss.go: one at most in a run.
	FaultDiskWiped      // a replica starts on an empty disk
	FaultDiskRolledBack // a replica starts on an old backup of its disk
	FaultDiskDamaged    // both copies of its term and vote are damaged

	FaultCount
)

// FaultNames are the names of the faults.
var FaultNames = [FaultCount]string{
	netsim.FaultLoss.String(), netsim.FaultDuplicate.String(), netsim.FaultReorder.String(), netsim.FaultStraggle.String(),
	netsim.FaultCorrupt.String(), netsim.FaultConnCut.String(), netsim.FaultConnDelay.String(),
	"split", "isolate", "one-way", "bridge", "ring", "matrix", "clog", "swizzle", "depose",
	"crash", "power-one", "power-minority", "power-majority", "power-all", "pause",
	"disk-slow", "disk-stall", "disk-fail", "apply-slow", "apply-stall",
	"clock-fast", "clock-slow", "clock-stop", "clock-jump",
	"save-fail", "restore-fail", "clock-leap", "disk-full", "disk-sector", "disk-sectors", "disk-tail",
	"disk-wiped", "disk-rolled-back", "disk-damaged",
}

func (k FaultKind) String() string {
	if k < FaultCount {
		return FaultNames[k]
	}
	return "unknown"
}

// FaultSet is a set of kinds of faults.
type FaultSet uint64

// With returns the set with these kinds added.
func (f FaultSet) With(kinds ...FaultKind) FaultSet {
	for _, k := range kinds {
		f |= 1 << k
	}
	return f
}

// Has reports whether k is in the set.
func (f FaultSet) Has(k FaultKind) bool { return f>>k&1 != 0 }

// Names are the names of its members, in the order of FaultNames.
func (f FaultSet) Names() []string {
	names := []string{}
	for k := range FaultCount {
		if f.Has(k) {
			names = append(names, FaultNames[k])
		}
	}
	return names
}

// MarshalJSON writes the names.
func (f FaultSet) MarshalJSON() ([]byte, error) { return json.Marshal(f.Names()) }

// UnmarshalJSON reads what MarshalJSON wrote.
func (f *FaultSet) UnmarshalJSON(b []byte) error {
	var names []string
	if err := json.Unmarshal(b, &names); err != nil {
		return err
	}
	*f = 0
next:
	for _, n := range names {
		for k := range FaultCount {
			if FaultNames[k] == n {
				*f = f.With(k)
				continue next
			}
		}
		return fmt.Errorf("sim: no fault %q", n)
	}
	return nil
}

// packetFaults are the faults of single packets and pieces of data.
const packetFaults = 1<<FaultLoss | 1<<FaultDuplicate | 1<<FaultReorder | 1<<FaultStraggle |
	1<<FaultCorrupt | 1<<FaultClientCut | 1<<FaultClientDelay

const partitionFaults FaultSet = 1<<FaultSplit | 1<<FaultIsolate | 1<<FaultOneWay | 1<<FaultBridge |
	1<<FaultRing | 1<<FaultMatrix

const powerFaults FaultSet = 1<<FaultPowerOne | 1<<FaultPowerMinority | 1<<FaultPowerMajority | 1<<FaultPowerAll

// Groups of faults, for use with [Scenario.Faults].
const (
	// ClockFaults break any bound on clock drift, so they must not be combined with lease reads.
	ClockFaults FaultSet = 1<<FaultClockFast | 1<<FaultClockSlow | 1<<FaultClockStop | 1<<FaultClockJump |
		1<<FaultClockLeap

	// RareFaults are injected independently of the nemesis, about half as often.
	RareFaults FaultSet = 1<<FaultSaveFail | 1<<FaultRestoreFail | 1<<FaultClockLeap | 1<<FaultDiskFull | damages

	// DiskLossFaults cost one replica its disk. A run injects at most one of them.
	DiskLossFaults FaultSet = 1<<FaultDiskWiped | 1<<FaultDiskRolledBack | 1<<FaultDiskDamaged
)

// damages are the faults that corrupt durable data.
const damages FaultSet = 1<<FaultDiskSector | 1<<FaultDiskSectors | 1<<FaultDiskTail

// soleExempt are the faults that make no sense with a single replica.
const soleExempt = partitionFaults | 1<<FaultClog | 1<<FaultSwizzle | 1<<FaultDepose | 1<<FaultPowerMinority | 1<<FaultPowerMajority

// NemesisFaults returns the faults that the nemesis begins. In the stream nemesis/move the decision between them has one alternative more,
// the first, which is none.
func (s *Scenario) NemesisFaults() (kinds []FaultKind) {
	for k := range FaultCount {
		if s.Faults.Has(k) && (packetFaults|RareFaults|DiskLossFaults)>>k&1 == 0 && (s.Replicas+s.Spares > 1 || soleExempt>>k&1 == 0) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}
