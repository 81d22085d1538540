package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/hunt/story"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Limits on the timeline: events in memory, and lines on the page.
const (
	notableMax    = 2_000
	timelineLines = 14
)

// notable is an event for the timeline, before it is formatted as a line.
type notable struct {
	step, at uint64
	replica  int
	text     string
	down     bool // a replica goes down
	// campaigns counts the consecutive elections that the replica started without winning one. The first began at the
	// time at, and the last at the time to.
	campaigns int
	asks      bool // the last one is only a pre-vote
	stood     bool // at least one was a real election
	term      uint64
	to        uint64
}

// line is one line of the timeline.
type line struct {
	Step    uint64
	Seconds string
	Text    string
	Listed  bool // the event list goes back this far
}

// addToTimeline adds an event to the timeline if it is notable: an election, a leader or membership change, a crash or
// restart, or the beginning or end of a fault.
func (r *Recorder) addToTimeline(e *sim.TraceEvent) {
	if e.At > r.until && e.Kind != sim.TraceFailure {
		return
	}
	who := fmt.Sprintf("Replica %d", e.Replica+1)
	t := notable{step: e.Step, at: e.At, to: e.At, replica: e.Replica}
	switch e.Kind {
	case sim.TraceRole:
		t.term = e.Field("term")
		led, standing := r.leads(e.Replica), r.standing(e.Replica)
		switch role := core.Role(e.Field("role")); {
		case role == core.RoleLeader:
			if standing >= 0 { // It has won that election.
				r.notable = slices.Delete(r.notable, standing, standing+1)
			}
			t.text = fmt.Sprintf("%s becomes leader of term %d.", who, t.term)
		case role != core.RoleFollower && standing >= 0:
			c := &r.notable[standing]
			if role == core.RolePreCandidate {
				c.campaigns++
			}
			c.to, c.term, c.asks = e.At, t.term, role == core.RolePreCandidate
			c.stood = c.stood || !c.asks
			return
		case role != core.RoleFollower:
			t.campaigns, t.asks, t.stood = 1, role == core.RolePreCandidate, role == core.RoleCandidate
		case led:
			t.text = fmt.Sprintf("%s steps down, because it has seen the later term %d.", who, t.term)
			if t.term == uint64(r.replicas[e.Replica].last.Term) {
				t.text = who + " steps down in its own term: it has lost contact with a majority, or it resigns."
			}
		default:
			return
		}
	case sim.TraceMembers:
		if e.Core == nil || e.Core.Status().Role != core.RoleLeader {
			return // Followers only replicate the change.
		}
		c := e.Core.Configuration()
		t.text = fmt.Sprintf("%s changes the membership with entry %d. %s", who, c.Index, membersText(&c))
	case sim.TraceSend, sim.TraceHeld, sim.TraceLost:
		if e.Message == nil || e.Message.Kind != core.KindTimeoutNow {
			return
		}
		t.text = fmt.Sprintf("%s asks replica %d to take over as leader (TimeoutNow).", who, e.Message.To)
		if n := len(r.notable); n > 0 && r.notable[n-1].text == t.text {
			return // The leader repeats the request until it succeeds.
		}
	case sim.TraceStart:
		if e.Field("boot") == 1 && e.Step == 0 {
			return
		}
		t.text = who + " starts."
		if e.Field("boot") > 1 {
			t.text = who + " restarts."
		}
	case sim.TraceDown:
		t.down, t.text = true, fmt.Sprintf("%s goes down (%s).", who, story.WhyDown(e))
		if r.healed > 0 && e.At == r.healed {
			t.text = who + " is stopped on purpose: the others must recover without it."
		}
	case sim.TraceFault:
		if n := len(r.notable); !e.Lasts && n > 0 && r.notable[n-1].down && r.notable[n-1].at == e.At {
			return // The previous line already shows its effect.
		}
		t.replica, t.text = -1, "Fault: "+story.FaultText(e)+"."
		if strings.HasSuffix(e.Detail, ", permanently") {
			t.text = "Permanent fault: " + story.FaultText(e) + "."
		}
	case sim.TraceFaultEnd:
		t.replica, t.text = -1, "Fault ends: "+story.FaultText(e)+"."
	case sim.TracePhase:
		if e.Field("phase") != 1 {
			return
		}
		r.healed = e.At
		t.text = "The recovery phase begins: from now on the cluster must make progress."
		if r.counts[sim.TraceFault] > 0 {
			t.text = "Fault injection stops. " + t.text
		}
	default:
		return
	}
	r.notable = append(r.notable, t)
	if len(r.notable) > 2*notableMax {
		r.notable = slices.Delete(r.notable, 0, notableMax)
	}
}

