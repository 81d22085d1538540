package report

import (
	"cmp"
	_ "embed" // for the parts of the page
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/sim"
	"github.com/seaworthy-raft/seaworthy/sim/check"
)

var (
	//go:embed page.html
	pageHTML string
	//go:embed page.css
	pageCSS string
	//go:embed page.js
	pageJS string

	pageTemplate = template.Must(template.New("page").Parse(pageHTML))
)

// Run is a run to be explained.
type Run struct {
	Result *sim.Result
	// Verdict and Failure are those of Result, or others if only a second run showed what is wrong. Failure is nil if the run passed.
	Verdict string
	Failure *sim.Failure
	// Recorder has heard every event of the run.
	Recorder *Recorder
	// Commands repeat the run, show more of it, or make it smaller.
	Commands []Command
	// Made says which program made the run.
	Made string
	// Fate is nil unless it is known.
	Fate *Fate
}

// Fate says when a failing run was lost: see package fate.
type Fate struct {
	Sentence string // names the decision
	Step     uint64 // in which it was taken; zero: there is none
	Tries    int    // runs from each place
	Places   []struct{ Decisions, Failed int }
}

// Command is a command to be copied, and what it does.
type Command struct{ What, Text string }

// page is what page.html shows.
type page struct {
	Title    string
	Sentence string // the verdict
	Passed   bool
	Seed     uint64
	Verdict  string
	Property string
	Meaning  string
	Detail   string
	More     string // of the detail, if it is long
	Why      string // as far as it follows from the run
	Who      string
	When     string
	Found    string // when that was noticed, if later
	Step     uint64
	Commands []Command
	Story    []line
	StoryOut int
	Fate     *Fate
	Strip    strip
	Replicas []standing
	Clients  clients
	Counts   []count
	Marks    []count
	Faults   []count
	Scenario string
	Made     string
	Left     []string
	CSS      template.CSS
	JS       template.JS
	Data     template.JS
}

// standing is the state of a replica in the step in which the run went wrong.
type standing struct {
	Name, Role, Vote, Leader, Last string
	Term, Commit, Applied          uint64
	Hit                            bool
}

// count is how often something was seen.
type count struct {
	Name  string
	Count string
}

// Write writes the page. The same run gives the same bytes.
func Write(w io.Writer, run *Run) error {
	r, rec, f := run.Result, run.Recorder, run.Failure
	rec.finish()
	p := &page{
		Seed: r.Seed, Verdict: run.Verdict, Passed: f == nil, Commands: run.Commands, Made: run.Made, Fate: run.Fate,
		Title: fmt.Sprintf("seed %d: %s", r.Seed, run.Verdict), Scenario: strings.TrimSpace(r.Scenario.String()),
		CSS: template.CSS(pageCSS), JS: template.JS(pageJS),
	}
	until, failed := r.SimulatedNanos, uint64(0)
	p.Step = rec.stepAt(until)
	if f != nil {
		p.Property, p.Meaning = f.Property, f.Meaning
		p.Title += ", " + f.Property
		p.Detail, p.More = split(f.Detail)
		if f.Replica >= 0 {
			rec.replica(f.Replica) // nothing may have happened to it before
		}
		if f.At != 0 { // two runs that differ do so at no particular time
			until = cmp.Or(f.To, f.At)
			failed = until
			p.locate(f, rec.stepAt(until))
		}
	}
	p.Replicas, p.Who = rec.standings(p.Step, f, run.Verdict == sim.Liveness.String())
	p.Story, p.StoryOut = rec.story()
	if f != nil && f.Replica >= 0 {
		p.Story = slices.Concat(p.Story, rec.done(f.Replica, p.Step), rec.changed(f.Replica, p.Step, until), rec.acknowledged(f.Replica, p.Step))
	}
	p.Strip = rec.strip(r.SimulatedNanos, failed)
	p.Clients = rec.clients(r, until)
	for i := range p.Clients.Rows {
		p.Clients.Rows[i].Step = rec.stepAt(p.Clients.Rows[i].called)
	}
	p.Sentence, p.Why = sentence(run, p.Clients.What), p.Clients.Why
	if f != nil && f.Replica >= 0 {
		p.Why = cmp.Or(p.Why, rec.committedAlone(f.Replica, p.Step))
	}
	if r.Verdict == sim.Liveness && r.Failure.Replica < 0 {
		lines, silence := rec.stranded(p.Step)
		p.Story = append(p.Story, lines...)
		inVain := rec.inVain(r.Failure.At)
		p.Sentence += cmp.Or(inVain, silence)
		if p.Why = rec.whyStuck(p.Step); inVain != "" {
			p.Why = "Elections succeed, and each leader is gone before the cluster has recovered. The story below says what ends each term."
		}
	}
	slices.SortStableFunc(p.Story, func(a, b line) int { return cmp.Compare(a.Step, b.Step) })
	p.Who = strings.Join(append(p.Clients.Who, p.Who), "; ")
	p.counts(r, rec)
	p.Left = rec.leftOut(&p.Strip)
	p.Data = template.JS(rec.data(p.Step, r.SimulatedNanos))
	return pageTemplate.Execute(w, p)
}

