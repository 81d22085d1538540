package check

import (
	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// writeHardState makes replica i submit a write with the hard state h.
func (w *fakeWorld) writeHardState(i int, h core.HardState) {
	w.c.OnSubmit(i, &replica.Write{Seq: 1, HardState: h, HardStateSet: true})
}

// reportsMissing has replica 1 tell leader 0 in its second boot that it misses entries. The leader then records p.
func (w *fakeWorld) reportsMissing(p core.Progress) {
	m := w.message(core.KindAppendEntriesResponse, 1, 0)
	m.Boot = 2
	m.AppendEntriesResponse.Missing = true
	w.receive(m)

	p.ID, p.Missing = 2, true
	w.cores[0].peers = []core.Progress{p}
	w.c.OnEvent(0, core.Event{Kind: core.EventEntriesMissing, Replica: 2})
}

// In each of these, a replica believes or records something false about a disk.
var brokenDurability = []breakage{
	{
		name: "a commit index is written before its entry is durable", property: PropertyTrueDurability, replica: 0,
		values: []string{"commit index 4", "3@1"},
		breaks: func(w *fakeWorld) { w.writeHardState(0, core.HardState{Term: 1, Vote: 1, Commit: 4}) },
	},
	{
		name: "missing entries are forgotten", property: PropertyTrueDurability, replica: 1, values: []string{"5@1", "3@1"},
		breaks: func(w *fakeWorld) {
			w.misses(1, end(1, 5))
			w.writeHardState(1, core.HardState{Term: 1, Vote: 1})
		},
	},
	{
		name: "a repair is confirmed too early", property: PropertyTrueDurability, replica: 1, values: []string{"5@1", "3@1"},
		breaks: func(w *fakeWorld) {
			w.c.OnCorrupted(1, end(1, 5))
			w.c.OnCorrupted(1, end(1, 3))
			w.misses(1, core.EntryID{Term: core.TermUnknown})
			response := w.message(core.KindAppendEntriesResponse, 1, 0)
			response.Boot = 2
			w.send(response)
			m := w.heartbeat(0, 1, 3)
			m.AppendEntries.Found = 2
			w.receive(m)
			w.writeHardState(1, core.HardState{Term: 1, Vote: 1})
		},
	},
	{
		name: "a lost disk is not recorded", property: PropertyTrueDurability, replica: 1, values: []string{"knows that its disk was lost"},
		breaks: func(w *fakeWorld) {
			w.cores[1].st.Lost = true
			w.writeHardState(1, core.HardState{Term: 1, Vote: 1})
		},
	},
	{
		name: "the notice of a lost disk is ignored", property: PropertyTrueDurability, replica: 1, values: []string{"has told it"},
		breaks: func(w *fakeWorld) {
			m := w.heartbeat(0, 1, 3)
			m.AppendEntries.Lost = true
			w.receive(m)
			w.look(1)
		},
	},
	{
		name: "an acknowledged entry vanishes in a restart", property: PropertyTrueDurability, replica: 1, values: []string{"up to 4", "3@1"},
		breaks: func(w *fakeWorld) {
			w.command(0, "x")
			w.replicate(0, 1)
			w.disks[1].entries = w.disks[1].entries[:3]
			w.powerLoss(1)
			w.restart(1)
			w.look(1)
		},
	},
	{
		name: "an entry counts as durable while it is written", property: PropertyTrueDurability, replica: 0, values: []string{"4@1"},
		breaks: func(w *fakeWorld) {
			w.append(0, core.EntryCommand, "x")
			w.c.OnSubmit(0, &replica.Write{Seq: 1, Entries: w.cores[0].entries[3:]})
			w.look(0)
		},
	},
	{
		name: "a term counts as durable while it is written", property: PropertyTrueDurability, replica: 1, values: []string{"term 2", "term 1"},
		breaks: func(w *fakeWorld) {
			w.cores[1].st.Term, w.cores[1].st.Vote, w.cores[1].st.Leader = 2, 0, 0
			w.writeHardState(1, core.HardState{Term: 2})
			w.look(1)
		},
	},
	{
		name: "a leader still counts on missing entries", property: PropertyTrueDurability, replica: 0, values: []string{"durable up to 3"},
		breaks: func(w *fakeWorld) {
			w.c.OnCorrupted(1, end(1, 3))
			w.reportsMissing(core.Progress{MissingBoot: 2, Match: 3})
		},
	},
	{
		name: "a report counts for a later boot", property: PropertyTrueDurability, replica: 0, values: []string{"boot 2", "boot 3"},
		breaks: func(w *fakeWorld) {
			w.c.OnCorrupted(1, end(1, 3))
			w.reportsMissing(core.Progress{MissingBoot: 3})
		},
	},
	{
		name: "an intact disk is reported to miss entries", property: PropertyTrueEvents, replica: 0, values: []string{"lost nothing"},
		breaks: func(w *fakeWorld) { w.reportsMissing(core.Progress{MissingBoot: 2}) },
	},
	{
		name: "a chunk's response acknowledges an uncommitted entry", property: PropertyTrueMessages, replica: 1, values: []string{"only up to 3"},
		breaks: func(w *fakeWorld) {
			w.command(0, "x")
			w.follow(0, 1)
			m := w.message(core.KindInstallSnapshotResponse, 1, 0)
			m.InstallSnapshotResponse.Match = 4
			w.send(m)
		},
	},
}
