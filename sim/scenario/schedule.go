package scenario

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/sim/internal/plan"
)

// A Step is one entry in a schedule of faults and changes, such as "cut off the leader after five seconds". A schedule
// runs in addition to the nemesis and the operator, and is usually used instead of them. The seed decides whatever the
// schedule leaves open, such as what a power loss discards or which replica a client asks.
//
// A step names replicas as "r1", "r2" and so on, as "all", or by their role when the step runs: "leader" is the leader
// with the highest term, and "followers" are all the others. A step that names a role waits until there is a leader.
// If the faults end first, the step does not run. A hunt or a test fails if a step has run in none of its seeds.
type Step struct {
	// AtNanos is when the step runs, unless it has to wait for a leader. It must be before Scenario.FaultNanos.
	AtNanos uint64 `json:"at_nanos"`
	// Do is one of [Actions].
	Do string `json:"do"`
	// Replicas are the replicas that the step affects.
	Replicas []string `json:"replicas,omitempty"`
	// Peers are the other ends of the links that a step cuts or connects. Empty means all replicas.
	Peers []string `json:"peers,omitempty"`
	// ForNanos is how long the effect lasts. Zero means until another step ends it or the faults end.
	ForNanos uint64 `json:"for_nanos,omitempty"`
	// Factor is the slowdown of disk-slow and apply-slow.
	Factor uint64 `json:"factor,omitempty"`
	// RatePPM is the rate for clock-rate, in millionths of true time; zero stops the clock. JumpNanos is how far
	// clock-jump advances the clock.
	RatePPM   uint64 `json:"rate_ppm,omitempty"`
	JumpNanos uint64 `json:"jump_nanos,omitempty"`
	// Target is the replica that transfer hands leadership to. If it is empty, the leader chooses the best voter.
	Target string `json:"target,omitempty"`
}

// Actions lists the valid values of [Step.Do]:
//
//	cut                      cut the links between Replicas and Peers in both directions
//	cut-out, cut-in          cut them only from Replicas to Peers, or only from Peers to Replicas
//	connect                  undo all three kinds of cut; without Replicas, everywhere
//	crash                    kill the process; the disk keeps what it has
//	power-loss               cut the power of all Replicas at the same instant, which discards unsynced data
//	start                    start those of Replicas that are down
//	pause, resume            suspend or resume the process; its disk and clock keep running
//	disk-slow, apply-slow    slow the disk or the state machine down by Factor, for ForNanos
//	disk-stall, apply-stall  stall the disk or the state machine for ForNanos
//	disk-fail                fail the next sync, which ends the process and may lose unsynced data
//	clock-rate, clock-jump   set the clock's rate to RatePPM, or advance the clock by JumpNanos
//	add-voter, add-learner,
//	promote, demote, remove  ask the leader once to do this to Replicas, in one membership change; it may refuse
//	transfer, campaign,
//	resign                   send this request to each of Replicas, not to the leader
var Actions = plan.ActionNames

const scheduleMax = 1_000

func (s *Scenario) checkSchedule() error {
	if err := within("schedule length", len(s.Schedule), 0, scheduleMax); err != nil {
		return err
	}
	for i := range s.Schedule {
		if err := s.checkStep(&s.Schedule[i]); err != nil {
			return fmt.Errorf("schedule[%d]: %w", i, err)
		}
	}
	return nil
}

func (s *Scenario) checkStep(p *Step) error {
	a, err := plan.ActionNamed(p.Do)
	if err != nil {
		return err
	}
	if p.AtNanos >= s.FaultNanos {
		return fmt.Errorf("at_nanos is %d, but the faults end at fault_nanos, %d", p.AtNanos, s.FaultNanos)
	}
	if len(p.Replicas) == 0 && a != plan.ActConnect {
		return fmt.Errorf("%s without replicas", a)
	}
	for _, name := range slices.Concat(p.Replicas, p.Peers) {
		if err := s.checkWho(name); err != nil {
			return err
		}
	}
	if p.Target != "" {
		if err := s.checkWho(p.Target); err != nil {
			return err
		}
	}
	slow, stall := a == plan.ActDiskSlow || a == plan.ActApplySlow, a == plan.ActDiskStall || a == plan.ActApplyStall
	links := a == plan.ActCut || a == plan.ActCutOut || a == plan.ActCutIn || a == plan.ActConnect
	for _, f := range [...]struct {
		field string
		set   bool
		may   bool
	}{
		{"peers", len(p.Peers) > 0, links},
		{"for_nanos", p.ForNanos != 0, plan.UndoneBy[a] != plan.ActionCount || slow || stall},
		{"factor", p.Factor != 0, slow},
		{"rate_ppm", p.RatePPM != 0, a == plan.ActClockRate},
		{"jump_nanos", p.JumpNanos != 0, a == plan.ActClockJump},
		{"target", p.Target != "", a == plan.ActTransfer},
	} {
		if f.set && !f.may {
			return fmt.Errorf("%s takes no %s", a, f.field)
		}
	}
	switch {
	case slow:
		return errors.Join(within("for_nanos", p.ForNanos, 1, waitMax), within("factor", p.Factor, 2, slowFactorMax))
	case stall:
		return within("for_nanos", p.ForNanos, 1, waitMax)
	case a == plan.ActClockRate && p.RatePPM != 0:
		return errors.Join(within("for_nanos", p.ForNanos, 0, waitMax), within("rate_ppm", p.RatePPM, rateMin, rateMax))
	case a == plan.ActClockJump:
		return within("jump_nanos", p.JumpNanos, 1, delayMax)
	}
	return within("for_nanos", p.ForNanos, 0, waitMax)
}

// checkWho returns an error if name selects no replica.
func (s *Scenario) checkWho(name string) error {
	if name == plan.WhoLeader || name == plan.WhoFollowers || name == plan.WhoAll {
		return nil
	}
	if n, err := strconv.Atoi(strings.TrimPrefix(name, "r")); err == nil && strings.HasPrefix(name, "r") && n >= 1 &&
		n <= s.Replicas+s.Spares {
		return nil
	}
	return fmt.Errorf("there is no replica %q; there are r1 to r%d, leader, followers and all",
		name, s.Replicas+s.Spares)
}

// String describes the step in one line.
func (p *Step) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "at %s %s", nanos(p.AtNanos), p.Do)
	if len(p.Replicas) > 0 {
		fmt.Fprintf(&b, " %s", strings.Join(p.Replicas, "+"))
	}
	if len(p.Peers) > 0 {
		fmt.Fprintf(&b, " and %s", strings.Join(p.Peers, "+"))
	}
	if p.Target != "" {
		fmt.Fprintf(&b, " to %s", p.Target)
	}
	if p.Factor != 0 {
		fmt.Fprintf(&b, " %d times", p.Factor)
	}
	if p.Do == Actions[plan.ActClockRate] {
		fmt.Fprintf(&b, " %d ppm", p.RatePPM)
	}
	if p.JumpNanos != 0 {
		fmt.Fprintf(&b, " by %s", nanos(p.JumpNanos))
	}
	if p.ForNanos != 0 {
		fmt.Fprintf(&b, " for %s", nanos(p.ForNanos))
	}
	return b.String()
}
