package show

import (
	"fmt"
	"path"
	"strings"
)

// panicText returns what a panic said and where it came from: one line for each call,
// beginning with the call that panicked. stack is that of debug.Stack, taken where the
// panic was recovered. The calls of the recovery are left out, so that a state machine
// that panicked is at the top.
func Panic(value any, stack []byte) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", value)
	for _, call := range panicCalls(string(stack)) {
		fmt.Fprintln(&b, call)
	}
	return b.String()
}

// panicCalls returns the calls of a stack, each with its file, from the one that panicked
// on.
func panicCalls(stack string) []string {
	lines := strings.Split(strings.TrimRight(stack, "\n"), "\n")
	var calls []string
	for i := 1; i+1 < len(lines); i += 2 { // the first line names the goroutine
		function, at := lines[i], strings.TrimSpace(lines[i+1])
		if strings.HasPrefix(function, "panic(") {
			calls = calls[:0] // all above is the recovery
			continue
		}
		if len(calls) == 0 && strings.HasPrefix(function, "runtime.") {
			continue // how the runtime panics
		}
		at, _, _ = strings.Cut(at, " +0x")
		if cut := strings.LastIndexByte(function, '('); cut > 0 {
			function = function[:cut]
		}
		calls = append(calls, fmt.Sprintf("  %s at %s", path.Base(function), at))
	}
	return calls
}
