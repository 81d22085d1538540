package calls

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/deep"
)

// A doubt describes a difference that may be harmless. Only the user can tell, so the test fails all the same.
type doubt struct {
	title string   // replaces the kind of bug in the headline, if it is not empty
	text  string   // says when the difference is a bug, and how to leave it out otherwise
	code  []string // lines for the Spec
}

// doubt returns the zero value if the failure is plainly a bug. visible says that a reply shows the states' difference.
func (x *explainer) doubt(visible bool) doubt {
	f := x.f
	switch {
	case x.subject.ByDigest || x.script.has(OpPause):
	case x.kind == kindShared || x.kind == kindAliased || x.kind == kindRetained || x.kind == kindRetainsEntries:
	case f.symptom == replyDiffers || f.symptom == answerDiffers:
		if reordered(f.got, f.want) {
			return x.replyOrderDoubt(f.method)
		}
	case f.symptom != stateDiffers || len(x.differences) == 0 || visible:
	case !x.subject.ByQueries:
		return x.stateDoubt()
	case deep.EqualBut(f.gotState.node, f.wantState.node, reordered):
		return x.replyOrderDoubt(x.subject.Names.Query)
	}
	return doubt{}
}

// reordered reports whether two texts have the same bytes in another order, other than within one number.
func reordered(a, b []byte) bool {
	const movedMin = 3 // Two elements with nothing between them are more likely a coincidence.
	from, to := differingRange(a, b)
	if len(a) != len(b) || to-from < movedMin || strings.Trim(string(a[from:to]), "0123456789.") == "" {
		return false
	}
	return slices.Equal(slices.Sorted(slices.Values(a[from:to])), slices.Sorted(slices.Values(b[from:to])))
}

const encodedMaps = "Protobuf, gob, msgpack and some JSON encoders write a map in random order."

func (x *explainer) replyOrderDoubt(method string) (d doubt) {
	if x.subject.SnapshotAdvice != "" { // The library encodes the replies of a service.
		return d
	}
	if x.kind == kindNondeterministic || x.kind == kindQueryVaries {
		d.title = "replies differ only in order"
	}
	d.text = "Only if clients depend on the order: both replies have the same bytes, in another order. " + encodedMaps +
		" To leave the order out, test a wrapper that embeds the state machine, and whose " + method + " decodes the " +
		"reply, sorts any unordered list, and encodes it again with encoding/json, which sorts maps. Spec.Ignore and " +
		"Spec.State do not apply to replies."
	return d
}

// stateDoubt is for a difference between states that no reply has shown.
func (x *explainer) stateDoubt() (d doubt) {
	opening := "No reply that the test has tried shows this difference. "
	if f := x.wrongReply; f != nil {
		opening = fmt.Sprintf("Probably: in a longer run, one replica answers %s with %s, and another with %s. ",
			x.subject.Text(f.input), Quote(f.got), Quote(f.want))
	}
	got, want := x.f.gotState.node, x.f.wantState.node
	switch {
	case deep.EqualButOrder(got, want):
		d.title = "states differ only in order"
		d.text = opening + "The lists have the same elements, so it is a bug only if their order matters. If they are " +
			"used as sets, have Spec.State return sorted copies."
	case deep.EqualButZeros(got, want):
		d.title = "states differ only in zero entries"
		d.text = opening + "One map has a zero or empty value where the other has no entry, so it is a bug only if your " +
			"code tells those apart, as len and range do. If not, delete an entry when it becomes zero, or have " +
			"Spec.State return a copy without such entries."
	case x.kind == kindNondeterministic && deep.EqualBut(got, want, reordered):
		d.title = "states differ only in order"
		d.text = opening + "The values have the same bytes, so it is a bug only if their order matters. " + encodedMaps +
			" To leave the order out, have Spec.State return the decoded values."
	default:
		d.text = opening + "It is a bug if your program reads that value, or a later command depends on it. If only " +
			"the layout of a tree, a heap or another container differs, have Spec.State return its contents."
	}
	if x.kind != kindNondeterministic && x.kind != kindIncomplete { // The other kinds say more than such a title.
		d.title = ""
	}

	if x.wrongReply == nil && x.subject.Query == nil && x.subject.Command != nil {
		d.text += " Without Spec.Query, the test sees only the replies to commands, which often do not show lost data."
	}
	d.code = x.ignoreAdvice()
	return d
}

// ignoreAdvice says how to ignore the fields that differ, or why that would be wrong.
func (x *explainer) ignoreAdvice() []string {
	const fieldsMax = 8
	var fields []string
	inElements := false
	for _, d := range deep.Diff(x.f.wantState.node, x.f.gotState.node, fieldsMax) {
		fields = append(fields, d.Field)
		inElements = inElements || !strings.HasPrefix(d.Path, d.Field)
	}

	sample, s := x.sample()
	switch {
	case x.kind == kindIncomplete && s != nil && s.usable && s.err == nil && len(x.subject.ownBytes(s)) == 0:
		return wrap(fmt.Sprintf("Do not ignore it: %s writes nothing, even after %d entries.", x.subject.Names.Write, s.at))
	case slices.Contains(fields, ""):
		return nil
	case sample.failure == nil && !sample.changesOtherThan(fields):
		return wrap("Do not list it in Spec.Ignore: that would hide all the data that the commands have changed.")
	}

	lines := []string{
		"If it is a cache, a statistic or a scratch buffer, list it in Spec.Ignore; replies are still compared:",
		fmt.Sprintf("  Ignore: %#v,", fields),
	}
	if inElements {
		lines = append(lines, "That hides the field in every element, so it is wrong if any element has data there.")
	}
	return lines
}

// sample returns a run with more commands than a shrunk script has, and a snapshot of its last state, which may be nil.
func (x *explainer) sample() (*Run, *snapshot) {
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
	r.play(script)
	return r, r.snapshots[1]
}

// changesOtherThan reports whether the reference has changed anything but those fields and its applied index.
func (r *Run) changesOtherThan(fields []string) bool {
	const changesMax = 64
	for at := 1; at < len(r.results); at++ {
		for _, d := range deep.Diff(r.results[at-1].state.node, r.results[at].state.node, changesMax) {
			listed := slices.ContainsFunc(fields, func(field string) bool { return strings.HasPrefix(d.Field+".", field+".") })
			if !listed && d.B != fmt.Sprint(r.log[at-1].Index) {
				return true
			}
		}
	}
	return false
}
