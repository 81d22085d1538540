package runner

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/toolchain"
)

// Own returns a Runner whose worker is the running program, with its arguments. That must have the patched runtime, and
// run on Linux.
func Own() (*Runner, error) {
	limits, err := readBudget()
	return &Runner{Program: "/proc/self/exe", Args: os.Args[1:], budget: limits}, err
}

// Exec runs a worker without a plan, in a scratch directory that the caller keeps, so that several workers can follow
// each other on the same files. Only the temporary directory is emptied first. The worker may compute or sleep for limit,
// or for the usual time if that is zero.
//
// Exec returns all that the worker has printed, and its CPU time. The error says why it has not exited with code 0.
func (r *Runner) Exec(ctx context.Context, scratch string, limit time.Duration) (output string, cpu time.Duration, err error) {
	var out clippedBuffer
	cmd := exec.Command(r.Program, r.Args...)
	cmd.Dir = r.Dir
	cmd.Stdout = &out
	cmd.Stderr = &out
	cmd.Env = slices.Concat(cmd.Environ(), r.Env, toolchain.RunEnvironment)
	isolate(cmd)

	b := r.budget
	if limit > 0 {
		b.time = limit
	}
	err = os.RemoveAll(filepath.Join(scratch, engine.TemporaryName))
	if err == nil {
		err = passScratch(cmd, scratch)
	}
	if err == nil {
		err = supervise(cmd, scratch, b, func() bool { return ctx.Err() != nil })
	}
	for _, f := range cmd.ExtraFiles {
		_ = f.Close() // it is a directory
	}

	if s := cmd.ProcessState; s != nil {
		cpu = s.UserTime() + s.SystemTime()
	}
	r.cpu.Add(int64(cpu))
	return printable(string(out.Bytes())), cpu, err
}
