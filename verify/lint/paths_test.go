package lint

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A tree has the names of the project's files and directories.
type tree struct {
	// tails has every path, and every ending of one that follows a slash. A comment may name a file by such an ending,
	// as the map of a package does.
	tails map[string]bool
	// top has the directories in the root.
	top map[string]bool
}

// untrackedDirectories are no part of the project. The manual's commands create most of them in a checkout.
var untrackedDirectories = []string{".git", ".cache", "node_modules", "simrun-out", "nemesis-out", "kvd-dev", "bank-data", "dist"}

func readTree(t *testing.T) tree {
	t.Helper()
	trackReads(t)
	project := tree{tails: map[string]bool{}, top: map[string]bool{}}
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() && slices.Contains(untrackedDirectories, d.Name()) {
			return fs.SkipDir
		}

		parts := strings.Split(filepath.ToSlash(name), "/")
		if d.IsDir() {
			project.top[parts[0]] = true
		}
		for i := range parts {
			project.tails[path.Join(parts[i:]...)] = true
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return project
}

var (
	// pathWord matches a path together with the characters that show it to be a pattern, an address or a variable.
	pathWord = regexp.MustCompile(`[\w./*{}<>$%@:~-]+`)
	// plainPath matches a relative path without those characters.
	plainPath = regexp.MustCompile(`^(\.ci/|\.github/)?[a-zA-Z][\w.-]*(/[\w.-]+)*$`)
	// rootPrefix matches what leads to the root, or to some directory, in a relative path or an address.
	rootPrefix = regexp.MustCompile(`^(\.\.?/)+(seaworthy/)?|^.*/seaworthy/blob/main/`)
	// notPath matches a package's exported name, a tag and a subtest, such as core/ids.Term, adapter/v0.3.0 and
	// server/seed.
	notPath = regexp.MustCompile(`\.[A-Z]\w*$|/v\d|/seed$`)
	// citedSection matches a reference such as: see "Hard cases" in docs/testing/checking-histories.md.
	citedSection = regexp.MustCompile(`(?:[Ss]ee |")([A-Z][a-zA-Z ]+)\\?"? in (docs/[\w/-]+\.md)`)
)

// absentPaths are rightly absent, with everything below them.
var absentPaths = []string{
	// The reader or a tool creates these.
	"client.gen.go", "cmd/bank", "testdata/bugs/P900.patch", "testdata/lost-token.json", "testdata/simtest",
	"deploy/compose/secrets", "deploy/kubernetes/secrets", "deploy/systemd/secrets",
	// These are a package of dragonboat, and the start of a pattern.
	"internal/rsm", "testdata/bugs/P",
	// Earlier commits have the first package, and an overlay adds the second.
	"internal/system", "internal/patchswitch",
}

// missingPaths returns the paths that a text cites, and that are not in the tree. It judges the name of every page and
// Go file, and every path that begins with a directory in the root. Other words with slashes are too often a user's
// files, routes or units.
func (project tree) missingPaths(text string) (missing []string) {
	for _, word := range pathWord.FindAllString(text, -1) {
		if !strings.ContainsAny(strings.TrimRight(word, "."), "./") {
			continue // an ordinary word
		}
		word = rootPrefix.ReplaceAllString(strings.TrimRight(word, ".:"), "")
		isAbsent := slices.ContainsFunc(absentPaths, func(absent string) bool { return strings.HasPrefix(word+"/", absent+"/") })
		if isAbsent || project.tails[word] || !plainPath.MatchString(word) {
			continue
		}

		first, _, hasDirectory := strings.Cut(word, "/")
		extension := path.Ext(word)
		switch {
		case extension == ".md", extension == ".go":
			missing = append(missing, word)
		case hasDirectory && project.top[first] && !notPath.MatchString(word):
			missing = append(missing, word)
		}
	}
	return missing
}

// citingText returns the part of a file that is written for people. In Go source, that is the comments, and outside
// tests also the strings that have several words, such as help texts and error messages.
func citingText(name, source string) string {
	if path.Ext(name) != ".go" {
		return source
	}

	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, scanner.ScanComments)
	var text strings.Builder
	for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
		isMessage := kind == token.STRING && strings.Contains(literal, " ") && !strings.HasSuffix(name, "_test.go")
		if kind == token.COMMENT || isMessage {
			text.WriteString(strings.ReplaceAll(literal, `\n`, "\n") + "\n")
		}
	}
	return text.String()
}

// Pages, comments, help texts, error messages and scripts cite only files and sections that exist.
func TestCitedPathsResolve(t *testing.T) {
	project := readTree(t)
	otherSource := regexp.MustCompile(`^(internal/engine/toolchain/.*\.go|examples/peers/findings/)`)
	names := projectFiles(t, ".md", ".go", ".sh", ".yml", ".yaml", ".toml", ".service")
	names = append(names, "Makefile", "bench/Makefile", ".ci/run", ".ci/nightly", ".ci/long-hunts", ".ci/lint", ".ci/release", ".ci/tag")
	for _, name := range names {
		// These cite the source of Go or of other libraries, or made-up files.
		if otherSource.MatchString(name) {
			continue
		}
		text := citingText(name, readFile(t, name))
		for _, cited := range project.missingPaths(text) {
			t.Errorf("%s cites %s, which does not exist; correct that, or add it to absentPaths", name, cited)
		}
		for _, m := range citedSection.FindAllStringSubmatch(text, -1) {
			if project.tails[m[2]] && !strings.Contains(readFile(t, m[2]), "# "+m[1]+"\n") {
				t.Errorf("%s cites the section %q, which %s lacks", name, m[1], m[2])
			}
		}
	}
}

func TestMissingPathsAreFound(t *testing.T) {
	const source = `// See docs/none.md, core/raft.go, raft.go, none.go and ../core/none. Use reads/s and sim/fault_*.go.
		var route, message = "core/other", "see https://github.com/seaworthy-raft/seaworthy/blob/main/docs/gone.md\n"`
	want := []string{"docs/none.md", "none.go", "core/none", "docs/gone.md"}
	if got := readTree(t).missingPaths(citingText("source.go", source)); !slices.Equal(got, want) {
		t.Errorf("the missing paths are %q, want %q", got, want)
	}
}
