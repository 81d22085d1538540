package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// A fact is one line of the baseline, "item: description". The item contains no colon followed by a space.
type fact struct {
	item, description string
}

func (f fact) String() string { return f.item + ": " + f.description }

// A surface is what the current code provides in one section of the API.
type surface struct {
	facts []fact
	// implied holds facts that are true but not recorded, such as weaker forms of recorded ones.
	implied []fact
	// satisfies reports whether the current description of an item satisfies a different released one. It may be nil.
	satisfies func(current, released string) bool
	// explain describes a released fact that does not hold, given the current descriptions of its item. It may be nil.
	explain func(released fact, current []string) string
}

func (s *surface) add(item, description string) { s.facts = append(s.facts, fact{item, description}) }
func (s *surface) imply(item, description string) {
	s.implied = append(s.implied, fact{item, description})
}

// incompatibilities describes each released fact that no longer holds.
func incompatibilities(released []fact, current surface) []string {
	descriptions := map[string][]string{}
	for _, f := range slices.Concat(current.facts, current.implied) {
		descriptions[f.item] = append(descriptions[f.item], f.description)
	}
	var problems []string
	for _, f := range released {
		now := descriptions[f.item]
		holds := slices.ContainsFunc(now, func(d string) bool {
			return d == f.description || (current.satisfies != nil && current.satisfies(d, f.description))
		})
		switch {
		case holds:
		case len(now) == 0:
			problems = append(problems, fmt.Sprintf("%s was removed (released as %s)", f.item, f.description))
		case current.explain != nil:
			problems = append(problems, current.explain(f, now))
		default:
			problems = append(problems, fmt.Sprintf("%s changed\n\treleased: %s\n\tnow:      %s",
				f.item, f.description, now[0]))
		}
	}
	return problems
}

func readFacts(name string) ([]fact, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	var facts []fact
	for line := range strings.Lines(string(data)) {
		item, description, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if !ok {
			return nil, fmt.Errorf("%s:%d: want \"item: description\"", name, len(facts)+1)
		}
		facts = append(facts, fact{item, description})
	}
	return facts, nil
}

func writeFacts(name string, facts []fact) error {
	slices.SortFunc(facts, func(a, b fact) int {
		if a.item != b.item {
			return strings.Compare(a.item, b.item)
		}
		return strings.Compare(a.description, b.description)
	})
	var b strings.Builder
	for _, f := range slices.Compact(facts) {
		fmt.Fprintln(&b, f)
	}
	return os.WriteFile(name, []byte(b.String()), 0o644)
}
