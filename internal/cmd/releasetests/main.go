// Command releasetests runs the examples and the public-API tests of each earlier release against the library in the
// current directory. It finds programs that still compile, but behave differently. README.md describes how.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/verify/gocmd"
)

const usage = `usage: go run ./internal/cmd/releasetests [-release VERSION|latest] [DIRECTORY...]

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

// modules are the directories of the modules that have packages or examples for users.
var modules = []string{".", "adapter", "examples/sqlite"}

// tools are the directories whose tests are about the source tree, or about programs that they build from it.
var tools = []string{"cmd", "deploy", "nemesis", "campaign/bugbank", "campaign/mutation"}

// run tests the repository at root. If only is empty it takes all releases, and if dirs is empty all packages.
func run(ctx context.Context, out io.Writer, root, only string, dirs []string) error {
	releases, err := gocmd.Releases(root)
	if err != nil {
		return err
	}
	if only == "latest" {
		only = releases[len(releases)-1].Version
	}

	j := &judge{out: out, today: root}
	j.intended, err = readDifferences(filepath.Join(root, differencesFile))
	if err != nil {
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

	for _, release := range releases {
		if only != "" && only != release.Version {
			continue
		}
		for _, module := range modules {
			if err := j.testModule(ctx, release.Version, release.Commit, module, selected); err != nil {
				return fmt.Errorf("%s: %w", release.Version, err)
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
