package calls

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/deep"
)

// leadWithShown keeps only the failure's differences that cause wrong replies, if it has any, so that the headline names
// one. fieldLines lists the others.
func (x *explainer) leadWithShown(findings []*finding) {
	if len(x.differences) == 0 {
		return
	}
	var shown []deep.Difference
	for _, d := range deep.DifferingFields(x.f.wantState.node, x.f.gotState.node) {
		i := slices.IndexFunc(findings, func(f *finding) bool { return isShown(f) && f.Covers(d) })
		if i >= 0 {
			shown = append(shown, d.Difference)
			x.wrongReply = cmp.Or(x.wrongReply, findings[i].wrongReply)
		}
	}
	if len(shown) > 0 {
		x.differences = shown[:min(len(shown), differencesMax)]
	}
}

// fieldLines lists the findings of a survey, and says how to ignore those that no reply shows.
func (x *explainer) fieldLines(findings []*finding) (lines []string) {
	headings := map[role]string{
		roleShown:     "Clients can see these:",
		roleSuspected: "These differ when a reply is wrong, so clients may see them:",
		roleUnseen:    "No reply that the test has tried shows these:",
	}
	var unseen []deep.FieldDifference
	for i, f := range findings {
		if i == 0 || f.role != findings[i-1].role {
			lines = append(lines, headings[f.role])
		}
		line := fmt.Sprintf("  %s: %s instead of %s, after %s", cmp.Or(f.Path, "the state"), f.B, f.A, f.method)
		if w := f.wrongReply; w != nil {
			line += fmt.Sprintf("; replicas answer %s with %s and with %s", x.subject.Text(w.input), Quote(w.got), Quote(w.want))
		}
		lines = append(lines, line)
		if f.role == roleUnseen {
			unseen = append(unseen, f.FieldDifference)
		}
	}
	return append(lines, x.ignoreAdvice(unseen)...)
}

// knowsWrongReply reports whether the failure is a wrong reply, or any other run for this report has had one.
func (x *explainer) knowsWrongReply() bool {
	return x.f.isWrongReply() || x.effect != nil || x.wrongReply != nil || x.otherWrongReply
}

// ignoreAdvice says how to ignore fields that differ, or why that would be wrong.
func (x *explainer) ignoreAdvice(fields []deep.FieldDifference) []string {
	patterns := patternsOf(fields)
	if len(patterns) == 0 {
		return nil
	}

	// The mistake behind a wrong reply may also damage data that no reply shows, as when Restore merges into two maps. A user
	// who fixed one map and ignored the other would get a pass. After the fix, the next report lists what still differs.
	if x.knowsWrongReply() {
		return wrap("Ignore nothing yet: replicas also give different replies, and the same mistake may damage data that no " +
			"reply shows. Fix the replies first, and run the test again.")
	}

	it := "it"
	if len(fields) > 1 {
		it = "them all"
	}
	sample, s := x.sample(patterns)
	switch {
	case x.kind == kindIncomplete && s != nil && s.usable && s.err == nil && len(x.subject.ownBytes(s)) == 0:
		return wrap(fmt.Sprintf("Do not ignore %s: %s writes nothing, even after %d entries.", it, x.subject.Names.Write, s.at))
	case sample.failure == nil && !sample.changesData():
		return wrap("Do not list " + it + " in Spec.Ignore: that would hide all the data that the commands have changed.")
	}
	return x.subject.ignoreLines(fields)
}

func patternsOf(fields []deep.FieldDifference) (patterns []string) {
	for _, f := range fields {
		patterns = append(patterns, f.Patterns...)
	}
	return patterns
}

// ignoreLines returns the line for the Spec that ignores the fields, with its conditions.
func (s *Subject) ignoreLines(fields []deep.FieldDifference) []string {
	it := "it"
	if len(fields) > 1 {
		it = "each"
	}
	own := s.Ignore[:len(s.Ignore)-len(s.coverage.local)] // The line replaces the one that the Spec has.
	lines := []string{
		"If " + it + " is a cache, a statistic or a scratch buffer, list it in Spec.Ignore; replies are still compared:",
		fmt.Sprintf("  Ignore: %#v,", slices.Concat(own, patternsOf(fields))),
	}
	inElements := func(f deep.FieldDifference) bool {
		return !strings.HasPrefix(f.Path, f.Field) || !strings.HasSuffix(strings.Join(f.Patterns, ""), f.Field)
	}
	if slices.ContainsFunc(fields, inElements) {
		lines = append(lines, "That hides a field in every element, so it is wrong if any element has data there.")
	}
	return lines
}

// sample returns a run that ignores more fields and has more commands than a shrunk script, and a snapshot of its last
// state, which may be nil.
func (x *explainer) sample(ignore []string) (*Run, *snapshot) {
	script := Script{Log: x.original.log[:min(len(x.original.log), shortLogMax)], RepliesOnly: true}
	if x.subject.Command != nil {
		script.Log = RandomLog(x.subject, x.dog, rand.New(rand.NewPCG(9, 10)), shortLogMax, 0)
	}
	// Higher indexes tell the applied index from a count of commands. But a command that depends on the past may name one.
	if x.subject.Command != nil && !x.subject.Stateful {
		script = script.reindexed(func(i int) core.Index { return firstIndex + core.Index(i) })
	}
	script.Steps = []Step{
		{Op: OpSnapshot, Replica: 1, Index: script.last(), Snapshot: 1},
		{Op: OpWrite, Replica: 1, Snapshot: 1},
	}

	r := NewRun(x.subject, x.dog)
	r.detail = true
	r.lens = &lens{ignore: ignore, statesOnly: true}
	r.play(script)
	return r, r.snapshots[1]
}

// changesData reports whether the reference has changed any compared field but its applied index.
func (r *Run) changesData() bool {
	const changesMax = 64
	for at := 1; at < len(r.results); at++ {
		for _, d := range deep.Diff(r.results[at-1].state.node, r.results[at].state.node, changesMax) {
			if d.B != fmt.Sprint(r.log[at-1].Index) {
				return true
			}
		}
	}
	return false
}
