package testseeds

import (
	"flag"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A Selection is what the flag -run of go test asks of the subtests of one test.
type Selection struct {
	// Named has the seeds that are selected by name, as in TestSeeds/seed=42, in ascending order. As a regular expression that
	// pattern also matches seed=420, but users mean the exact seed, even one that the test would not run otherwise.
	Named []uint64
	// others has the remaining patterns for a subtest. An empty one matches all.
	others []string
}

// Selected returns the selection for a running test.
func Selected(test string) Selection {
	pattern := ""
	if f := flag.Lookup("test.run"); f != nil {
		pattern = f.Value.String()
	}
	return selectedBy(pattern, test)
}

// OnlyNamed reports whether the pattern selects some seeds by name, and nothing else.
func (s Selection) OnlyNamed() bool { return len(s.Named) > 0 && len(s.others) == 0 }

// Matches reports whether a subtest is selected other than as a seed in Named.
func (s Selection) Matches(subtest string) bool {
	return slices.ContainsFunc(s.others, func(pattern string) bool { return matches(pattern, subtest) })
}

// seedElement matches the name of one seed. Package testing adds a number to a name that a test uses again.
var seedElement = regexp.MustCompile(`^\^?\(?seed=(0[xX][0-9a-fA-F]+|[0-9]+)(#[0-9]+)?\)?\$?$`)

func selectedBy(pattern, test string) (s Selection) {
	names := strings.Split(test, "/")
	for _, elements := range alternatives(pattern) {
		if !selects(elements, names) {
			continue
		}
		element := ""
		if len(elements) > len(names) {
			element = elements[len(names)]
		}

		if seed, ok := seedIn(element); ok {
			s.Named = append(s.Named, seed)
		} else {
			s.others = append(s.others, element)
		}
	}
	slices.Sort(s.Named)
	s.Named = slices.Compact(s.Named)
	return s
}

func seedIn(element string) (seed uint64, ok bool) {
	match := seedElement.FindStringSubmatch(element)
	if match == nil {
		return 0, false
	}
	seed, err := strconv.ParseUint(match[1], 0, 64)
	return seed, err == nil
}

// selects reports whether the elements of one alternative match a test and its parents.
func selects(elements, names []string) bool {
	for i := range min(len(elements), len(names)) {
		if !matches(elements[i], names[i]) {
			return false
		}
	}
	return true
}

func matches(element, name string) bool {
	// Package testing has validated the pattern. It replaces the spaces in patterns as it does those in names.
	ok, _ := regexp.MatchString(strings.ReplaceAll(element, " ", "_"), name)
	return ok
}

// alternatives splits a pattern as package testing does: first at bars and then at slashes, unless they are escaped or within
// brackets or parentheses.
func alternatives(pattern string) (all [][]string) {
	var elements []string
	start, brackets, parentheses := 0, 0, 0
	for i := 0; i < len(pattern); i++ {
		switch c := pattern[i]; {
		case c == '\\':
			i++
		case c == '[':
			brackets++
		case c == ']':
			brackets = max(0, brackets-1) // An unmatched one is legal.
		case brackets > 0:
		case c == '(':
			parentheses++
		case c == ')':
			parentheses--
		case parentheses == 0 && (c == '/' || c == '|'):
			elements = append(elements, pattern[start:i])
			start = i + 1
			if c == '|' {
				all = append(all, elements)
				elements = nil
			}
		}
	}
	return append(all, append(elements, pattern[start:]))
}
