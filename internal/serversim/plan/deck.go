package plan

import (
	"cmp"
	"fmt"
	"hash/crc64"
	"math/rand/v2"
	"slices"
	"strings"
)

// A short hunt has a few dozen plans, and there are more than sixty kinds of step. Independent draws would repeat some kinds
// and leave out a third of the others. Families, kinds and forms are therefore dealt, as from a deck of cards: consecutive
// seeds get consecutive cards.

// deal returns card n of an endless sequence, and how many equal cards precede it. Each pass through the deck has every
// element as often as its weight says, at even distances. name tells decks apart.
func deal[T any](name string, n uint64, from []T, weight func(T) int) (element T, earlier uint64) {
	var size uint64
	for _, e := range from {
		size += uint64(weight(e))
	}
	pass := n / size
	r := randomFor(name, pass)

	type card struct {
		element      int
		place, count uint64
	}
	var deck []card
	for i, e := range from {
		copies, phase := uint64(weight(e)), uint64(r.Uint32())
		for j := range copies {
			deck = append(deck, card{element: i, place: (j<<32 + phase) / copies, count: pass*copies + j})
		}
	}
	slices.SortStableFunc(deck, func(a, b card) int { return cmp.Compare(a.place, b.place) })

	dealt := deck[n%size]
	return from[dealt.element], dealt.count
}

func randomFor(name string, n uint64) *rand.Rand {
	return rand.New(rand.NewPCG(n, crc64.Checksum([]byte(name), crc64.MakeTable(crc64.ISO))))
}

// A dealer deals the kinds of step of one plan.
type dealer struct {
	plan *Plan
	// turn counts the earlier plans of the family.
	turn  uint64
	forms map[Kind]string
}

// rows deals different rows of the given classes: at least one, and mean on average. A plan has only a few kinds of step,
// so that each combination of them meets often.
func (d *dealer) rows(mean uint64, classes ...Class) (rows []*Row) {
	name := fmt.Sprint(d.plan.Family, classes)
	firstCard := func(turn uint64) uint64 { return turn*mean + randomFor("hands of "+name, turn).Uint64N(mean) }
	weight := func(row *Row) int {
		if !slices.Contains(classes, row.Class) {
			return 0
		}
		return d.plan.weight(row)
	}

	for n, end := firstCard(d.turn), firstCard(d.turn+1); n != end; n++ {
		row, earlier := deal(name, n, Table, weight)
		if !slices.Contains(rows, row) {
			rows = append(rows, row)
			d.forms[row.Kind] = row.dealForm(name, earlier)
		}
	}
	return rows
}

// dealForm returns the value of Step.Form for a row that has been dealt n times before.
func (row *Row) dealForm(deck string, n uint64) string {
	var names []string
	for i, c := range row.Forms {
		form, _ := deal(fmt.Sprint(deck, row.Kind, i), n, c, func(f Form) int { return f.Weight })
		names = append(names, form.Name)
	}
	return strings.Join(names, " ")
}

// assignForms gives the first step of each kind the form that was dealt with it.
func (d *dealer) assignForms() {
	for i, s := range d.plan.Steps {
		if form, dealt := d.forms[s.Kind]; dealt {
			d.plan.Steps[i].Form = form
			delete(d.forms, s.Kind)
		}
	}
}
