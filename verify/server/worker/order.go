package worker

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// Consecutive plans of plan.Draw repeat the common forms of steps long before they reach the rare ones. A short hunt
// may take them in another order. It is a permutation within blocks of seeds, so a long hunt runs the same plans.
const (
	// blockSeeds makes the usual first seeds, such as 1 and 100,001, begin a block.
	blockSeeds = 1000
	// chosenSeeds is how many plans at the beginning of a block are chosen for their novelty. Later choices add little.
	chosenSeeds = 100
)

// orders maps the first seed of a block to a func() []uint16, which returns the result of rarestFirst.
var orders sync.Map

// DrawRarest is like plan.Draw, for a hunt that begins with the rarest plans. It is safe for concurrent use.
func DrawRarest(seed uint64) *plan.Plan {
	position := (seed - 1) % blockSeeds
	first := seed - position
	order, _ := orders.LoadOrStore(first, sync.OnceValue(func() []uint16 { return rarestFirst(first) }))

	p := plan.Draw(first + uint64(order.(func() []uint16)()[position]))
	p.Seed = seed
	return p
}

// rarestFirst orders the plans of the block that begins with a seed, and returns their offsets from it. Each position
// keeps its family, so that short hunts divide their time as long ones do.
func rarestFirst(first uint64) []uint16 {
	type candidate struct {
		offset   uint16
		family   string
		features []int
	}
	numbers := map[string]int{}
	block := make([]candidate, blockSeeds)
	for i := range block {
		p := plan.Draw(first + uint64(i))
		block[i] = candidate{offset: uint16(i), family: p.Family}
		for _, name := range features(p) {
			if numbers[name] == 0 {
				numbers[name] = len(numbers) + 1
			}
			block[i].features = append(block[i].features, numbers[name])
		}
	}

	// A feature is worth a quarter as much each time that it has been chosen.
	worth := slices.Repeat([]int{1 << 16}, len(numbers)+1)
	for i := range chosenSeeds {
		best, most := i, 0
		for j := i; j < len(block); j++ {
			sum := 0
			for _, f := range block[j].features {
				sum += worth[f]
			}
			if sum > most && block[j].family == block[i].family {
				best = j
				most = sum
			}
		}

		block[i], block[best] = block[best], block[i]
		for _, f := range block[i].features {
			worth[f] /= 4
		}
	}

	order := make([]uint16, len(block))
	for i, c := range block {
		order[i] = c.offset
	}
	return order
}

// features names what a plan exercises, in sorted order: its kinds of step with their forms, the moments at which they are
// aimed, the limits that it lowers and the options that it sets.
func features(p *plan.Plan) []string {
	all := slices.Collect(maps.Keys(p.Limits))
	for _, s := range p.Steps {
		kind := string(s.Kind)
		if p.Groups > 0 { // other code handles it
			kind += " of groups"
		}
		all = append(all, kind, "on "+string(s.On))
		for form := range strings.FieldsSeq(s.Form) {
			all = append(all, kind+" "+form)
		}
	}
	for field, value := range reflect.ValueOf(p.Options).Fields() {
		if !value.IsZero() {
			all = append(all, "option "+field.Name)
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}
