package service

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
)

var (
	editSeeds = flag.Uint64("edits", 0, "the number of seeds of TestEditedPairs and TestEditedClusters")
	editBase  = flag.Uint64("edits-from", 0, "their first seed")
)

// A pair has the two builds of an edit, as the state machines of replicas.
type pair struct {
	*edit
	builds                     [2]*Service[[]string]
	schemas                    [2]*schema.Schema
	machines                   [2]*machine.Machine
	upgrade, rollback, joining *schema.Transition
	counts                     map[string]int
}

const oldBuild, nextBuild = 0, 1

func pairOf(t *testing.T, e *edit, counts map[string]int) *pair {
	p := &pair{edit: e, counts: counts}
	for i, s := range []*sketch{e.old, e.next} {
		p.builds[i] = recording(s.build(), e.versions[i])
		p.schemas[i] = p.open(t, i, nil).Definition.Schema()
	}
	p.upgrade = schema.NewTransition(p.schemas[oldBuild], p.schemas[nextBuild])
	p.rollback = schema.NewTransition(p.schemas[nextBuild], p.schemas[oldBuild])
	p.joining = schema.NewTransition(nil, p.schemas[nextBuild])
	return p
}

// open returns the machine of a build, with a transition. What a command sees does not depend on the earlier ones.
func (p *pair) open(t *testing.T, build int, transition *schema.Transition) *machine.Machine {
	if p.machines[build] == nil {
		p.machines[build] = machineOf(t, p.builds[build]).(*machine.Machine)
		p.machines[build].StartRevised()
	}
	m := p.machines[build]
	m.Transition.Store(transition)
	return m
}

// propose returns the call that a replica logs while version 1 is in effect, or why it does not. other is the machine of
// a connected member, or nil.
func propose(m, other *machine.Machine, text string) (*machine.Call, error) {
	c := &machine.Call{Name: "put", Argument: []byte(text), AcceptedBy: m.Definition.AcceptedBy(1), Vetting: machine.Vetted}
	op := m.Definition.Ops[c.Name]
	if err := op.Check(c.Argument); err != nil {
		return nil, err
	}
	if t := m.Transition.Load(); t != nil {
		if err := t.CheckCall(c.Name, c.Argument, op.Decode); err != nil {
			return nil, err
		}
	}
	if other == nil {
		return c, nil
	}

	reading, err := m.Definition.Read(c)
	return c, cmp.Or(err, machine.CheckAnswer(reading, other.Answer(machine.Question(c, 1))))
}

// seenBy returns what a machine makes of a call, or why it halts.
func seenBy(m *machine.Machine, c *machine.Call) (string, error) {
	reply := m.Apply(1, 0, c.Encode(), nil)
	return string(reply), m.Err()
}

// checkReplay lets one build start on a call that the other has logged.
func (p *pair) checkReplay(t *testing.T, writer int, text string) error {
	var proposer, reader *machine.Machine
	switch {
	case writer == oldBuild:
		proposer = p.open(t, oldBuild, nil)
		reader = p.open(t, nextBuild, p.upgrade)
	case p.versions[oldBuild] < p.versions[nextBuild]: // all members were upgraded, but the version was held
		proposer = p.open(t, nextBuild, p.upgrade)
		reader = p.open(t, oldBuild, nil)
	default:
		proposer = p.open(t, nextBuild, nil)
		reader = p.open(t, oldBuild, p.rollback)
	}
	c, err := propose(proposer, nil, text)
	if err != nil {
		return nil
	}

	if err := reader.Definition.CheckLogged(c, 1, 1, reader.Transition.Load()); err != nil {
		p.counts["refused starts"]++
		if p.allowed && writer == oldBuild {
			return fmt.Errorf("an allowed build is refused: %w", err)
		}
		return nil
	}
	p.counts["replays"]++
	if p.redefines {
		return nil
	}
	return checkSame(proposer, reader, c)
}

// checkLive sends a call to one of two builds that run together. A joiner knows no earlier schema. ofOld says that the
// text is a value of the old type.
func (p *pair) checkLive(t *testing.T, at int, joiner, ofOld bool, text string) error {
	transition := p.upgrade
	if joiner {
		transition = p.joining
	}
	machines := [2]*machine.Machine{p.open(t, oldBuild, nil), p.open(t, nextBuild, transition)}

	c, err := propose(machines[at], machines[1-at], text)
	if err != nil {
		p.counts["refused calls"]++
		if p.allowed && ofOld && machines[oldBuild].Definition.Ops["put"].Check([]byte(text)) == nil {
			return fmt.Errorf("a call of the old build's clients is refused: %w", err)
		}
		return nil
	}
	p.counts["calls"]++
	return checkSame(machines[at], machines[1-at], c)
}

func checkSame(proposer, other *machine.Machine, c *machine.Call) error {
	want, halt := seenBy(proposer, c)
	got, otherHalt := seenBy(other, c)
	if err := cmp.Or(halt, otherHalt); err != nil {
		return fmt.Errorf("a replica halts: %w", err)
	}
	if got != want {
		return fmt.Errorf("the proposer sees %s, and the other build %s", want, got)
	}
	return nil
}

// check returns the first violation among some values of both types.
func (p *pair) check(t *testing.T, r *rand.Rand) error {
	const texts = 3
	for range texts {
		for build, s := range []*sketch{p.old, p.next} {
			text := s.text(r)
			if err := p.checkReplay(t, build, text); err != nil {
				return fmt.Errorf("replaying %s of build %d: %w", text, build, err)
			}
			for at := range p.builds {
				joiner := r.IntN(4) == 0
				if err := p.checkLive(t, at, joiner, build == oldBuild, text); err != nil {
					return fmt.Errorf("sending %s to build %d, joiner %t: %w", text, at, joiner, err)
				}
			}
		}
	}
	return nil
}

// After any edit, the build is refused at its start, or the call is refused before the log, or both builds see the same
// value. An edit that the manual allows refuses nothing that has worked before.
func TestEditedPairs(t *testing.T) {
	t.Parallel()
	const failuresMax = 10
	counts := map[string]int{}
	for i := range cmp.Or(*editSeeds, testsize.Scale[uint64](200, 1500, 10_000)) {
		seed := *editBase + i
		r := rand.New(rand.NewPCG(seed, 1))
		p := pairOf(t, drawEdit(r), counts)
		if err := p.check(t, r); err != nil {
			t.Errorf("seed %d: %v: %v", seed, p.edit, err)
			counts["failures"]++
		}
		if counts["failures"] == failuresMax {
			break
		}
	}

	t.Log(counts)
	for _, outcome := range []string{"refused starts", "replays", "refused calls", "calls"} {
		if counts[outcome] == 0 {
			t.Errorf("there were no %s", outcome)
		}
	}
}
