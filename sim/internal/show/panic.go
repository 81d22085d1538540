package show

import (
	"fmt"
	"path"
	"strings"
)

// Panic formats a panic's value and its origin, with one line per call. stack is the result of debug.Stack where the
// panic was recovered. The frames of the recovery are omitted, so the function that panicked comes first.
func Panic(value any, stack []byte) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", value)
	for _, call := range panicCalls(string(stack)) {
		fmt.Fprintln(&b, call)
	}
	return b.String()
}

// panicCalls returns the calls in a stack trace with their files, beginning with the one that panicked.
func panicCalls(stack string) []string {
	lines := strings.Split(strings.TrimRight(stack, "\n"), "\n")
	var calls []string
	for i := 1; i+1 < len(lines); i += 2 { // the first line names the goroutine
		function, at := lines[i], strings.TrimSpace(lines[i+1])
		if strings.HasPrefix(function, "panic(") {
			calls = calls[:0] // the calls so far belong to the recovery
			continue
		}
		if len(calls) == 0 && strings.HasPrefix(function, "runtime.") {
			continue // the runtime's own frames
		}
		at, _, _ = strings.Cut(at, " +0x")
		if cut := strings.LastIndexByte(function, '('); cut > 0 {
			function = function[:cut]
		}
		calls = append(calls, fmt.Sprintf("  %s at %s", path.Base(function), at))
	}
	return calls
}
