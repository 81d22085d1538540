package lint

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	trackReads(t)
	text, err := os.ReadFile(filepath.FromSlash(name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// projectFiles returns the slash-separated names of the files with one of these extensions, outside hidden directories
// and downloaded packages.
func projectFiles(t *testing.T, extensions ...string) (names []string) {
	t.Helper()
	trackReads(t)
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules"):
			return fs.SkipDir
		case !d.IsDir() && slices.Contains(extensions, filepath.Ext(name)):
			names = append(names, filepath.ToSlash(name))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// codeBlocks returns the fenced blocks of a page that are in the given language.
func codeBlocks(page, language string) (blocks []string) {
	for _, rest := range strings.Split(page, "```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	return blocks
}

// goTokens returns Go source without its comments and layout.
func goTokens(source string) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	var tokens strings.Builder
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		tokens.WriteString(" " + kind.String() + text)
	}
	return tokens.String()
}

// exampleDirs hold programs that tests run.
var exampleDirs = []string{"adapter/hashicorp/example/", "core/coretest/", "examples/", "service/jobqueue/"}

// The tutorials have whole files, which TestWalkthroughs saves and runs.
const (
	tutorial        = "docs/tutorial.md"
	serviceTutorial = "docs/services/tutorial.md"
)

func isTutorial(page string) bool { return page == tutorial || page == serviceTutorial }

// fileComment begins a block of Go that is a whole file, and names it.
var fileComment = regexp.MustCompile(`^// (\w+\.go)\n`)

var importLine = regexp.MustCompile(`^import (".+")\n`)

// Every other block of Go in the manual is an excerpt of a test or an example, so it is known to run. Comments may
// differ, and a block may begin with one import that such code has.
func TestDocsShowCodeThatRuns(t *testing.T) {
	const lock = "simtest/example/lock_test.go"
	var running strings.Builder
	for _, name := range projectFiles(t, ".go") {
		if strings.HasSuffix(name, "_test.go") || slices.ContainsFunc(exampleDirs, func(dir string) bool { return strings.HasPrefix(name, dir) }) {
			running.WriteString(goTokens(readFile(t, name)))
		}
	}
	shown := 0
	for _, page := range projectFiles(t, ".md") {
		if path.Dir(page) != "." && !strings.HasPrefix(page, "docs/") {
			continue
		}
		for _, code := range codeBlocks(readFile(t, page), "go") {
			if isTutorial(page) && fileComment.MatchString(code) {
				continue
			}
			shown++
			if m := importLine.FindStringSubmatch(code); m != nil && strings.Contains(running.String(), goTokens(m[1])) {
				code = strings.TrimPrefix(code, m[0])
			}
			if !strings.Contains(running.String(), goTokens(code)) {
				t.Errorf("%s shows code that is in no test, and in none of %v:\n%s", page, exampleDirs, code)
			}
		}
	}
	if shown == 0 {
		t.Error("the manual shows no code")
	}
	if n := strings.Count(readFile(t, lock), "\n"); n > 120 {
		t.Errorf("%s has %d lines, but the manual says about a hundred", lock, n)
	}
}

func TestDocsShowScenariosThatRun(t *testing.T) {
	scenarios := codeBlocks(readFile(t, "docs/testing/workloads.md"), "json")
	if len(scenarios) == 0 {
		t.Fatal("the page has no scenario")
	}
	for _, text := range scenarios {
		name := filepath.Join(t.TempDir(), "scenario.json")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		simtest.Seeds(t, simtest.Config{Seeds: 1, Scenario: simtest.ScenarioFile(t, name)})
	}
}

// testFunctions returns the names of all tests and fuzz targets, by package.
func testFunctions(t *testing.T) map[string][]string {
	t.Helper()
	trackReads(t)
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

// The tests that the manual names exist.
func TestDocsNameTestsThatExist(t *testing.T) {
	exists := map[string]bool{}
	for _, names := range testFunctions(t) {
		for _, name := range names {
			exists[name] = true
		}
	}
	testName := regexp.MustCompile(`\b(?:simtest\.)?(?:Test|Fuzz)[A-Z]\w+`)
	for _, page := range projectFiles(t, ".md") {
		if !strings.HasPrefix(page, "docs/") || isTutorial(page) {
			continue
		}
		for _, name := range testName.FindAllString(readFile(t, page), -1) {
			isAPI := strings.HasPrefix(name, "simtest.")
			if !isAPI && !exists[name] {
				t.Errorf("%s names %s, which does not exist", page, name)
			}
		}
	}
}

var (
	fencedCode = regexp.MustCompile("(?ms)^```.*?^```")
	inlineCode = regexp.MustCompile("`[^`\n]*`")
	heading    = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	linkTarget = regexp.MustCompile(`(?:\]\(|<img src=")([^)"\s]+)`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchors returns the fragments that GitHub derives from the headings of a page.
func anchors(page string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(fencedCode.ReplaceAllString(page, ""), -1) {
		all = append(all, strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return all
}

// brokenLinks returns the relative links of a Markdown file whose file or heading does not exist.
func brokenLinks(t *testing.T, name, page string) (broken []string) {
	prose := inlineCode.ReplaceAllString(fencedCode.ReplaceAllString(page, ""), "")
	for _, m := range linkTarget.FindAllStringSubmatch(prose, -1) {
		if strings.Contains(m[1], "://") {
			continue
		}
		file, anchor, _ := strings.Cut(m[1], "#")
		target := page
		if file != "" {
			file = path.Join(path.Dir(name), file)
			if _, err := os.Stat(filepath.FromSlash(file)); err != nil {
				broken = append(broken, m[1])
				continue
			}
			if anchor != "" {
				target = readFile(t, file)
			}
		}
		if anchor != "" && !slices.Contains(anchors(target), anchor) {
			broken = append(broken, m[1])
		}
	}
	return broken
}

func TestLinksResolve(t *testing.T) {
	for _, name := range projectFiles(t, ".md") {
		for _, link := range brokenLinks(t, name, readFile(t, name)) {
			t.Errorf("%s: broken link to %s", name, link)
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	page := "# A `title`, here\n" +
		"[ok](#a-title-here) [ok](../README.md#limits) [ok](../core) [ok](https://example.com/none) `[code](none)`\n" +
		"```\n# comment\n[code](none)\n```\n" +
		`[bad](none.md) [bad](#comment) [bad](../README.md#none) <img src="none.png">`
	want := []string{"none.md", "#comment", "../README.md#none", "none.png"}
	if got := brokenLinks(t, "docs/page.md", page); !slices.Equal(got, want) {
		t.Errorf("broken links are %q, want %q", got, want)
	}
}

// The README stays short, and every page is two links away from it.
func TestIndexListsEveryPage(t *testing.T) {
	readme, index := readFile(t, "README.md"), readFile(t, "docs/README.md")
	if n := strings.Count(readme, "\n"); n > 150 {
		t.Errorf("README.md has %d lines; move details to docs/ to stay within 150", n)
	}
	if !strings.Contains(readme, "](docs/README.md)") {
		t.Error("README.md does not link to docs/README.md")
	}
	for _, page := range projectFiles(t, ".md") {
		name, inManual := strings.CutPrefix(page, "docs/")
		if inManual && name != "README.md" && path.Dir(name) != "results" && !strings.Contains(index, "]("+name) {
			t.Errorf("docs/README.md lacks a link to %s", name)
		}
	}
}
