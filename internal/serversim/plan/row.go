package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A Row describes one kind of step. Drawing, validation and README.md's tables follow from the rows, and package
// serversim has one function for each.
type Row struct {
	Kind Kind
	// About is a sentence for the manual.
	About string
	Class Class
	// Weight is how often the kind is drawn, relative to the others of its class. DenseWeight replaces it in a dense plan,
	// where all classes compete, and GroupWeight in a plan with Groups. A plan without Groups cannot have a kind whose
	// Weight is zero, unless that is ShortOnly, nor a plan with Groups one whose GroupWeight is zero.
	Weight, DenseWeight, GroupWeight int
	// NoGroups is the reason why GroupWeight is zero.
	NoGroups string
	// Forms are the independent choices among the ways to carry the step out.
	Forms  []Choice
	Target Target
	// Impairs says which machines need not serve during a fault. A procedure decides that as it goes.
	Impairs Reach
	// Harmless is set if the step may be part of a plan without faults.
	Harmless bool
	// Aimable is set if the fault takes effect at once, so that it can wait for a moment.
	Aimable bool
	// Causes lists the rare moments that the step brings about, at which other faults are then aimed.
	Causes []Moment
	// Late is set if the step silences the clients, or waits for the last fault, and so should not hold up the others.
	Late bool
	// Alone is set if the procedure runs after the clients and all other steps have ended, whatever its time is.
	Alone bool
	// Prompt is set if the procedure does not wait for others in a short plan, but begins on time like a fault.
	Prompt bool
	// ShortOnly is set if only a short plan can have the step, whose weights are then zero.
	ShortOnly bool
	// Throughout is set if the step is drawn to last as long as the clients run.
	Throughout bool
	// StoreOnly is set if a program of package service cannot carry the step out.
	StoreOnly bool
	// Version is the lowest Plan.OldVersion with which the step works.
	Version uint32
	// Limits names those that a plan with this step lowers together, unless it lowers none.
	Limits []string
	// Needs, if not nil, gives a drawn plan the settings without which the step would do little or nothing.
	Needs func(*rand.Rand, *Plan)
}

// Class says how a step is drawn and scheduled.
type Class int

const (
	// A Fault begins on time, and overlaps with everything else.
	Fault Class = iota
	// A Procedure is the work of an operator, who does one at a time in each cluster or group.
	Procedure
	// A LongProcedure is a procedure that costs so much that a plan has it only once.
	LongProcedure
)

// Target says what Step.Target selects.
type Target int

// The targets. Without Groups, a machine has one replica.
const (
	Machine Target = iota
	Replica        // of any one group
	Group
	Everything
)

// Reach is a set of machines.
type Reach int

// The sets of machines.
const (
	NoMachine Reach = iota
	ItsMachine
	AllMachines
)

// Values of Row.Version.
const (
	historyVersion = 2 // the store has a history ID; a service always has one
	currentVersion = oldVersionMax + 1
)

// A Choice is a set of forms of which a step has exactly one. That is the first, unless Step.Form names another.
type Choice []Form

// A Form is a way to carry out a step. Its name is unique within its row.
type Form struct {
	Name   string
	Weight int
}

// oneOf returns a choice among equally frequent forms.
func oneOf(names ...string) (c Choice) {
	for _, name := range names {
		c = append(c, Form{name, 1})
	}
	return c
}

// Names returns the names of the forms.
func (c Choice) Names() (names []string) {
	for _, f := range c {
		names = append(names, f.Name)
	}
	return names
}

var (
	// Table has all rows. It must not be modified.
	Table []*Row
	// Faults and Procedures list the kinds that a plan without Groups can have.
	Faults, Procedures []Kind
)

func add(row Row) Kind {
	Table = append(Table, &row)
	switch {
	case row.Weight == 0:
	case row.Class == Fault:
		Faults = append(Faults, row.Kind)
	default:
		Procedures = append(Procedures, row.Kind)
	}
	return row.Kind
}

// RowOf returns the row of a kind, or nil.
func RowOf(k Kind) *Row {
	i := slices.IndexFunc(Table, func(row *Row) bool { return row.Kind == k })
	if i < 0 {
		return nil
	}
	return Table[i]
}

// choiceOf returns the position of the choice that has a form, or -1.
func (row *Row) choiceOf(form string) int {
	return slices.IndexFunc(row.Forms, func(c Choice) bool { return slices.Contains(c.Names(), form) })
}

// formsOf returns the form that a valid step has in each of its choices.
func formsOf(s Step) (forms []string) {
	row := RowOf(s.Kind)
	for _, c := range row.Forms {
		forms = append(forms, c[0].Name)
	}
	for form := range strings.FieldsSeq(s.Form) {
		forms[row.choiceOf(form)] = form
	}
	return forms
}

// Is reports whether a valid step has a form. It panics if the step's row lacks that form.
func Is(s Step, form string) bool {
	i := RowOf(s.Kind).choiceOf(form)
	if i < 0 {
		panic(fmt.Sprintf("the step %s has no form %q", s.Kind, form))
	}
	return formsOf(s)[i] == form
}

// Name returns the kind and the forms of a valid step.
func Name(s Step) string {
	forms := formsOf(s)
	if len(forms) == 0 {
		return string(s.Kind)
	}
	return fmt.Sprintf("%s (%s)", s.Kind, strings.Join(forms, ", "))
}

// DrawForm returns a value for Step.Form.
func (row *Row) DrawForm(r *rand.Rand) string {
	var names []string
	for _, c := range row.Forms {
		names = append(names, weighted(r, c, func(f Form) int { return f.Weight }).Name)
	}
	return strings.Join(names, " ")
}

// checkForm returns an error unless text is a valid Step.Form.
func (row *Row) checkForm(text string) error {
	var choices [][]string
	for _, c := range row.Forms {
		choices = append(choices, c.Names())
	}

	chosen := make([]bool, len(choices))
	for form := range strings.FieldsSeq(text) {
		i := row.choiceOf(form)
		if i < 0 || chosen[i] {
			return fmt.Errorf("%s cannot have the form %q; name at most one from each of the lists %v", row.Kind, text, choices)
		}
		chosen[i] = true
	}
	return nil
}