// Story returns the events that led to the failure, one sentence each, with its time. They are the causes of the step
// that failed, followed by the state of its replica. If no single step failed, as when a cluster does not recover, they
// are the timeline: the last elections and faults. Call Story only after the run has ended.
func (r *Recorder) Story() (all []string) {
	if told := r.causes.Tell(); told != nil {
		for _, e := range told.Events {
			all = append(all, fmt.Sprintf("%10s  %s", seconds(e.At), e.Text))
		}
		return append(all, told.State...)
	}

	lines, left := r.story()
	if f := r.failure; f != nil && f.Replica >= 0 && f.At <= r.until && f.Property != sim.PropertyNoPanic.Name { // A panic leaves a step half done.
		r.look()
		r.replica(f.Replica)
		lines = append(lines, r.changed(f.Replica, f.Step, f.At)...)
	}
	if left > 0 {
		all = append(all, fmt.Sprintf("(%d earlier events omitted)", left))
	}
	for _, l := range lines {
		all = append(all, fmt.Sprintf("%10s  %s", l.Seconds, l.Text))
	}
	return all
}

// membersText lists the voters and learners of a configuration.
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
		text += ". Learners (non-voting): " + list(c.Learners)
	}
	return text + "."
}

// leads reports whether the replica led before this step.
func (r *Recorder) leads(replica int) bool {
	return replica < len(r.replicas) && r.replicas[replica].last.Role == core.RoleLeader && r.replicas[replica].last.up
}

// standing returns the position of the replica's current series of elections in the timeline, if only unsuccessful
// elections have happened since. Otherwise it returns -1.
func (r *Recorder) standing(replica int) int {
	for i := len(r.notable) - 1; i >= 0 && r.notable[i].campaigns > 0; i-- {
		if r.notable[i].replica == replica {
			return i
		}
	}
	return -1
}

// story returns the last lines of the timeline, and the number of earlier lines.
func (r *Recorder) story() (lines []line, left int) {
	left = max(0, len(r.notable)-timelineLines)
	for _, t := range r.notable[left:] {
		switch {
		case t.campaigns > 1 && !t.stood:
			t.text = fmt.Sprintf("Replica %d starts %d pre-votes until %s, and never becomes a candidate.", t.replica+1, t.campaigns, seconds(t.to))
		case t.campaigns > 1:
			t.text = fmt.Sprintf("Replica %d asks for votes %d times until %s, and is not elected.", t.replica+1, t.campaigns, seconds(t.to))
		case t.asks:
			t.text = fmt.Sprintf("Replica %d starts a pre-vote for term %d.", t.replica+1, t.term+1)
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

// lastDone is how many of a replica's last actions the timeline shows.
const lastDone = 3

// done returns a replica's last actions up to a step: messages received, writes synced, and state machine tasks.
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
			text = fmt.Sprintf("Replica %d has synced its disk up to %s.", replica+1, strings.ReplaceAll(text, "=", " number "))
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

// changed returns a line that lists how a step changed a running replica, if it did.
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
	add("last entry (index@term)", b.Last, a.Last)
	add("commit index", b.Commit, a.Commit)
	add("applied index", b.Applied, a.Applied)
	if !b.up || !a.up || len(parts) == 0 {
		return nil
	}
	return []line{r.line(step, at, fmt.Sprintf("Replica %d, in term %d, changes %s.", replica+1, b.Term, strings.Join(parts, ", ")))}
}

func seconds(nanos uint64) string { return story.Seconds(nanos) }
