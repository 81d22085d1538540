package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Bounds of the story: events in memory, and lines on the page.
const (
	toldMax    = 2_000
	storyLines = 14
)

// told is one line of the story in the making.
type told struct {
	step, at uint64
	replica  int
	text     string
	down     bool // a replica goes down
	// campaigns counts the elections that a replica stood for one after another without winning one, since at; to is when the last began.
	campaigns int
	asks      bool // it only asks who would vote for it
	stood     bool // at least once it has asked for the votes themselves
	term      uint64
	to        uint64
}

// line is one line of the story.
type line struct {
	Step    uint64
	Seconds string
	Text    string
	Listed  bool // the list of events goes back so far
}

// tell adds an event to the story, if it is one that people ask about: who leads, who fails to, who votes, who is gone, what was broken.
func (r *Recorder) tell(e *sim.TraceEvent) {
	if e.At > r.until && e.Kind != sim.TraceFailure {
		return
	}
	who := fmt.Sprintf("Replica %d", e.Replica+1)
	t := told{step: e.Step, at: e.At, to: e.At, replica: e.Replica}
	switch e.Kind {
	case sim.TraceRole:
		t.term = e.Field("term")
		led, standing := r.leads(e.Replica), r.standing(e.Replica)
		switch role := core.Role(e.Field("role")); {
		case role == core.RoleLeader:
			if standing >= 0 { // the election that it has won
				r.told = slices.Delete(r.told, standing, standing+1)
			}
			t.text = fmt.Sprintf("%s becomes leader of term %d.", who, t.term)
		case role != core.RoleFollower && standing >= 0:
			c := &r.told[standing]
			if role == core.RolePreCandidate {
				c.campaigns++
			}
			c.to, c.term, c.asks = e.At, t.term, role == core.RolePreCandidate
			c.stood = c.stood || !c.asks
			return
		case role != core.RoleFollower:
			t.campaigns, t.asks, t.stood = 1, role == core.RolePreCandidate, role == core.RoleCandidate
		case led:
			t.text = fmt.Sprintf("%s steps down, as there is a later term: %d.", who, t.term)
			if t.term == uint64(r.replicas[e.Replica].last.Term) {
				t.text = who + " steps down in its own term: it hears no majority, or it gives up the lead."
			}
		default:
			return
		}
	case sim.TraceMembers:
		if e.Core == nil || e.Core.Status().Role != core.RoleLeader {
			return // the others only hear of it
		}
		c := e.Core.Configuration()
		t.text = fmt.Sprintf("%s changes the members with entry %d. %s", who, c.Index, membersText(&c))
	case sim.TraceSend, sim.TraceHeld, sim.TraceLost:
		if e.Message == nil || e.Message.Kind != core.KindTimeoutNow {
			return
		}
		t.text = fmt.Sprintf("%s tells replica %d to take over.", who, e.Message.To)
		if n := len(r.told); n > 0 && r.told[n-1].text == t.text {
			return // it says so until it is heard
		}
	case sim.TraceStart:
		if e.Field("boot") == 1 && e.Step == 0 {
			return
		}
		t.text = who + " starts."
		if e.Field("boot") > 1 {
			t.text = who + " starts again."
		}
	case sim.TraceDown:
		t.down, t.text = true, fmt.Sprintf("%s goes down (%s).", who, whyDown(e))
		if r.healed > 0 && e.At == r.healed {
			t.text = who + " is taken down on purpose: the others have to do without it."
		}
	case sim.TraceFault: // which says how long it lasts
		if n := len(r.told); !e.Lasts && n > 0 && r.told[n-1].down && r.told[n-1].at == e.At {
			return // what it did has just been told
		}
		t.replica, t.text = -1, "Fault: "+faultText(e)+"."
		if r.healed > 0 && e.Lasts {
			t.text = "What stays as it is: " + faultText(e) + "."
		}
	case sim.TracePhase:
		if e.Field("phase") != 1 {
			return
		}
		r.healed = e.At
		t.text = "The faults have ended. From here on the cluster has to recover."
	default:
		return
	}
	if r.told = append(r.told, t); len(r.told) > 2*toldMax {
		r.told = slices.Delete(r.told, 0, toldMax)
	}
}

// Story returns the last things that happened before the failure, in sentences, each with its time. The run must be over.
func (r *Recorder) Story() (all []string) {
	lines, left := r.story()
	if f := r.failure; f != nil && f.Replica >= 0 && f.At <= r.until && f.Property != sim.PropertyNoPanic.Name { // a panic leaves a step half done
		r.look()
		r.replica(f.Replica)
		lines = append(lines, r.changed(f.Replica, f.Step, f.At)...)
	}
	if left > 0 {
		all = append(all, fmt.Sprintf("(%d things before that)", left))
	}
	for _, l := range lines {
		all = append(all, fmt.Sprintf("%10s  %s", l.Seconds, l.Text))
	}
	return all
}

