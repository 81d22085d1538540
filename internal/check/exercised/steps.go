// Package exercised names the steps of a scenario's schedule that runs have skipped. A test whose fault never happens
// passes without proving anything, so hunts and tests report those steps.
package exercised

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const skippedSuffix = " never ran"

// Skipped returns the name under which a campaign counts the seeds that have not executed step i. what describes the
// step. The name is a sentence for the user.
func Skipped(i int, what string) string {
	return fmt.Sprintf("schedule[%d] (%s)%s", i, what, skippedSuffix)
}

// IsSkipped reports whether name comes from Skipped.
func IsSkipped(name string) bool {
	return strings.HasPrefix(name, "schedule[") && strings.HasSuffix(name, skippedSuffix)
}

// SkippedByAll describes the steps that all seeds have skipped, or returns "" if there are none. counts has the number
// of seeds for each name.
func SkippedByAll(counts map[string]uint64, seeds uint64) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(counts)), func(name string) bool {
		return !IsSkipped(name) || counts[name] < seeds
	})
	if len(names) == 0 {
		return ""
	}

	text := names[0]
	if len(names) > 1 {
		text += fmt.Sprintf(", nor did %d more", len(names)-1)
	}
	return text + ": there was no leader between its time and the end of the faults. " +
		"Check that the times are in nanoseconds, or raise fault_nanos"
}
