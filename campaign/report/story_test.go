package report

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/progress"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// What did not happen leaves no line in the story, so it has to be said.
func TestNobodyAskedForVotes(t *testing.T) {
	r := NewRecorder(nil)
	r.replica(2)
	r.healed, r.replicas[0].last.up, r.replicas[2].last.up = 1e9, true, true
	if got, want := r.leaderless(2e9), "r1, r3 ran without a leader, and never asked for votes"; !strings.HasPrefix(got, want) {
		t.Errorf("it says %q, want %q", got, want)
	}
}

// Elections at the beginning of the recovery are not why a cluster is stuck, whether the last leader has stayed or nobody was elected after it.
func TestEarlyElectionsAreNotBlamed(t *testing.T) {
	for _, until := range []uint64{9e9, 3e9} {
		r := NewRecorder(nil)
		r.healed = 1e9
		r.notes.done = []span{{kind: spanLeader, from: 1e9, to: 2e9}, {kind: spanLeader, from: 2e9, to: until}}
		if got := r.inVain(9e9); got != "" {
			t.Errorf("with a leader until %s it says %q", seconds(until), got)
		}
	}
}

func TestWhatTheLastStepChanged(t *testing.T) {
	r := NewRecorder(nil)
	r.replica(0)
	r.looks = []look{{step: 5, up: true, Status: core.Status{Vote: 1}}, {step: 9, up: true, Status: core.Status{Vote: 2}}}
	if got := r.changed(0, 9, 1e9); len(got) != 1 || !strings.HasSuffix(got[0].Text, "changes its vote from r1 to r2.") {
		t.Errorf("step 9: %v", got)
	}
	if got := r.changed(0, 7, 1e9); got != nil {
		t.Errorf("step 7: %v", got)
	}
}

// The first sentence has the right answer, if the model can tell it, and a version is called one.
func TestRightAnswerIsNamed(t *testing.T) {
	var h linearizability.History
	id := h.Call(3, 1, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("a"), Value: []byte("b")}))
	h.Wrote(id, 1)
	h.Return(id, 2, kv.AppendReply(nil, &kv.Reply{Status: kv.StatusNotFound}))
	r, err := linearizability.NewChecker(linearizability.KV{}).Points(&h)
	if err != nil {
		t.Fatal(err)
	}
	a := answersOf(linearizability.KV{}, &h, &r.Violation)
	if got, want := wrongText(&h, &r.Violation, a), "Client 3 got the answer “not found”, where “ok, version 1” would have been right"; got != want {
		t.Errorf("it says %q, want %q", got, want)
	}
}

func TestWhereAnswersDiffer(t *testing.T) {
	for _, want := range []answers{
		{Before: "not a number", Wrong: ", version 1"},
		{Before: "ok", Wrong: ` "12"`, Right: ` "13"`, After: ", version 4"},
		{Before: "ok a a", Right: " a"},
		{Wrong: "é", Right: "è"},
		{Before: "ok"},
	} {
		if got := compare(want.brief(want.Wrong), want.brief(want.Right)); *got != want {
			t.Errorf("%+v, want %+v", *got, want)
		}
	}
}

// The first sentence never quotes the same words as wrong and as right, nor an answer that nobody got.
func TestAnswersThatAreNotQuoted(t *testing.T) {
	long := strings.Repeat("key=value ", 20)
	if a := compare(long+"a", long+"b"); a.brief(a.Wrong) == a.brief(a.Right) {
		t.Errorf("both are %q", a.brief(a.Wrong))
	}
	var h linearizability.History
	put := kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("a")})
	unanswered, answered := h.Call(1, 1, put), h.Call(2, 2, put)
	h.Return(answered, 3, kv.AppendReply(nil, &kv.Reply{Status: kv.StatusNotFound}))
	for _, id := range []linearizability.OpID{unanswered, answered} {
		v := linearizability.Violation{Kind: linearizability.ViolationAnswer, First: id, Expected: "not found"}
		if a := answersOf(linearizability.KV{}, &h, &v); a != nil {
			t.Errorf("operation %d: %+v", id, *a)
		}
	}
}

func TestStateIsFoldedAway(t *testing.T) {
	if first, more := split("a rule is broken: {Term:1}"); first != "a rule is broken" || more != "{Term:1}" {
		t.Errorf("%q, and then %q", first, more)
	}
}

