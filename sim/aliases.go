package sim

import (
	"github.com/seaworthy-raft/seaworthy/internal/choice"
	"github.com/seaworthy-raft/seaworthy/sim/scenario"
	"github.com/seaworthy-raft/seaworthy/sim/workload"
)

// Names of package [scenario], which documents them.
type (
	Scenario         = scenario.Scenario
	LimitScenario    = scenario.LimitScenario
	LinkScenario     = scenario.LinkScenario
	DiskScenario     = scenario.DiskScenario
	SlowDiskScenario = scenario.SlowDiskScenario
	TrafficScenario  = scenario.TrafficScenario
	OperatorScenario = scenario.OperatorScenario
	SettingsScenario = scenario.SettingsScenario
	NemesisScenario  = scenario.NemesisScenario
	Step             = scenario.Step
	Reflex           = scenario.Reflex
	Decision         = scenario.Decision
	Focus            = scenario.Focus
	Feature          = scenario.Feature
	FaultKind        = scenario.FaultKind
	FaultSet         = scenario.FaultSet
)

// The kinds of fault. [scenario.FaultKind] describes them.
const (
	FaultLoss           = scenario.FaultLoss
	FaultDuplicate      = scenario.FaultDuplicate
	FaultReorder        = scenario.FaultReorder
	FaultStraggle       = scenario.FaultStraggle
	FaultCorrupt        = scenario.FaultCorrupt
	FaultClientCut      = scenario.FaultClientCut
	FaultClientDelay    = scenario.FaultClientDelay
	FaultSplit          = scenario.FaultSplit
	FaultIsolate        = scenario.FaultIsolate
	FaultOneWay         = scenario.FaultOneWay
	FaultBridge         = scenario.FaultBridge
	FaultRing           = scenario.FaultRing
	FaultMatrix         = scenario.FaultMatrix
	FaultClog           = scenario.FaultClog
	FaultSwizzle        = scenario.FaultSwizzle
	FaultDepose         = scenario.FaultDepose
	FaultCrash          = scenario.FaultCrash
	FaultPowerOne       = scenario.FaultPowerOne
	FaultPowerMinority  = scenario.FaultPowerMinority
	FaultPowerMajority  = scenario.FaultPowerMajority
	FaultPowerAll       = scenario.FaultPowerAll
	FaultPause          = scenario.FaultPause
	FaultDiskSlow       = scenario.FaultDiskSlow
	FaultDiskStall      = scenario.FaultDiskStall
	FaultDiskFail       = scenario.FaultDiskFail
	FaultApplySlow      = scenario.FaultApplySlow
	FaultApplyStall     = scenario.FaultApplyStall
	FaultClockFast      = scenario.FaultClockFast
	FaultClockSlow      = scenario.FaultClockSlow
	FaultClockStop      = scenario.FaultClockStop
	FaultClockJump      = scenario.FaultClockJump
	FaultSaveFail       = scenario.FaultSaveFail
	FaultRestoreFail    = scenario.FaultRestoreFail
	FaultClockLeap      = scenario.FaultClockLeap
	FaultDiskFull       = scenario.FaultDiskFull
	FaultDiskSector     = scenario.FaultDiskSector
	FaultDiskSectors    = scenario.FaultDiskSectors
	FaultDiskTail       = scenario.FaultDiskTail
	FaultDiskWiped      = scenario.FaultDiskWiped
	FaultDiskRolledBack = scenario.FaultDiskRolledBack
	FaultDiskDamaged    = scenario.FaultDiskDamaged
	FaultCount          = scenario.FaultCount
)

// Tables of package [scenario], which documents them.
var (
	Actions    = scenario.Actions
	FaultNames = scenario.FaultNames
	Features   = scenario.Features
)

// Plain returns a three-replica scenario without faults. See [scenario.Plain].
func Plain() Scenario { return scenario.Plain() }

// Bench returns the scenario of the speed benchmark. See [scenario.Bench].
func Bench() Scenario { return scenario.Bench() }

// Draw draws a random scenario. See [scenario.Draw].
func Draw(source *Source, focus Focus) Scenario { return scenario.Draw(source, focus) }

// ParseScenario parses a scenario in JSON. See [scenario.ParseScenario].
func ParseScenario(text []byte) (*Scenario, error) { return scenario.ParseScenario(text) }

// ParseFocus parses a list of features such as "partition,power". See [scenario.ParseFocus].
func ParseFocus(text string) (Focus, error) { return scenario.ParseFocus(text) }

// Names of package [workload], which documents them.
type (
	Workload   = workload.Workload
	Caller     = workload.Caller
	CallerFunc = workload.CallerFunc
	Listener   = workload.Listener
	Operation  = workload.Operation
	Sessions   = workload.Sessions
	Revisions  = workload.Revisions
	Upgrades   = workload.Upgrades
	Choices    = workload.Choices
	Invariants = workload.Invariants
	Invariant  = workload.Invariant
	View       = workload.View
	Observed   = workload.Observed
)

// A Source makes every random decision of a run. netsim.Seeded returns one for a seed.
type Source = choice.Source

// A Tape is the recorded sequence of a run's decisions. Len and At read it, and [Result.Directed] turns it into a
// scenario that replays the run.
type Tape = choice.Tape

// A Drift is the first decision of a replay that does not match the tape. It means that the code has changed since the
// tape was recorded.
type Drift = choice.Drift
