// Command linkreleases generates the tests of package mixed, which link two builds of the library into one program. It
// takes the old build from git, and gives its packages other import paths. See verify/mixed/README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

const usage = `usage: go run ./verify/cmd/linkreleases [-old COMMIT] [-new COMMIT]

Writes the tests of the mixed-release simulation to ` + outDir + `. Run it in the
root of the repository. The old build defaults to the latest release, and the new
one to the working tree. Both must be v0.4.0 or later. For example:

  go run ./verify/cmd/linkreleases -old v0.10.0
  go run ./cmd/simrun program hunt ./` + outDir + ` --test TestGroups --seeds 100

If git lacks the latest release, as in a shallow clone, the command says so, removes
that directory, and exits with 0.`

func main() {
	oldCommit := flag.String("old", "", "")
	newCommit := flag.String("new", "", "")
	flag.Usage = func() { fmt.Fprintln(os.Stderr, usage) }
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}

	if err := run(context.Background(), os.Stdout, ".", *oldCommit, *newCommit); err != nil {
		fmt.Fprintln(os.Stderr, "linkreleases:", err)
		os.Exit(1)
	}
}

// run generates the tests in the repository at root. An empty commit stands for the default.
func run(ctx context.Context, out io.Writer, root, oldCommit, newCommit string) error {
	releases, err := gocmd.Releases(root)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(root, outDir)); err != nil {
		return err
	}

	older := build{name: oldCommit}
	if oldCommit != "" {
		older.files, err = gocmd.CommitFiles(ctx, root, oldCommit)
	} else {
		latest := releases[len(releases)-1]
		older.name = latest.Version
		older.files, err = gocmd.CommitFiles(ctx, root, latest.Commit)
		if err != nil {
			fmt.Fprintf(out, "the mixed-release simulation is SKIPPED, because it needs the source of %s: %v\n",
				latest.Version, err)
			return nil
		}
	}

	newer := build{name: "the working tree"}
	var newErr error
	if newCommit != "" {
		newer.name = newCommit
		newer.files, newErr = gocmd.CommitFiles(ctx, root, newCommit)
	}
	if err := errors.Join(err, newErr); err != nil {
		return err
	}

	if err := link(root, older, newer); err != nil {
		return err
	}
	fmt.Fprintf(out, "%s links %s with %s\n", outDir, older.name, newer.name)
	return nil
}

// A build is a version of the library.
type build struct {
	name string
	// files is nil for the working tree, whose packages are used in place.
	files fs.FS
}