// An answer that was right once is told from one that never was.
func TestWhyAnAnswerIsWrong(t *testing.T) {
	for want, read := range map[string]kv.Reply{
		"would have been right before entry 1": {Status: kv.StatusNotFound},
		"it is not a stale one":                {Status: kv.StatusOK, Value: []byte("c"), Version: 1},
	} {
		var h linearizability.History
		put := h.Call(1, 1, kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("a"), Value: []byte("b")}))
		h.Wrote(put, 1)
		h.Return(put, 2, kv.AppendReply(nil, &kv.Reply{Status: kv.StatusOK, Version: 1}))
		get := h.Call(2, 3, kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("a")}))
		h.Wrote(get, 2)
		h.Return(get, 4, kv.AppendReply(nil, &read))
		r, err := linearizability.NewChecker(linearizability.KV{}).Points(&h)
		if err != nil {
			t.Fatal(err)
		}
		if got := whyWrong(&h, &r.Violation); !strings.Contains(got, want) {
			t.Errorf("it says %q, want %q", got, want)
		}
	}
}

// Who never gets beyond pre-votes has asked for no vote, and has raised no term.
func TestPreVotesAreNoVotes(t *testing.T) {
	for want, roles := range map[string][]core.Role{
		"who would vote for it, without standing for election": {core.RolePreCandidate, core.RoleFollower, core.RolePreCandidate},
		"asks for votes 2 times":                               {core.RolePreCandidate, core.RoleCandidate, core.RolePreCandidate},
	} {
		r := NewRecorder(nil)
		for _, role := range roles {
			r.tell(&sim.TraceEvent{Kind: sim.TraceRole, Words: [4]uint64{uint64(role)}})
		}
		if lines, _ := r.story(); len(lines) != 1 || !strings.Contains(lines[0].Text, want) {
			t.Errorf("%v: %v, want %q", roles, lines, want)
		}
	}
}

// Each place at which entries wait is named, and no other.
func TestWhatHoldsUpALeader(t *testing.T) {
	const nothing = "Every member that runs has acknowledged them all. Look at what the leader does next: with requests, and with what it owes others."
	for _, c := range []struct {
		change func(l *leadership, leader *look)
		want   string
	}{
		{func(*leadership, *look) {}, nothing},
		{func(_ *leadership, s *look) { s.Commit, s.Term = 8, 2 }, nothing}, // all are of an earlier term
		{func(_ *leadership, s *look) { s.Commit = 8 }, "A majority has acknowledged up to entry 9, and it has committed only up to 8."},
		{func(_ *leadership, s *look) { s.Persisted = 4 }, "Its disk has them only up to entry 4."},
		{func(_ *leadership, s *look) { s.Applied = 2 }, "Committed entries wait for state machines: r1 has applied 2 of 9."},
		{func(_ *leadership, s *look) { s.Commit, s.Applied = 10, 10 }, "r2 has them all, and knows of 9 of the 10 that are committed."},
		{func(l *leadership, _ *look) { l.peers[1].Lost = true }, "r2 counts for nothing, as its disk has lost entries."},
		{func(l *leadership, _ *look) {
			l.peers[1] = progress.Progress{ID: 2, Match: 3, Next: 4, State: progress.Replicate}
		}, "r2 has acknowledged 3 of them, and the leader has yet to send it entry 4."},
		{func(l *leadership, _ *look) {
			l.peers[1] = progress.Progress{ID: 2, Match: 3, State: progress.Snapshot, Stream: progress.Stream{Offset: 5, Size: 7}}
		}, "r2 has acknowledged 3 of them, and has 5 of the 7 bytes of a snapshot."},
	} {
		l := &leadership{id: 1, members: core.Configuration{Voters: []core.ReplicaID{1, 2}}, electionTicks: 10,
			peers: []progress.Progress{{ID: 1, Match: 9}, {ID: 2, Match: 9}}}
		looks := []look{{up: true}, {up: true}}
		s := &looks[0]
		looks[1].Commit, looks[1].Applied, s.Term, s.terms = 9, 9, 1, []core.EntryID{{Term: 1, Index: 1}}
		s.Last.Index, s.Persisted, s.Commit, s.Applied = 9, 9, 9, 9
		c.change(l, s)
		if got, want := l.holdsUp(looks, 0), "Replica 1 leads, with a log of 9 entries. "+c.want; got != want {
			t.Errorf("it says %q, want %q", got, want)
		}
	}
}