// locate says when it went wrong. step is the last one by then.
func (p *page) locate(f *sim.Failure, step uint64) {
	p.Step = step
	if f.To == 0 || f.To >= f.At {
		p.Step = f.Step
		p.When = fmt.Sprintf("%s of virtual time, step %d", seconds(f.At), p.Step)
		return
	}
	p.When = fmt.Sprintf("between %s and %s of virtual time, up to step %d", seconds(f.From), seconds(f.To), p.Step)
	p.Found = fmt.Sprintf("The clients' history is judged when the run is over; that was at %s.", seconds(f.At))
}

// sentence says in plain words what went wrong, where and when. what is what the clients could notice.
func sentence(run *Run, what string) string {
	f := run.Failure
	if f == nil {
		return "Nothing went wrong: every check held until the end of the run."
	}
	when, hit := seconds(cmp.Or(f.To, f.At))+" into the run", fmt.Sprintf("Replica %d", f.Replica+1)
	violated := fmt.Sprintf("“%s” was violated", f.Property)
	if words, _ := split(f.Detail); len(words) <= headlineBytes && !strings.Contains(words, "\n") {
		violated = strings.TrimPrefix(words, strings.ToLower(hit)+": ")
	}
	switch run.Verdict {
	case sim.Safety.String():
		if f.Replica >= 0 {
			return fmt.Sprintf("%s broke a rule, %s: %s.", hit, when, violated)
		}
		return fmt.Sprintf("A rule was broken, %s: %s.", when, violated)
	case sim.Linearizability.String():
		return fmt.Sprintf("%s, %s.", cmp.Or(what, "The clients got wrong answers, which no single copy of the data could have given"), when)
	case sim.Liveness.String():
		if f.Replica >= 0 {
			return fmt.Sprintf("%s did not do what it owes others, %s: %s.", hit, when, violated)
		}
		return fmt.Sprintf("The cluster got stuck: %s.", violated)
	case sim.Panic.String():
		if f.Replica >= 0 {
			return fmt.Sprintf("The program panicked while it did the work of replica %d, %s.", f.Replica+1, when)
		}
		return "The program panicked, " + when + "."
	case sim.Unknown.String():
		return "The check of the clients' history gave up before it had a verdict."
	}
	return "The same decisions made two different runs, so nothing that a run says can be relied on."
}

// headlineBytes is how long a detail may be that is told in the first sentence.
const headlineBytes = 160

// Bounds of the evidence: lines at the top of the page, and bytes in all.
const (
	detailLines    = 8
	detailBytesMax = 50_000
)

// split returns what of the evidence is shown at once, and the rest, which all fields of a state belong to.
func split(detail string) (first, more string) {
	detail = strings.TrimRight(clip(detail, detailBytesMax), "\n")
	if words, state, ok := strings.Cut(detail, ": {"); ok && !strings.Contains(words, "\n") {
		return words, "{" + state
	}
	lines := strings.Split(detail, "\n")
	n := min(len(lines), detailLines)
	return strings.Join(lines[:n], "\n"), strings.Join(lines[n:], "\n")
}

