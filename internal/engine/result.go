package engine

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/symptom"
)

// Result is the outcome of a run.
type Result struct {
	// Property is the one that the run violated first, or "" if it passed. Detail is the evidence.
	Property Property `json:"property,omitempty"`
	Detail   string   `json:"detail,omitempty"`
	// Simulated is the length of the run.
	Simulated time.Duration `json:"simulated"`
	// StepsBegan is the time from which the times of the plan's steps count.
	StepsBegan time.Duration `json:"steps_began,omitempty"`
	// Spans say what has happened to each machine, if the run has failed and the worker records that.
	Spans []Span `json:"spans,omitempty"`
	// Hash covers every byte written to the network, with its time, and every line of the timeline.
	Hash uint64 `json:"hash"`
	// Exact reports whether the same plan yields the same hash.
	Exact  bool   `json:"exact"`
	Writes uint64 `json:"network_writes"`
	// Inconclusive is the reason why a run that has not failed proves nothing about progress, or "".
	Inconclusive string `json:"inconclusive,omitempty"`
	// Vacuous is the reason why a run that has not failed has checked nothing, or "".
	Vacuous string `json:"vacuous,omitempty"`
	// Attached means that checkers of the test's own have given their evidence. Unseen is what they have not exercised.
	Attached bool     `json:"attached,omitempty"`
	Unseen   []string `json:"unseen,omitempty"`
	// Hits counts what each kind of fault has affected. It has a zero for a kind that the test has requested and the plan
	// has tried, without any effect.
	Hits map[Kind]int `json:"hits,omitempty"`
	// Bypass describes a write that no disk fault can reach, or is "".
	Bypass string `json:"bypass,omitempty"`
	// Onset is the time at which a failure first showed, if it was reported only later, as with a wrong reply or a
	// crash that had to recur. Otherwise it is zero.
	Onset time.Duration `json:"onset,omitempty"`
	// Survey is the answer of a worker that has been asked about its test instead of running it.
	Survey string `json:"survey,omitempty"`
	Requests
}

// A Span is a period in which a machine has run, or a fault has affected it. To is -1 if it has lasted to the end.
type Span struct {
	Machine string        `json:"machine"`
	Kind    Kind          `json:"kind"`
	Text    string        `json:"text"`
	From    time.Duration `json:"from"`
	To      time.Duration `json:"to"`
}

// Running is the Kind of a span in which a machine has a process.
const Running Kind = "running"

// Requests counts the clients' requests.
type Requests struct {
	Operations   int `json:"operations"`
	Acknowledged int `json:"acknowledged"`
	Unknown      int `json:"unknown"`
	// Unchecked is set if the search for a linearization gave up, so that the replies prove nothing.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Property is something that every run must satisfy.
type Property string

// The properties that have a verdict of their own, or that several simulations check. All others are safety properties.
const (
	Linearizability Property = "Linearizability"
	NoCrash         Property = symptom.Property
	NoLeak          Property = "No Leak"
	NoRealSocket    Property = "No Real Socket"
	NoDeadlock      Property = "No Deadlock"
	Deadlines       Property = "Deadlines"
	Availability    Property = "Availability"
	Recovery        Property = "Recovery"
	Determinism     Property = "Determinism"
	// ValidTest is violated by a test that cannot be simulated, whatever the seed.
	ValidTest Property = "Valid Test"
)

// Liveness reports whether the property is about progress rather than safety.
func (p Property) Liveness() bool {
	return p == Availability || p == Recovery || p == Deadlines || p == NoDeadlock
}