// membersText says who votes in a configuration, and who does not.
func membersText(c *core.Configuration) string {
	list := func(ids []core.ReplicaID) string {
		names := make([]string, len(ids))
		for i, id := range ids {
			names[i] = named(id)
		}
		return strings.Join(names, ", ")
	}
	text := "Voters: " + list(c.Voters)
	if c.IsJoint() {
		text += "; a majority of " + list(c.Outgoing) + " is needed too"
	}
	if len(c.Learners) > 0 {
		text += ". Learners, who count for no majority: " + list(c.Learners)
	}
	return text + "."
}

// whyDown returns why a process has ended.
func whyDown(e *sim.TraceEvent) string {
	why := [...]string{"not started", "crash", "power loss", "shut down", "taken away"}[min(e.Field("why"), 4)]
	if e.Field("lost") != 0 {
		why += ", and what was not synced is lost"
	}
	return why
}

// leads reports whether the replica led before this step.
func (r *Recorder) leads(replica int) bool {
	return replica < len(r.replicas) && r.replicas[replica].last.Role == core.RoleLeader && r.replicas[replica].last.up
}

// standing returns the line about the elections that the replica stands for, if nothing has happened to anybody since but elections without a
// winner; otherwise -1.
func (r *Recorder) standing(replica int) int {
	for i := len(r.told) - 1; i >= 0 && r.told[i].campaigns > 0; i-- {
		if r.told[i].replica == replica {
			return i
		}
	}
	return -1
}

// story returns the last lines, and how many are left out.
func (r *Recorder) story() (lines []line, left int) {
	left = max(0, len(r.told)-storyLines)
	for _, t := range r.told[left:] {
		switch {
		case t.campaigns > 1 && !t.stood:
			t.text = fmt.Sprintf("Replica %d asks %d times until %s who would vote for it, without standing for election.", t.replica+1, t.campaigns, seconds(t.to))
		case t.campaigns > 1:
			t.text = fmt.Sprintf("Replica %d asks for votes %d times until %s, and is not elected.", t.replica+1, t.campaigns, seconds(t.to))
		case t.asks:
			t.text = fmt.Sprintf("Replica %d asks who would vote for it in term %d.", t.replica+1, t.term+1)
		case t.campaigns == 1:
			t.text = fmt.Sprintf("Replica %d asks for votes in term %d.", t.replica+1, t.term)
		}
		lines = append(lines, r.line(t.step, t.at, t.text))
	}
	return lines, left
}

func (r *Recorder) line(step, at uint64, text string) line {
	return line{step, seconds(at), text, len(r.events) > 0 && r.events[0].step <= step}
}

// lastDone is how many of the last things that a replica did are told.
const lastDone = 3

// done returns the last things that a replica did up to a step: what it received, what reached its disk, and what its state machine did.
func (r *Recorder) done(replica int, step uint64) (lines []line) {
	for i := len(r.events) - 1; i >= 0 && len(lines) < lastDone; i-- {
		e := &r.events[i]
		if e.replica != replica || e.step > step {
			continue
		}
		text := strings.TrimSpace(e.text)
		switch e.kind {
		case sim.TraceDeliver:
			text = fmt.Sprintf("Replica %d receives from replica %d: %s.", replica+1, e.peer, text)
		case sim.TraceDurable:
			text = fmt.Sprintf("Replica %d has synced its disk, up to its %s.", replica+1, strings.ReplaceAll(text, "=", " number "))
		case sim.TraceTask:
			words := strings.Fields(text)
			text = fmt.Sprintf("The state machine of replica %d: %s.", replica+1, strings.ReplaceAll(strings.Join(words[:min(len(words), 2)], ", "), "=", " "))
		default:
			continue
		}
		lines = append(lines, r.line(e.step, e.at, text))
	}
	slices.Reverse(lines)
	return lines
}

// changed returns a line about what a step has changed in a running replica, if anything.
func (r *Recorder) changed(replica int, step, at uint64) []line {
	before, after := r.looksAround(step)
	b, a := &before[replica], &after[replica]
	var parts []string
	add := func(what string, from, to any) {
		if from != to {
			parts = append(parts, fmt.Sprintf("its %s from %v to %v", what, from, to))
		}
	}
	add("role", b.Role, a.Role)
	add("term", b.Term, a.Term)
	add("vote", named(b.Vote), named(a.Vote))
	add("last entry", b.Last, a.Last)
	add("commit index", b.Commit, a.Commit)
	add("applied index", b.Applied, a.Applied)
	if !b.up || !a.up || len(parts) == 0 {
		return nil
	}
	return []line{r.line(step, at, fmt.Sprintf("Replica %d, in term %d, changes %s.", replica+1, b.Term, strings.Join(parts, ", ")))}
}
