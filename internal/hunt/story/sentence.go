package story

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// A sentence mentions at most listedMax messages, writes or answers, and quotes at most quotedBytesMax of a request.
const (
	listedMax      = 3
	quotedBytesMax = 60
)

// lateNanos is the time in flight from which a sentence says when a message was sent.
const lateNanos = 20e6

func storedText(replicas []int, entry string) string {
	slices.Sort(replicas)
	replicas = slices.Compact(replicas)
	if len(replicas) == 1 {
		return fmt.Sprintf("%s has %s on its disk.", name(replicas[0]), entry)
	}
	return fmt.Sprintf("%s have %s on their disks.", listReplicas(replicas), entry)
}

// sentence returns the text of a fact: for a turn, its input and then its effects.
func (f *fact) sentence() string {
	t := f.turn
	if t == nil {
		return f.text
	}

	var parts []string
	if input := t.inputText(); input != "" && (!t.elects() || f.rank == deciding) {
		parts = append(parts, input)
	}
	if t.runs() {
		parts = slices.Concat(parts, f.roleEffects(), t.logEffects(f.rank == deciding || t.changesSnapshot()))
	}
	if f.writes && !t.stops() && len(t.writes) > 0 {
		parts = append(parts, "submits "+writesText(t.writes))
	}
	if len(parts) == 1 && len(f.shows) == 0 { // What it sends is its only effect.
		parts = append(parts, sendsText(t.sent)...)
	}
	parts = append(parts, sendsText(f.shows)...)
	if f.rank == deciding {
		for _, a := range t.answers[:min(len(t.answers), listedMax)] {
			if a.applied && a.call.reply != "" {
				a.text += " with " + quoted(a.call.reply)
			}
			parts = append(parts, a.text)
		}
		parts = append(parts, t.reports...)
	}

	switch n := len(parts); {
	case n == 0:
		return name(t.replica) + " lets a tick pass."
	case n == 1 && f.rank == deciding && t.message != nil && !t.changes():
		return name(t.replica) + " " + parts[0] + ", and neither answers nor changes its role or log."
	case n == 1:
		return name(t.replica) + " " + parts[0] + "."
	default:
		return name(t.replica) + " " + strings.Join(parts[:n-1], ", ") + ", and " + parts[n-1] + "."
	}
}

// inputText describes the input of a turn. It is empty for a tick that starts no election.
func (t *turn) inputText() string {
	e := &t.input
	switch e.Kind {
	case sim.TraceTick:
		if t.changesRole() {
			return "times out"
		}
	case sim.TraceDeliver:
		return t.receiptText()
	case sim.TraceDurable:
		return "syncs " + writesText(t.synced)
	case sim.TraceBatch:
		return "proposes the commands that it has gathered"
	case sim.TraceHostCall:
		return "gets a call of " + e.Detail + " from its host"
	case sim.TraceFault:
		return "learns that a sync has failed"
	case sim.TraceTask:
		return taskText(e)
	case sim.TraceRequest:
		return requestText(e, t.call)
	case sim.TraceAsk:
		return askText(e)
	case sim.TraceSettings:
		return fmt.Sprintf("gets new settings (election timeout %d ticks, heartbeat %d)", e.Field("election"), e.Field("heartbeat"))
	case sim.TraceDown:
		text := "goes down (" + WhyDown(e) + ")"
		if len(t.writes) > 0 {
			text += " before it has synced " + writesText(t.writes)
		}
		return text
	case sim.TraceStart:
		verb := "restarts"
		if t.before.ID == 0 {
			verb = "starts"
		}
		s := &t.after
		text := fmt.Sprintf("%s with term %d, vote %s, %s", verb, s.Term, nameOf(s.Vote), s.logText())
		if s.members != t.before.members {
			text += ", " + s.members
		}
		return text
	}
	return ""
}

func (t *turn) receiptText() string {
	m := t.message
	text := fmt.Sprintf("receives %s from %s", m.text, name(m.from))
	if t.repeated {
		text += " again"
	}
	if m.sentAt != 0 && t.at-m.sentAt >= lateNanos {
		text += " (sent at " + Seconds(m.sentAt) + ")"
	}
	return text
}

func taskText(e *sim.TraceEvent) string {
	index := e.Field("index")
	switch replica.TaskKind(e.Field("task")) {
	case replica.TaskApply:
		if n := e.Field("work"); n > 1 && n <= index {
			return fmt.Sprintf("applies entries %d to %d", index-n+1, index)
		}
		return fmt.Sprintf("applies entry %d", index)
	case replica.TaskRestore:
		return fmt.Sprintf("gives its state machine the snapshot at %d to restore", index)
	case replica.TaskQuery:
		return "queries its state machine"
	case replica.TaskSnapshot:
		return fmt.Sprintf("takes a snapshot at %d", index)
	}
	return "saves a snapshot"
}

func requestText(e *sim.TraceEvent, c *call) string {
	kind := "command"
	if e.Field("read") != 0 {
		kind = "read"
	}
	text := fmt.Sprintf("receives a %s from %s", kind, word(e, "client"))

	what := quoted(strings.TrimSuffix(c.text, " -> ?"))
	if c.reply != "" {
		what += "; the client gets " + quoted(c.reply)
	}
	if what != "" {
		text += " (" + what + ")"
	}
	return text
}

