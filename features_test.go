package seaworthy_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// testFunctions returns the names of all tests and fuzz targets, by package.
func testFunctions(t *testing.T) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	function := regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)`)
	err := filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		source, err := os.ReadFile(name)
		pkg := filepath.ToSlash(filepath.Dir(name))
		for _, m := range function.FindAllStringSubmatch(string(source), -1) {
			all[pkg] = append(all[pkg], m[1])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var testName = regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w+`)

// namedTests returns the tests that testdata/features.md names.
func namedTests(t *testing.T) []string {
	t.Helper()
	_, tables, _ := strings.Cut(readFile(t, "testdata/features.md"), "\n## ")
	names := testName.FindAllString(tables, -1)
	if len(names) == 0 {
		t.Fatal("testdata/features.md names no tests")
	}
	return names
}

// The tests that testdata/features.md and the manual name exist.
func TestFeaturesNameTests(t *testing.T) {
	exists := map[string]bool{}
	for _, names := range testFunctions(t) {
		for _, name := range names {
			exists[name] = true
		}
	}
	for _, page := range projectFiles(t, ".md") {
		if page != "testdata/features.md" && path.Dir(page) != "docs" {
			continue
		}
		for _, name := range testName.FindAllString(readFile(t, page), -1) {
			if !exists[name] {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

// TestFeaturesWereTested reads the output of go test -v ./... from the file that SEAWORTHY_TESTED names. Every test in
// testdata/features.md must have passed or been skipped; skipped tests are logged.
func TestFeaturesWereTested(t *testing.T) {
	name := os.Getenv("SEAWORTHY_TESTED")
	if name == "" {
		t.Skip("SEAWORTHY_TESTED is not set")
	}
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	outcomes := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^--- (\w+): (\w+) `).FindAllStringSubmatch(string(text), -1) {
		outcomes[m[2]] = m[1]
	}
	for _, name := range namedTests(t) {
		switch outcomes[name] {
		case "PASS":
		case "SKIP":
			t.Logf("%s was skipped", name)
		default:
			t.Errorf("%s did not run, or failed", name)
		}
	}
}