// stepAt returns the last step by that time, or 0 if the list does not go back so far.
func (r *Recorder) stepAt(nanos uint64) uint64 {
	for i := len(r.events) - 1; i >= 0; i-- {
		if r.events[i].at <= nanos {
			return r.events[i].step
		}
	}
	return 0
}

// looksAround returns the state of all replicas before a step, and after it.
func (r *Recorder) looksAround(step uint64) (before, after []look) {
	before, after = slices.Clone(r.folded), slices.Clone(r.folded)
	for i := range r.looks {
		if l := &r.looks[i]; l.step <= step {
			after[l.replica] = *l
			if l.step < step {
				before[l.replica] = *l
			}
		}
	}
	return before, after
}

// standings returns the state of all replicas after a step, and in words whom the failure is about: also those that are behind, if the cluster is
// stuck.
func (r *Recorder) standings(step uint64, f *sim.Failure, stuck bool) (all []standing, who string) {
	before, looks := r.looksAround(step)
	var leaders, behind []string
	highest := core.Index(0)
	for i := range looks {
		highest = max(highest, looks[i].Commit)
	}
	for i := range looks {
		l := &looks[i]
		s := standing{Name: fmt.Sprintf("r%d", i+1), Hit: f != nil && f.Replica == i, Role: notRunning}
		if l.up {
			s.Role, s.Term, s.Vote, s.Leader = l.role(), uint64(l.Term), named(l.Vote), named(l.Leader)
			s.Last, s.Commit, s.Applied = l.Last.String(), uint64(l.Commit), uint64(l.Applied)
			if l.Role == core.RoleLeader && !s.Hit {
				leaders = append(leaders, fmt.Sprintf("r%d led term %d", i+1, l.Term))
			}
			if l.Commit < highest && stuck {
				behind = append(behind, fmt.Sprintf("r%d knew of %d of %d committed entries", i+1, l.Commit, highest))
			}
		}
		if !l.up && stuck && l.step != 0 {
			behind = append(behind, fmt.Sprintf("r%d was down", i+1))
		}
		if s.Hit {
			who = fmt.Sprintf("replica %d (%s", i+1, s.Role)
			if l.up {
				who += fmt.Sprintf(" in term %d", l.Term)
			}
			if b := &before[i]; b.up && b.Role == core.RoleLeader && l.Role != core.RoleLeader {
				who += fmt.Sprintf("; until this step it led term %d", b.Term)
			}
			who += ")"
		}
		all = append(all, s)
	}
	if len(leaders) == 0 && (f == nil || f.Replica < 0 || looks[f.Replica].Role != core.RoleLeader) {
		leaders = []string{"nobody led"}
		if stuck && f.Replica < 0 { // otherwise one replica is to blame, which may have led until this step
			leaders, behind = []string{r.leaderless(f.At)}, slices.DeleteFunc(behind, func(s string) bool { return !strings.HasSuffix(s, "was down") })
		}
	}
	parts := append(leaders, behind...)
	if who != "" {
		parts = slices.Insert(parts, 0, who)
	}
	return all, strings.Join(parts, "; ")
}

// notRunning is the role of a replica without a process.
const notRunning = "not running"

func named(id core.ReplicaID) string {
	if id == 0 {
		return "–"
	}
	return fmt.Sprintf("r%d", id)
}

// counts fills in what was checked and seen, and how often.
func (p *page) counts(r *sim.Result, rec *Recorder) {
	add := func(name string, n uint64) { p.Counts = append(p.Counts, count{name, grouped(n)}) }
	n := &rec.counts
	add("steps, after each of which the state of the replicas was checked", r.Steps)
	add("messages, checked against the state and the disk of their sender", n[sim.TraceSend]+n[sim.TraceHeld]+n[sim.TraceLost])
	add("of them received, and checked against what was sent", n[sim.TraceDeliver])
	add("writes to disks, checked against the log before", n[sim.TraceSubmit])
	add("tasks of state machines, checked against the other replicas", n[sim.TraceTask])
	add("answers to clients, checked against what was applied", n[sim.TraceAnswer])
	add("operations of clients, in a history that is checked at the end", uint64(r.Operations))
	add("of them acknowledged", uint64(r.Acknowledged))
	add("changes of leader", uint64(r.LeaderChanges))
	add("snapshots installed", uint64(r.SnapshotsInstalled))
	add("power losses that took something", uint64(r.UnsyncedLost))
	for m, n := range r.Marks {
		if n > 0 {
			p.Marks = append(p.Marks, count{check.MarkNames[m], grouped(uint64(n))})
		}
	}
	for k, n := range r.Faults {
		if n > 0 {
			p.Faults = append(p.Faults, count{sim.FaultNames[k], grouped(n)})
		}
	}
}

