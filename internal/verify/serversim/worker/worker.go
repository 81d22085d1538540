// Package worker builds the worker program of the whole-server simulation for package runner, and loads saved plans.
package worker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/verify/engine/runner"
	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
)

const workerPackage = "github.com/seaworthy-raft/seaworthy/internal/cmd/simworker"

// Build builds the worker into tmp, which must outlive the Runner. replace maps source files to their replacements.
func Build(ctx context.Context, tmp string, replace map[string]string) (*runner.Runner, error) {
	dir, err := sourceDir(ctx)
	if err != nil {
		return nil, err
	}
	replace, err = instrument(dir, tmp, replace)
	if err != nil {
		return nil, err
	}
	tools, err := toolchain.Prepare(ctx, dir, tmp, replace)
	if err != nil {
		return nil, err
	}
	const link = "-ldflags=-w -X testing.testBinary=1" // only a test binary may seed crypto/rand
	r, err := runner.Build(ctx, tools, tmp, "the server", "build", link, workerPackage)
	if err == nil {
		r.ScratchRoot, r.Marks = plan.ScratchRoot(), slices.Concat(Marks, LimitMarks())
	} else if strings.Contains(err.Error(), "simprobe.") {
		err = fmt.Errorf("%w\na constant is used as another type than serversim/plan/limits.go gives it", err)
	}
	return r, err
}

// sourceDir returns the root of this module: that of the current directory if it is within a checkout,
// or else the one that this program was built from.
func sourceDir(ctx context.Context) (string, error) {
	_, self, _, _ := runtime.Caller(0)
	for _, dir := range []string{".", filepath.Dir(self)} {
		cmd := exec.CommandContext(ctx, "go", "list", "-find", "-f", "{{if .Module.Main}}{{.Module.Dir}}{{end}}", workerPackage)
		cmd.Dir = dir
		if out, err := cmd.Output(); errors.Is(err, exec.ErrNotFound) {
			return "", fmt.Errorf("the simulation of the server is built from source, which needs Go: %w", err)
		} else if root := bytes.TrimSpace(out); len(root) > 0 {
			return string(root), nil
		}
	}
	return "", errors.New("the simulation of the server is built from source; run this command in a checkout of seaworthy")
}

// Saved is the content of plan.json.
type Saved struct {
	plan.Plan
	runner.Record
}

// Load reads and validates a plan, given its file or its directory, and converts it to the current format.
func Load(name string) (*Saved, error) {
	saved, err := runner.Load[Saved](name)
	if err != nil {
		return nil, err
	}
	saved.Migrate()
	return saved, nil
}
