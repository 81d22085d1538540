package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
)

// The timeline says little about a stuck cluster, because what matters is what did not happen. The functions in this
// file derive that from the final state of the run.

// leaderOf returns the running leader with the latest term, or -1.
func leaderOf(looks []look) int {
	leader := -1
	for i := range looks {
		if l := &looks[i]; l.up && l.Role == core.RoleLeader && (leader < 0 || l.Term > looks[leader].Term) {
			leader = i
		}
	}
	return leader
}

// whyStuck explains what is stalled after the last step of a run.
func (r *Recorder) whyStuck(step uint64) string {
	_, looks := r.looksAround(step)
	if leader := leaderOf(looks); leader < 0 {
		return r.electorates(looks)
	} else if l := r.leadership(leader, step); l != nil {
		return l.holdsUp(looks, leader)
	}
	return ""
}

// holdsUp follows the path of an entry from the leader's disk to the state machines, and names each stage that is
// waiting.
func (l *leadership) holdsUp(looks []look, leader int) string {
	st := &looks[leader]
	var waits []string
	add := func(format string, values ...any) { waits = append(waits, fmt.Sprintf(format, values...)) }
	if st.Persisted < st.Last.Index {
		add("Its disk has synced only up to entry %d.", st.Persisted)
	}
	for i := range l.peers {
		p := &l.peers[i]
		k := int(p.ID) - 1
		switch {
		case k == leader || k >= len(looks) || !looks[k].up || !l.members.Has(p.ID):
		case p.Lost || p.Missing:
			add("%s does not count toward a quorum, because its disk lost entries.", named(p.ID))
		case p.Match < st.Last.Index:
			add("%s has acknowledged %d of them, and %s.", named(p.ID), p.Match, l.sending(p))
		case looks[k].Commit < st.Commit:
			add("%s has all entries, but its commit index is %d and the leader's is %d.", named(p.ID), looks[k].Commit, st.Commit)
		}
	}
	// Entries of earlier terms are committed only with one of its own (paper §5.4.2).
	reached := l.reached()
	if st.Commit < reached && slices.ContainsFunc(st.terms, func(e core.EntryID) bool { return e.Term == st.Term && e.Index <= reached }) {
		add("A majority has acknowledged up to entry %d, but the leader has committed only up to %d.", reached, st.Commit)
	}
	var unapplied []string
	for i := range looks {
		if m := &looks[i]; m.up && m.Applied < m.Commit {
			unapplied = append(unapplied, fmt.Sprintf("r%d has applied %d of %d", i+1, m.Applied, m.Commit))
		}
	}
	if len(unapplied) > 0 {
		add("Committed entries wait for state machines: %s.", strings.Join(unapplied, ", "))
	}
	if l.members.IsJoint() {
		add("It has not left the joint configuration of entry %d.", l.members.Index)
	}
	if st.Successor != 0 {
		add("It waits for %s to take over.", named(st.Successor))
	}
	if len(waits) == 0 {
		add("Every running member has acknowledged all entries. Look at how the leader handles new requests, and at the messages that it should send.")
	}
	return fmt.Sprintf("Replica %d leads, with a log of %d entries. %s", leader+1, st.Last.Index, strings.Join(waits, " "))
}

// sending describes the state of replication to a lagging peer.
func (l *leadership) sending(p *core.Progress) string {
	text := fmt.Sprintf("the leader has yet to send it entry %d", p.Next)
	switch {
	case p.State == core.ProgressSnapshot:
		text = fmt.Sprintf("has %d of the %d bytes of a snapshot", p.Stream.Offset, p.Stream.Size)
	case p.State == core.ProgressProbe && p.ProbeSent:
		text = "gets no more until it has answered the probe that the leader sent last"
	case p.State == core.ProgressProbe:
		text = fmt.Sprintf("the leader has yet to probe its log at entry %d", p.Next)
	case p.Next > p.Match+1:
		text = fmt.Sprintf("the leader has sent up to entry %d and waits for acknowledgements", p.Next-1)
	}
	if p.QuietTicks >= l.electionTicks {
		text += "; it has not responded for at least an election timeout"
	}
	return text
}

