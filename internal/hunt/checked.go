package hunt

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/seaworthy-raft/seaworthy/internal/check/exempt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// Checked says how much a hunt's passes are worth: which of its drills have completed, and how often its checks were
// waived. The counts include the tiny runs of each seed. Each map is nil until it has an element.
type Checked struct {
	// Drills has the counts for each name of sim.Scenario.Drill that was drawn.
	Drills map[string]DrillCounts `json:"drills,omitempty"`
	// Exemptions counts how often each exemption from a check has applied; see sim.Tally.
	Exemptions map[string]uint64 `json:"exemptions,omitempty"`
}

// DrillCounts counts the runs that have drawn a drill, by sim.DrillOutcome.
type DrillCounts struct {
	Drawn     uint64 `json:"drawn"`     // the sum of the next three
	Skipped   uint64 `json:"skipped"`   // the drill did not begin
	Abandoned uint64 `json:"abandoned"` // it began, but has no verdict
	Completed uint64 `json:"completed"` // the cluster did in time what it was asked for
	// Reasons counts the skipped and the abandoned drills by their reason.
	Reasons map[string]uint64 `json:"reasons,omitempty"`
}

// addRun adds the counts of one run.
func (c *Checked) addRun(t *sim.Tally) {
	addCounts(&c.Exemptions, t.Exemptions.ByName())

	drill := DrillCounts{Drawn: 1, Reasons: map[string]uint64{t.Drill.Reason: 1}}
	switch t.Drill.Outcome {
	case sim.DrillSkipped:
		drill.Skipped = 1
	case sim.DrillAbandoned:
		drill.Abandoned = 1
	case sim.DrillCompleted:
		drill = DrillCounts{Drawn: 1, Completed: 1}
	default:
		return // the run has no drill
	}
	c.addDrills(t.Drill.Name, &drill)
}

// add adds the counts of other runs.
func (c *Checked) add(other *Checked) {
	addCounts(&c.Exemptions, other.Exemptions)
	for name, counts := range other.Drills {
		c.addDrills(name, &counts)
	}
}

func (c *Checked) addDrills(name string, counts *DrillCounts) {
	if c.Drills == nil {
		c.Drills = map[string]DrillCounts{}
	}
	sum := c.Drills[name]
	sum.add(counts)
	c.Drills[name] = sum
}

func (d *DrillCounts) add(other *DrillCounts) {
	d.Drawn += other.Drawn
	d.Skipped += other.Skipped
	d.Abandoned += other.Abandoned
	d.Completed += other.Completed
	addCounts(&d.Reasons, other.Reasons)
}

// addCounts adds counts to *sum, which it creates if necessary.
func addCounts(sum *map[string]uint64, counts map[string]uint64) {
	for name, n := range counts {
		if *sum == nil {
			*sum = map[string]uint64{}
		}
		(*sum)[name] += n
	}
}

// drillsText sums up the drills of all kinds in one line. It returns "" if none was drawn.
func (c *Checked) drillsText() string {
	var all DrillCounts
	for _, counts := range c.Drills {
		all.add(&counts)
	}
	if all.Drawn == 0 {
		return ""
	}
	return all.text()
}

func (d *DrillCounts) text() string {
	return fmt.Sprintf("%s drawn: %s skipped, %s abandoned, %s completed", humanize.Comma(int64(d.Drawn)),
		humanize.Comma(int64(d.Skipped)), humanize.Comma(int64(d.Abandoned)), humanize.Comma(int64(d.Completed)))
}

// writeDetails writes the counts of each kind of drill with their reasons, and those of each exemption.
func (c *Checked) writeDetails(b *strings.Builder) {
	if len(c.Drills) > 0 {
		b.WriteString("drills (with the reasons for those that did not complete)\n")
		for _, name := range slices.Sorted(maps.Keys(c.Drills)) {
			counts := c.Drills[name]
			fmt.Fprintf(b, "  %-10s %s\n", name, counts.text())

			mostFrequent := func(x, y string) int {
				return cmp.Or(cmp.Compare(counts.Reasons[y], counts.Reasons[x]), cmp.Compare(x, y))
			}
			for _, reason := range slices.SortedFunc(maps.Keys(counts.Reasons), mostFrequent) {
				fmt.Fprintf(b, "  %18s  %s\n", short(counts.Reasons[reason]), reason)
			}
		}
		b.WriteByte('\n')
	}

	if len(c.Exemptions) > 0 {
		b.WriteString("exemptions from checks (times applied, what each leaves undetected)\n")
		for e := range exempt.Count {
			fmt.Fprintf(b, "  %-33s %7s  %s\n", e, short(c.Exemptions[e.String()]), e.Undetected())
		}
		b.WriteByte('\n')
	}
}