// grouped formats n with its digits in groups of three.
func grouped(n uint64) string {
	text := strconv.FormatUint(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// leftOut says what the page does not show because there is too much of it.
func (r *Recorder) leftOut(s *strip) []string {
	var left []string
	if r.dropped > 0 {
		left = append(left, fmt.Sprintf("%s events before step %d are not in the list", grouped(uint64(r.dropped)), r.events[0].step))
	}
	if r.left > 0 {
		left = append(left, fmt.Sprintf("%s events after the failure are not in the list", grouped(uint64(r.left))))
	}
	if s.Left > 0 {
		left = append(left, fmt.Sprintf("%s faults and roles are not in the overview", grouped(uint64(s.Left))))
	}
	return left
}

// data returns what page.js reads: the events, and how the state of the replicas changed, as JSON that does no harm
// within HTML.
func (r *Recorder) data(step, end uint64) string {
	b := fmt.Appendf(nil, `{"step":%d,"end":%d,"replicas":%d,"kinds":[`, step, end/1e3, len(r.replicas))
	var kinds []sim.TraceKind
	for i := range r.events {
		if !slices.Contains(kinds, r.events[i].kind) {
			kinds = append(kinds, r.events[i].kind)
		}
	}
	for i, k := range kinds {
		b = fmt.Appendf(b, "%s%q", comma(i), k.String())
	}
	// step, microseconds, replica, kind, text (0: that of the message sent), peer, position of the event in which it was sent (-1: none)
	b = append(b, "],\n\"events\":["...)
	for i := range r.events {
		e := &r.events[i]
		sent := e.sent - r.dropped - 1
		b = fmt.Appendf(b, "%s\n[%d,%d,%d,%d,", comma(i), e.step, e.at/1e3, e.replica, slices.Index(kinds, e.kind))
		if sent >= 0 && r.events[sent].text == e.text {
			b = append(b, '0')
		} else {
			b = append(b, quoted(e.text)...)
		}
		if e.peer != 0 {
			b = fmt.Appendf(b, ",%d", e.peer-1)
			if sent >= 0 {
				b = fmt.Appendf(b, ",%d", sent)
			}
		}
		b = append(b, ']')
	}
	// step, replica, role (0: down), term, vote, leader, first, last, committed, applied, persisted, snapshot, where terms begin in the
	// log (absent: as before)
	b = append(b, "],\n\"looks\":["...)
	terms := make([][]core.EntryID, len(r.replicas))
	for i, l := range slices.Concat(r.folded, r.looks) {
		b = fmt.Appendf(b, "%s\n[%d,%d", comma(i), l.step, l.replica)
		if l.up {
			b = fmt.Appendf(b, ",%q,%d,%d,%d,%d,%d,%d,%d,%d,%d", l.role(), l.Term, l.Vote, l.Leader, l.First, l.Last.Index, l.Commit, l.Applied, l.Persisted, l.Snapshot.Index)
			if !slices.Equal(terms[l.replica], l.terms) || terms[l.replica] == nil {
				terms[l.replica] = l.terms
				b = append(b, ",["...)
				for j, t := range l.terms {
					b = fmt.Appendf(b, "%s%d,%d", comma(j), t.Index, t.Term)
				}
				b = append(b, ']')
			}
		}
		b = append(b, ']')
	}
	return string(append(b, "]}"...))
}

func comma(i int) string {
	if i == 0 {
		return ""
	}
	return ","
}

// quoted returns s as JSON, in which nothing can end a script.
func quoted(s string) []byte {
	text, err := json.Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("report: a string is no JSON: %v", err))
	}
	return text
}
