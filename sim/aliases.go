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

// A Workload is your state machine together with its clients and its model. It has three methods:
//
//	Machine() replica.StateMachine   // a new, empty state machine, for each start of a replica
//	Caller(n int, c *Choices) Caller // the generator of client n's operations
//	Model() linearizability.Model    // the specification that the clients' history must meet
//
// Each run gets its own Workload, whose state must depend only on the scenario and on [Choices]. It may also implement
// [Sessions], [Revisions], [Invariants], [Upgrades] and [workload.Disks]. Package [workload] has the full contracts.
type Workload = workload.Workload

// A Caller generates the operations of one client, one at a time, and takes all its random decisions from [Choices]:
//
//	Next(dst []byte) Operation // the next operation, whose Bytes it may append to dst
//
// It may also implement [Listener]. See [workload.Caller].
type Caller = workload.Caller

// CallerFunc makes a [Caller] of a func(dst []byte) Operation, which can keep the client's state in its closure.
type CallerFunc = workload.CallerFunc

// A Listener is a [Caller] that is told when each of its operations ends:
//
//	Done(reply []byte) bool // reports whether the reply makes the outcome known
//
// reply is nil if the client got none. See [workload.Listener].
type Listener = workload.Listener

// An Operation is one request of a client. Bytes is a command or, if Read is set, a query. Once declares that the state
// machine deduplicates the command, and requires [Sessions]. See [workload.Operation].
type Operation = workload.Operation

// Sessions is implemented by a [Workload] whose state machine executes a command at most once, however often it is
// retried:
//
//	Repeated(m replica.StateMachine) bool // reports whether m has skipped its last command
//
// See [workload.Sessions].
type Sessions = workload.Sessions

// Revisions may be implemented by a [Workload] with [Sessions], so that the simulator notices at once if a duplicate
// changes the state:
//
//	Revision(m replica.StateMachine) uint64 // the number of commands that have changed m
type Revisions = workload.Revisions

// Upgrades is implemented by a [Workload] whose state machine has two builds, to simulate rolling upgrades and rollbacks:
//
//	OldMachine() replica.StateMachine // a new, empty state machine of the old build
//
// See [workload.Upgrades].
type Upgrades = workload.Upgrades

// Choices makes a client's random decisions, so that they follow from the seed. Choose(n) returns a value from 0 to n-1,
// for n up to 256, and Chance(num, den) returns true with that probability. See [workload.Choices].
type Choices = workload.Choices

// Invariants is implemented by a [Workload] that checks conditions of its own across the replicas:
//
//	Invariants() []Invariant // called once for each run
type Invariants = workload.Invariants

// An Invariant has a Name, and a function Check(*View) error that runs whenever a state machine or a role has changed.
// See [workload.Invariant].
type Invariant = workload.Invariant

// A View is the state of a cluster between two events, with an [Observed] for each replica. See [workload.View].
type View = workload.View

// Observed is one replica in a [View], with its role, applied index and state machine. See [workload.Observed].
type Observed = workload.Observed

// A Source makes every random decision of a run. netsim.Seeded returns one for a seed.
type Source = choice.Source

// A Tape is the recorded sequence of a run's decisions. Len and At read it, and [Result.Directed] turns it into a
// scenario that replays the run.
type Tape = choice.Tape

// A Drift is the first decision of a replay that does not match the tape. It means that the code has changed since the
// tape was recorded.
type Drift = choice.Drift