// electorates lists the voters according to each running replica's configuration.
func (r *Recorder) electorates(looks []look) string {
	var texts []string
	holders := map[string][]string{}
	for i := range looks {
		if !looks[i].up || r.replicas[i].core == nil {
			continue
		}
		members := r.replicas[i].core.Configuration()
		text := "No members."
		if len(members.Voters) > 0 {
			text = membersText(&members)
		}
		if !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
		holders[text] = append(holders[text], fmt.Sprintf("r%d (up to %v)", i+1, looks[i].Last))
	}
	if len(texts) == 0 {
		return ""
	}
	why := "A voter without a leader must start an election. It needs a majority of the voters in its own configuration, and no replica votes for a log that is behind its own."
	for _, text := range texts {
		why += fmt.Sprintf(" According to the log of %s: %s", strings.Join(holders[text], ", "), text)
	}
	return why
}

// stranded explains why members lag in a stuck cluster that has a leader. It returns timeline lines with the last
// messages between the leader and each lagging member, and a sentence for the headline if the leader has stopped
// sending to one of them.
func (r *Recorder) stranded(step uint64) (lines []line, sentence string) {
	_, looks := r.looksAround(step)
	leader := leaderOf(looks)
	if leader < 0 || r.replicas[leader].core == nil {
		return nil, ""
	}
	members := r.replicas[leader].core.Configuration()
	for i := range looks {
		if l := &looks[i]; i == leader || !l.up || !members.Has(l.ID) || l.Applied >= looks[leader].Last.Index {
			continue
		}
		if e, ok := r.latest[way{i, leader, true}]; ok {
			lines = append(lines, r.line(e.step, e.at, fmt.Sprintf("Replica %d answers replica %d for the last time: %s.", i+1, leader+1, e.text)))
		}
		silent := fmt.Sprintf(" Replica %d leads, and has sent replica %d neither entries nor heartbeats", leader+1, i+1)
		e, ok := r.latest[way{leader, i, false}]
		if !ok {
			sentence = silent + "."
			continue
		}
		lines = append(lines, r.line(e.step, e.at, fmt.Sprintf("Replica %d, as leader, sends to replica %d for the last time: %s.", leader+1, i+1, e.text)))
		if e.at < (r.healed+r.at)/2 { // The second half of the recovery phase is long enough for many heartbeats.
			sentence = silent + " since " + seconds(e.at) + "."
			lines = append(lines, r.line(step, r.at, fmt.Sprintf("Replica %d has not tried again, although a leader must keep sending heartbeats to every member, even without a response.", leader+1)))
		}
	}
	return append(lines, r.acknowledged(leader, step)...), sentence
}

// leaderChurn returns a sentence about the leaders elected in the recovery phase of a stuck cluster. It returns ""
// unless there were several, none lasted, and the churn continued into the second half of the phase.
func (r *Recorder) leaderChurn(now uint64) string {
	led, longest, last := 0, uint64(0), uint64(0)
	for _, s := range r.notes.until(now) {
		if s.kind == spanLeader && s.from >= r.healed {
			led++
			longest, last = max(longest, s.to-s.from), max(last, s.to)
		}
	}
	if half := (now - r.healed) / 2; r.healed == 0 || led < 2 || longest > half || last < now-half {
		return ""
	}
	return fmt.Sprintf(" %d leaders were elected, and none stayed for longer than %s.", led, seconds(longest))
}

// leaderless describes a cluster without a leader: which replica led last, and which replicas did or did not campaign
// in the recovery phase.
func (r *Recorder) leaderless(now uint64) string {
	last, asked := span{replica: -1}, map[int]bool{}
	for _, s := range r.notes.until(now) {
		if s.kind == spanLeader && s.to >= last.to {
			last = s
		}
		if s.kind == spanCandidate && s.to >= r.healed {
			asked[s.replica] = true
		}
	}
	text := "there was no leader"
	if last.replica >= 0 {
		text += fmt.Sprintf("; r%d was the last one, until %s", last.replica+1, seconds(last.to))
	}
	var stood, silent []string
	for i := range r.replicas {
		switch name := fmt.Sprintf("r%d", i+1); {
		case asked[i]:
			stood = append(stood, name)
		case r.replicas[i].last.up:
			silent = append(silent, name)
		}
	}
	switch {
	case r.healed == 0 || len(silent)+len(stood) == 0:
	case len(stood) == 0:
		text = fmt.Sprintf("%s ran without a leader, and never asked for votes in the recovery phase; %s", strings.Join(silent, ", "), text)
	case len(silent) == 0:
		text += fmt.Sprintf("; in the recovery phase, %s tried to be elected", strings.Join(stood, ", "))
	default:
		text += fmt.Sprintf("; in the recovery phase, %s tried to be elected, and %s did not", strings.Join(stood, ", "), strings.Join(silent, ", "))
	}
	return text
}
