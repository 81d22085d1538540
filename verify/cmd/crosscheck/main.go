// Command crosscheck type-checks the module in the current directory, with its tests, for Windows and macOS. go vet would
// find the same errors, but only after compiling the standard library and all dependencies for each system.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
)

var platforms = []struct{ os, arch string }{{"windows", "amd64"}, {"darwin", "arm64"}}

func main() {
	if err := check(context.Background(), "."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// check returns the first error of each package on each platform.
func check(ctx context.Context, dir string) error {
	var errs []error
	for _, platform := range platforms {
		source, err := gocmd.LoadSource(ctx, dir, []string{"GOOS=" + platform.os, "GOARCH=" + platform.arch}, "./...")
		if err != nil {
			return err
		}
		for _, p := range source.Roots {
			if _, err := source.Import(p.ImportPath); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", platform.os, err))
			}
		}
	}
	return errors.Join(errs...)
}
