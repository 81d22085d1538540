// Command releasetests runs the examples and the public-API tests of each earlier release against the library in the
// current directory. It finds programs that still compile, but behave differently. README.md describes how.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const usage = `usage: go run ./internal/cmd/releasetests [-release VERSION] [DIRECTORY...]

Runs the tests of earlier releases against today's library, for all packages or
for those in and below the directories. It needs a full clone. For example:

  go run ./internal/cmd/releasetests -release v0.2.0 service client

It exits with 1 after a difference that is not listed in
` + differencesFile + "."

func main() {
	only := flag.String("release", "", "")
	flag.Usage = func() { fmt.Fprintln(os.Stderr, usage) }
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	root, err := os.Getwd()
	if err == nil {
		err = run(ctx, os.Stdout, root, *only, flag.Args())
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "releasetests:", err)
		os.Exit(1)
	}
}

// releaseRow matches the first row of a release in docs/releases.md, with its version and, unless it has a tag, its commit.
var releaseRow = regexp.MustCompile("(?m)^\\| (v[0-9.]+) \\| (?:`([0-9a-f]+)`|its tag) \\|")

// modules are the directories of the modules that have packages or examples for users.
var modules = []string{".", "adapter", "examples/sqlite"}

// tools are the directories whose tests are about the source tree, or about programs that they build from it.
var tools = []string{"cmd", "deploy", "nemesis", "campaign/bugbank", "campaign/mutation"}

// run tests the repository at root. If only is empty it takes all releases, and if dirs is empty all packages.
func run(ctx context.Context, out io.Writer, root, only string, dirs []string) error {
	page, err := os.ReadFile(filepath.Join(root, "docs", "releases.md"))
	if err != nil {
		return fmt.Errorf("run this in the root of the repository: %w", err)
	}
	j := &judge{out: out, today: root}
	if j.intended, err = readDifferences(filepath.Join(root, differencesFile)); err != nil {
		return err
	}
	for i, dir := range dirs {
		dirs[i] = filepath.ToSlash(filepath.Clean(dir))
		if _, err := os.Stat(filepath.Join(root, dir)); err != nil {
			return err
		}
	}
	selected := func(dir string) bool {
		return (len(dirs) == 0 || below(dir, dirs...)) && dir != "." && !isInternal(dir) && !below(dir, tools...)
	}

	for _, row := range releaseRow.FindAllStringSubmatch(string(page), -1) {
		version := row[1]
		if only != "" && only != version {
			continue
		}
		for _, module := range modules {
			if err := j.testModule(ctx, version, cmp.Or(row[2], version), module, selected); err != nil {
				return fmt.Errorf("%s: %w", version, err)
			}
		}
	}

	switch {
	case j.failures > 0:
		return fmt.Errorf("%d failed; repair the library, or update %s", j.failures, differencesFile)
	case j.passes == 0:
		return errors.New("no test has passed; check the release and the directories")
	}
	return nil
}

// below reports whether a slash-separated path is one of the parents, or within one.
func below(path string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(parent string) bool { return strings.HasPrefix(path+"/", parent+"/") })
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
