package check

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// misses has replica i report that its disk has lost the entries up to id.
func (w *fakeWorld) misses(i int, id core.EntryID) {
	w.cores[i].st.Missing = id
	w.disks[i].hard.Missing = id
	w.look(i)
}

// heldAcknowledgement returns the response of replica 1 to the entries 4 and 5, which are not on its disk. It has entered
// term 2 since.
func (w *fakeWorld) heldAcknowledgement() *core.Message {
	w.command(0, "x")
	w.command(0, "y")
	held := w.message(core.KindAppendEntriesResponse, 1, 0)
	held.AppendEntriesResponse.Match = 5
	w.term(1, 2, nobody)
	return held
}

// Each of these lies just outside an exemption.
var brokenNearExemptions = []breakage{
	{
		name: "an acknowledgement leaves at a change of term", property: PropertyDurableSent, replica: 1, values: []string{"up to 5"},
		breaks: func(w *fakeWorld) { w.send(w.heldAcknowledgement()) },
	},
	{
		name: "an acknowledgement before the replaced entries", property: PropertyDurableSent, replica: 1, values: []string{"up to 5"},
		breaks: func(w *fakeWorld) {
			held := w.heldAcknowledgement()
			w.c.OnSubmit(1, &replica.Write{Seq: 1, Truncate: 6})
			w.send(held)
		},
	},
	{
		name: "a former leader answers an unconfirmed read", property: PropertyReadsConfirmed, replica: 0, values: []string{"term 1"},
		breaks: func(w *fakeWorld) {
			q := w.c.OnRead(0, false)
			w.stepDown(0)
			w.answerRead(0, q)
		},
	},
	{
		name: "a leader answers an unconfirmed read of an earlier term", property: PropertyReadsConfirmed, replica: 0,
		values: []string{"term 1"},
		breaks: func(w *fakeWorld) {
			q := w.c.OnRead(0, false)
			w.stepDown(0)
			w.elect(0, 2, 1, 2)
			w.round(0, 9, 1, 2)
			w.answerRead(0, q)
		},
	},
	{
		name: "a former leader is acknowledged a later leader's entry", property: PropertyTrueMessages, replica: 2,
		values: []string{"4@2", "later term"},
		breaks: func(w *fakeWorld) {
			held := w.message(core.KindAppendEntriesResponse, 2, 0)
			held.AppendEntriesResponse.Match = 4
			w.elect(1, 2, 0, 2)
			w.replicate(1, 2)
			w.send(held)
		},
	},
	{
		name: "a leader makes a second change as it steps down", property: PropertyOneStep, replica: 0, spares: 2,
		values: []string{"5@1", "not committed"},
		breaks: func(w *fakeWorld) {
			w.change(0, confchange.AddLearner, 4)
			w.cores[0].st.Role, w.cores[0].st.Leader = core.RoleFollower, 0
			w.change(0, confchange.AddLearner, 5)
		},
	},
	{
		name: "a lease outlasts the leader's own ticks while clocks are faulty", property: PropertyLeaseValidity, replica: 0,
		values: []string{"has expired"},
		breaks: func(w *fakeWorld) {
			w.round(0, 1, 1, 2)
			w.cores[0].leased = true
			w.tick += 9
			w.look(0)
		},
	},
	{
		name: "an overtaken read request is granted at once", property: PropertyReadsConfirmed, replica: 0, values: []string{"term 1"},
		breaks: func(w *fakeWorld) {
			w.askRead(1, 0, 2)
			w.grantRead(0, 1, w.askRead(1, 0, 1))
		},
	},
	{
		name: "a replica that never had an entry counts for it", property: PropertyDurableCommit, replica: 0, values: []string{"4@1"},
		breaks: func(w *fakeWorld) {
			w.misses(1, core.EntryID{Term: core.TermUnknown})
			w.command(0, "x")
			w.sync(0)
			w.commit(0, 4)
		},
	},
	{
		name: "a vote for a candidate behind the missing entry", property: PropertyStickiness, replica: 1, values: []string{"4@1"},
		breaks: func(w *fakeWorld) {
			w.misses(1, core.EntryID{Term: 1, Index: 4})
			w.askVote(2, 1, true)
			w.grantPreVote(1, 2)
		},
	},
	{
		name: "no vote for a candidate with the missing entry", property: PropertyTrueMessages, replica: 1, values: []string{"without cause"},
		breaks: func(w *fakeWorld) {
			w.misses(1, core.EntryID{Term: 1, Index: 3})
			w.askVote(2, 1, true)
			w.refuseVote(1, 2, true, 2)
		},
	},
}

func TestExemptionsApplyAndAreCounted(t *testing.T) {
	for e, excused := range map[exempt.Exemption]func(w *fakeWorld){
		exempt.ReplacedAcknowledgement: func(w *fakeWorld) {
			held := w.heldAcknowledgement()
			w.c.OnSubmit(1, &replica.Write{Seq: 1, Truncate: 5})
			w.send(held)
		},
		exempt.MissingCopy: func(w *fakeWorld) {
			w.command(0, "x")
			w.sync(0)
			w.replicate(0, 1)
			w.disks[1].entries = w.disks[1].entries[:3]
			w.misses(1, core.EntryID{Term: 1, Index: 4})
			w.commit(0, 4)
		},
	} {
		t.Run(e.String(), func(t *testing.T) {
			w := settled(t, 3)
			excused(w)
			w.silent()
			if n := w.c.exemptions.Applied(e); n != 1 {
				t.Errorf("it has applied %d times, want once", n)
			}
		})
	}
}
