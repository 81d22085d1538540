package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// Outcome is how a search ended.
type Outcome string

const (
	Exhausted  Outcome = "exhausted"  // every state of the scope was checked, and no property is violated
	Violated   Outcome = "violated"   // see Result.Counterexample
	Incomplete Outcome = "incomplete" // see Result.Stop
)

// Stop is why a search is incomplete.
type Stop string

const (
	StopInterrupted Stop = "interrupted"
	StopTime        Stop = "time"
	StopMemory      Stop = "memory"
	StopStates      Stop = "states"
	StopCapacity    Stop = "capacity" // more messages, replica states or states than can be numbered
)

// Description says what a scope covers.
type Description struct {
	Type     string         `json:"type"` // always "scope"
	Scope    string         `json:"scope"`
	About    string         `json:"about"`
	Start    string         `json:"start"`
	Replicas int            `json:"replicas"`
	Bounds   map[string]int `json:"bounds"`
	// Covers and LeftOut list, in words, what may and what may not happen after the start.
	Covers     []string `json:"covers"`
	LeftOut    []string `json:"left_out"`
	Reductions []string `json:"reductions"`
}

// Result is the result of searching one scope.
type Result struct {
	Description
	Outcome Outcome `json:"outcome"`
	Stop    Stop    `json:"stop,omitempty"`

	States      uint64 `json:"states"`
	Transitions uint64 `json:"transitions"`
	// Depth is the longest of the shortest paths if the scope is exhausted. Otherwise every path of up to this many steps
	// has been checked.
	Depth         int      `json:"depth"`
	Frontier      uint64   `json:"frontier"` // states that were reached but not expanded
	ReplicaStates uint64   `json:"replica_states"`
	Messages      uint64   `json:"messages"`
	Marks         []string `json:"marks"`
	MemoryBytes   uint64   `json:"memory_bytes"` // at the end
	RealSeconds   float64  `json:"real_seconds"`
	CPUSeconds    float64  `json:"cpu_seconds"`

	Counterexample *Counterexample `json:"counterexample,omitempty"`
	File           string          `json:"file,omitempty"` // to which its script was written
}

// Describe runs the start of a scope, and returns what a search would cover. It returns an error if the scope is invalid.
func Describe(scope Scope) (*Description, error) {
	if err := scope.Check(); err != nil {
		return nil, err
	}
	s, err := newSpace(&scope, Plain{})
	if err != nil {
		return nil, err
	}
	d := newDescription(&scope)
	s.describe(&d)
	return &d, nil
}

// newDescription returns what is known of a scope without running its start.
func newDescription(scope *Scope) Description {
	d := Description{Type: "scope", Scope: scope.Name, About: scope.About, Start: scope.Start,
		Bounds: map[string]int{}, Covers: []string{}, LeftOut: []string{}, Reductions: []string{}}
	for b, n := range scope.Bounds {
		d.Bounds[Bound(b).String()] = n
	}
	return d
}

func (r *Result) setViolation(c *Counterexample) {
	r.Outcome, r.Stop, r.Counterexample = Violated, "", c
}

func (s *search) result() *Result {
	r := &Result{Description: newDescription(s.scope), Outcome: Incomplete}
	s.describe(&r.Description)
	r.Stop = s.stop
	if !s.stopped.Load() {
		r.Outcome = Exhausted
	}
	r.States, r.Transitions, r.Depth = s.states.Load(), s.transitions.Load(), int(s.depth.Load())
	r.Frontier = r.States - s.expanded.Load()
	r.ReplicaStates = uint64(s.replicas.n.Load())
	for i := range s.messages {
		r.Messages += uint64(s.messages[i].n.Load())
	}
	r.Marks, r.MemoryBytes = markSet(s.marks.Load()).names(), uint64(s.bytes.Load())
	return r
}

// describe says what the space covers and what it leaves out.
func (s *space) describe(r *Description) {
	scope := s.scope
	r.Replicas = len(s.ids)
	say := func(covered bool, covers, leftOut string) {
		if covered && covers != "" {
			r.Covers = append(r.Covers, covers)
		} else if !covered && leftOut != "" {
			r.LeftOut = append(r.LeftOut, leftOut)
		}
	}
	those := func(is func(*model.Node) bool) (ids []core.ReplicaID) {
		for _, n := range s.start.Nodes() {
			if is(n) {
				ids = append(ids, n.ID())
			}
		}
		return ids
	}
	say(true, fmt.Sprintf("replicas=%d", len(s.ids)), "")
	for b, n := range scope.Bounds {
		say(n > 0, fmt.Sprintf("%v=%d", Bound(b), n), Bound(b).String())
	}
	if scope.Bounds[Changes] > 0 {
		say(true, "each change one of ("+strings.Join(scope.Changes, " | ")+")", "")
	}
	disks := those(func(n *model.Node) bool { return n.DiskStalled })
	say(len(disks) > 0, "late-disks="+idList(disks), "late disks")
	machines := those(func(n *model.Node) bool { return n.MachineStalled })
	say(len(machines) > 0, "late-machines="+idList(machines), "late state machines")
	say(scope.KeepMachines, "keep-machines", "")
	if others := those(func(n *model.Node) bool { return !scope.campaigns(n.ID()) }); len(others) > 0 && scope.Bounds[Terms] > 0 {
		say(true, "candidates="+idList(scope.Candidates), "")
		say(false, "", "campaigns of "+idList(others))
	}
	say(!s.start.HasCuts(), "", "the messages that the start cuts")

	reductions := map[string]bool{
		"echoes": !s.plain.NoEchoes, "stale-messages": !s.plain.NoStale && !scope.KeepStale,
		"symmetry": len(s.hashers) > 1, "timers": !s.hashers[0].Ticks,
	}
	for name, on := range reductions {
		if on {
			r.Reductions = append(r.Reductions, name)
		}
	}
	slices.Sort(r.Reductions)
}
