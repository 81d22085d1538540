package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// A Plan holds the settings and the fault schedule of a run. It encodes as a JSON object.
type Plan interface {
	// Check returns an error if the plan, which a user may have edited, cannot be run.
	Check() error
	// Schedule returns the seed and the steps, and WithSchedule a copy of the plan that has others.
	Schedule() (seed uint64, steps []Step)
	WithSchedule(seed uint64, steps []Step) Plan
	// Simpler returns copies of the plan that each have one setting simplified.
	Simpler() []Plan
	// Describe describes a step without its time, and Meaning says what a property requires.
	Describe(Step) string
	Meaning(Property) string
}

// Step is a fault or an operator's procedure. Durations are nanoseconds in JSON.
type Step struct {
	At   time.Duration `json:"at"`
	Kind Kind          `json:"kind"`
	// Form names the forms of a step of the server's simulation, separated by spaces.
	Form string `json:"form,omitempty"`
	// Target selects a machine, modulo their number, unless it is Active.
	Target int           `json:"target"`
	For    time.Duration `json:"for"`
	// Variant selects among the forms that a step of progsim can take.
	Variant int `json:"variant"`
	// On, if set, makes a fault wait from At for the Count-th occurrence of a moment, and then for After. The fault is
	// dropped if the moment does not come within seconds.
	On    Moment        `json:"on,omitempty"`
	Count int           `json:"count,omitempty"`
	After time.Duration `json:"after,omitempty"`
}

// Active is the Target that selects a machine by what it is doing at the time, such as leading.
const Active = -1

// Kind is a type of step.
type Kind string

// A Moment is an event at a machine that a fault can wait for; see Step.On.
type Moment string

// Check returns an error if a number is out of range, or if the step waits for anything but one of the moments.
func (s Step) Check(moments []Moment) error {
	switch {
	case s.On != "" && !slices.Contains(moments, s.On):
		return fmt.Errorf("the moment %q is unknown; the moments are %v", s.On, moments)
	case s.Count < 0 || s.After < 0 || s.After > time.Hour:
		return errors.New("count must be at least 0, and after from 0 to 1 h")
	case min(s.At, s.For) < 0 || max(s.At, s.For) > time.Hour || s.Target < Active || s.Variant < 0:
		return errors.New("at and for must be from 0 to 1 h, target at least -1, and variant at least 0")
	}
	return nil
}
