package lint

import (
	"strings"
	"testing"
)

// linesMax is the ceiling on the lines of Go outside tests, in all modules and with comments and blank lines. It makes each
// addition pay for itself. In a clean checkout, this command gives the same count:
//
//	git ls-files '*.go' | grep -v _test.go | xargs cat | wc -l
//
// Raise it only in a commit that says why, and lower it after a deletion.
const linesMax = 277_300

func TestCodeStaysBelowItsCeiling(t *testing.T) {
	lines := 0
	for _, name := range projectFiles(t, ".go") {
		generated := strings.HasSuffix(name, ".gen.go") // by the lint and a nightly check; git ignores it
		if !strings.HasSuffix(name, "_test.go") && !generated {
			lines += strings.Count(readFile(t, name), "\n")
		}
	}

	t.Logf("%d lines of Go outside tests", lines)
	if lines > linesMax {
		t.Errorf("the project has %d lines of Go outside tests, and its ceiling is %d. Delete code that is no longer needed, "+
			"or raise linesMax in verify/lint/size_test.go in a commit that says why. Do not compress code or comments.",
			lines, linesMax)
	}
}
