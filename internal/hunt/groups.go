package hunt

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/seaworthy-raft/seaworthy/internal/hunt/shrink"
)

// FailureGroup holds the failures that share a fingerprint, and so probably one bug.
type FailureGroup struct {
	Verdict  string   `json:"verdict"`  // as in SeedLine
	Property string   `json:"property"` // the violated property
	Seeds    []uint64 `json:"seeds"`    // in the order of the hunt
	// Repeat is the command that repeats the first of them.
	Repeat string `json:"repeat"`
}

// groupSeedsShown is how many seeds of a group are shown as text.
const groupSeedsShown = 10

// Groups groups failures by fingerprint. The largest group comes first, and ties keep their order of occurrence.
func Groups(failed []*Outcome) []FailureGroup {
	groups := []FailureGroup{}
	var fingerprints []string
	for _, o := range failed {
		i := slices.Index(fingerprints, o.Fingerprint())
		if i < 0 {
			i, fingerprints = len(groups), append(fingerprints, o.Fingerprint())
			groups = append(groups, FailureGroup{Verdict: o.Verdict, Property: o.Property(), Repeat: o.Repeat()})
		}
		groups[i].Seeds = append(groups[i].Seeds, o.Seed)
	}
	slices.SortStableFunc(groups, func(a, b FailureGroup) int { return len(b.Seeds) - len(a.Seeds) })
	return groups
}

// Property returns the name of the violated property, or "".
func (o *Outcome) Property() string {
	if o.Failure == nil {
		return ""
	}
	return o.Failure.Property
}

// Fingerprint returns what failures of one kind have in common; see shrink.Fingerprint.
func (o *Outcome) Fingerprint() string { return shrink.Fingerprint(o.Verdict, o.Failure) }

// BriefText returns one line about a failure of a kind that was already shown in full.
func (o *Outcome) BriefText(st Style) string {
	text := fmt.Sprintf("seed %d  %s: %s, as before", o.Seed, st.bad(o.Verdict), o.Property())
	if o.Folder != "" {
		text += "; written to " + o.Folder
	}
	return text + "\n"
}

// GroupsText describes each group in two lines; it is "" if there are no groups.
func GroupsText(groups []FailureGroup, st Style) string {
	var b strings.Builder
	for i := range groups {
		g := &groups[i]
		var seeds []string
		for _, seed := range g.Seeds[:min(len(g.Seeds), groupSeedsShown)] {
			seeds = append(seeds, seedText(seed))
		}
		more := ""
		if n := len(g.Seeds) - len(seeds); n > 0 {
			more = fmt.Sprintf(" and %d more", n)
		}
		fmt.Fprintf(&b, "%s %s: %s failed: %s%s\n  %s\n",
			st.bad(g.Verdict), g.Property, english.Plural(len(g.Seeds), "seed", ""), strings.Join(seeds, ", "), more, g.Repeat)
	}
	return b.String()
}