// quoted returns as much of a request or a reply as fits into a sentence.
func quoted(text string) string {
	text, _, _ = strings.Cut(text, "\n")
	if len(text) > quotedBytesMax {
		return strings.ToValidUTF8(text[:quotedBytesMax], "") + "…"
	}
	return text
}

func askText(e *sim.TraceEvent) string {
	what := e.Detail
	if what == "" {
		what = word(e, "request")
	}
	if target := e.Field("target"); target != 0 {
		what += " to " + nameOf(core.ReplicaID(target))
	}
	return "receives the operator's request (" + what + ")"
}

// roleEffects describes how a turn changes the role, the term, the vote and the leadership transfer of its replica.
func (f *fact) roleEffects() (parts []string) {
	t := f.turn
	before, after := &t.before, &t.after
	switch {
	case t.elects():
		parts = append(parts, fmt.Sprintf("is elected leader of term %d by %s", after.Term, listReplicas(f.voters)))
	case before.Role == core.RoleLeader && after.Role != core.RoleLeader:
		parts = append(parts, fmt.Sprintf("steps down to %v in term %d", after.Role, after.Term))
	case after.Role != before.Role || (after.Role == core.RoleCandidate && after.Term != before.Term):
		parts = append(parts, fmt.Sprintf("becomes %v in term %d", after.Role, after.Term))
	case after.Term != before.Term:
		parts = append(parts, fmt.Sprintf("moves from term %d to term %d", before.Term, after.Term))
	}

	if t.votes() && after.Vote != after.ID {
		parts = append(parts, "votes for "+nameOf(after.Vote))
	}
	if after.Term == before.Term && after.Vote == 0 && before.Vote != 0 {
		parts = append(parts, "clears its vote for "+nameOf(before.Vote))
	}

	switch {
	case after.Successor == before.Successor:
	case after.Successor != 0:
		parts = append(parts, "begins a leadership transfer to "+nameOf(after.Successor))
	default:
		parts = append(parts, "ends its transfer to "+nameOf(before.Successor))
	}
	if after.Halted != before.Halted {
		parts = append(parts, fmt.Sprintf("halts (%v)", after.Halted))
	}
	return parts
}

// logEffects describes how a turn changes the log of its replica, with its snapshot, configuration and commit index.
// compacts says whether to mention that too.
func (t *turn) logEffects(compacts bool) (parts []string) {
	before, after := &t.before, &t.after
	if t.changesSnapshot() {
		parts = append(parts, fmt.Sprintf("adopts the snapshot %v", after.Snapshot))
	}

	agreed := after.agreed(before)
	if agreed < before.Last.Index {
		parts = append(parts, "removes "+before.entriesText(agreed+1))
	}
	if first := max(agreed+1, after.First); first <= after.Last.Index {
		parts = append(parts, "appends "+after.entriesText(first))
	}
	if after.First > before.First && compacts {
		parts = append(parts, fmt.Sprintf("drops the entries up to %d from memory", after.First-1))
	}
	if t.changesMembers() {
		parts = append(parts, fmt.Sprintf("uses the configuration %v (%s)", after.Configuration, after.members))
	}

	if after.Persisted > before.Persisted {
		parts = append(parts, fmt.Sprintf("counts its log as synced up to %d", after.Persisted))
	}
	if after.Commit < before.Commit {
		parts = append(parts, fmt.Sprintf("lowers its commit index from %d to %d", before.Commit, after.Commit))
	}
	if after.Commit > before.Commit {
		if id := after.entry(after.Commit); id.Term != 0 {
			parts = append(parts, fmt.Sprintf("commits up to %v", id))
		} else {
			parts = append(parts, fmt.Sprintf("commits up to %d", after.Commit))
		}
	}
	return parts
}

// entriesText names the entries from first to the end of the log.
func (s *state) entriesText(first core.Index) string {
	if first == s.Last.Index {
		return s.Last.String()
	}
	return fmt.Sprintf("%v..%v", s.entry(first), s.Last)
}

// writesText describes the latest of some writes.
func writesText(writes []write) string {
	var all []string
	if earlier := len(writes) - listedMax; earlier > 0 {
		all = append(all, fmt.Sprintf("%d more", earlier))
		writes = writes[earlier:]
	}
	for _, w := range writes {
		all = append(all, fmt.Sprintf("write %d [%s]", w.seq, w.text))
	}
	if len(all) == 0 {
		return "its disk"
	}
	return list(all)
}

// sendsText describes the first of some messages. Equal ones to several peers count as one.
func sendsText(messages []*message) []string {
	var texts, sends []string
	for _, m := range messages {
		if !slices.Contains(texts, m.text) && len(texts) < listedMax {
			texts = append(texts, m.text)
		}
	}
	for _, text := range texts {
		var peers []int
		for _, m := range messages {
			if m.text == text && !slices.Contains(peers, m.to) {
				peers = append(peers, m.to)
			}
		}
		sends = append(sends, text+" to "+listReplicas(peers))
	}
	if len(sends) == 0 {
		return nil
	}
	return []string{"sends " + strings.Join(sends, ", then ")}
}
