package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/verify/goodput"
)

// workingTree is the name of the build that is not a commit.
const workingTree = "."

const workerDir = "verify/goodput/worker"

// harness lists the directories that every build takes from the working tree: the worker, and what it needs to repeat
// exactly.
var harness = []string{"verify/goodput", "internal/engine/kernel", "internal/engine/powerloss", "internal/engine/streams",
	"internal/testutil/respclient"}

// build is the worker, compiled against one version of the library.
type build struct{ name, program string }

// compile builds the worker in tmp. name is a commit, or workingTree.
func compile(ctx context.Context, name, tmp string) (build, error) {
	root, err := filepath.Abs(".")
	if err == nil && name != workingTree {
		root, err = checkOut(ctx, name)
	}
	if err != nil {
		return build{}, err
	}

	tmp, err = os.MkdirTemp(tmp, "build")
	if err != nil {
		return build{}, err
	}
	tools, err := toolchain.Prepare(ctx, root, tmp, nil)
	if err != nil {
		return build{}, err
	}
	if tools.Inexact != nil {
		fmt.Fprintln(os.Stderr, "goodput: runs will not repeat exactly:", tools.Inexact)
	}

	b := build{name, filepath.Join(tmp, "worker.exe")}
	const link = "-ldflags=-w -X testing.testBinary=1" // only a test binary may seed crypto/rand
	out, err := tools.Command(ctx, "build", "-buildvcs=false", link, "-o", b.program, "./"+workerDir).CombinedOutput()
	if err != nil {
		return b, fmt.Errorf("building the worker for %s: %w\n%s", name, err, out)
	}
	return b, nil
}

// checkOut writes a commit with today's harness to a directory. Its name is fixed, so that the build cache stays valid.
func checkOut(ctx context.Context, commit string) (string, error) {
	files, err := gocmd.CommitFiles(ctx, ".", commit)
	if err != nil {
		return "", err
	}
	root, err := filepath.Abs(filepath.Join(".cache", "goodput", filepath.Base(commit)))
	if err != nil {
		return "", err
	}

	err = errors.Join(os.RemoveAll(root), os.CopyFS(root, files))
	for _, dir := range harness {
		err = errors.Join(err, os.RemoveAll(filepath.Join(root, dir)), os.CopyFS(filepath.Join(root, dir), os.DirFS(dir)))
	}
	return root, errors.Join(err, adaptWorker(filepath.Join(root, workerDir), files))
}

// adaptWorker makes the copy of the worker in dir import the packages of a commit.
func adaptWorker(dir string, commit fs.FS) error {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}
	for _, name := range names {
		source, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(name, gocmd.AdaptImports(source, commit), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// run runs the point of a seed, with the random timing of a run number. The replicas' logs go to logs, unless that is nil.
func (b build) run(ctx context.Context, seed uint64, number int, logs io.Writer) (o goodput.Outcome, err error) {
	scratch, err := os.MkdirTemp(plan.ScratchRoot(), "goodput")
	if err != nil {
		return o, err
	}
	defer os.RemoveAll(scratch)

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, b.program, fmt.Sprint(seed), scratch, fmt.Sprint(number))
	cmd.Env = append(os.Environ(), toolchain.RunEnvironment...)
	cmd.Stderr = &stderr
	if logs != nil {
		cmd.Stderr = logs
	}
	out, err := cmd.Output()
	if err != nil {
		return o, fmt.Errorf("run %d of seed %d on %s: %w\n%s", number, seed, b.name, err, &stderr)
	}
	return o, json.Unmarshal(out, &o)
}
