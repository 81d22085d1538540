// Package symptom tells apart the crashes of simulated processes, so that a hunt reports each and the shrinker keeps to one.
package symptom

import (
	"regexp"
	"strings"
)

// Property is the name of the property that a crash violates.
const Property = "No Crash"

var (
	// machine matches the words with which package progsim names the machine that has crashed.
	machine = regexp.MustCompile(`^(after the faults, )?(the main function of \S+|\S+ has) `)
	// value matches what can differ between two crashes with one cause: the path to a machine's directory, quoted text,
	// and words with digits.
	value = regexp.MustCompile(`boot\d+/[a-z0-9.-]+|"(\\.|[^"\\])*"|\[[-\d ]*\]|-?\w*\d[\w.]*`)
)

// Of returns what crashes with one cause have in common. It uses the first two lines of the evidence: the message, and
// often the innermost stack frame, which is indented.
func Of(detail string) string {
	message, rest, _ := strings.Cut(detail, "\n")
	second, _, _ := strings.Cut(rest, "\n")
	if !strings.HasPrefix(second, "    ") {
		second = value.ReplaceAllString(second, "_")
	}
	return value.ReplaceAllString(machine.ReplaceAllString(message, ""), "_") + "\n" + second
}
