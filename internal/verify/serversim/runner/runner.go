// Package runner builds the worker program of the whole-server simulation, and runs plans with it, one process each.
// It connects the simulation to package campaign, writes failure directories, and shrinks plans.
package runner

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/verify/toolchain"
)

const workerPackage = "github.com/seaworthy-raft/seaworthy/internal/cmd/simworker"

// InexactPrefix marks the Identity of a worker whose runs do not repeat exactly.
const InexactPrefix = "an inexact build of "

// Runner runs plans. It is safe for concurrent use.
type Runner struct {
	// Inexact is the reason why runs do not repeat exactly, or nil.
	Inexact error
	// Identity names the worker by its digest. It begins with InexactPrefix if Inexact is set.
	Identity string

	program string
	cpu     atomic.Int64
}

// Build builds the worker into tmp, which must outlive the Runner. replace maps source files to their replacements.
func Build(ctx context.Context, tmp string, replace map[string]string) (*Runner, error) {
	dir, err := sourceDir(ctx)
	if err != nil {
		return nil, err
	}
	tools, err := toolchain.Prepare(ctx, dir, tmp, replace)
	if err != nil {
		return nil, err
	}
	r := &Runner{Inexact: tools.Inexact, program: filepath.Join(tmp, "simworker.exe")}
	const link = "-ldflags=-w -X testing.testBinary=1" // only a test binary may seed crypto/rand
	if out, err := tools.Command(ctx, "build", "-buildvcs=false", link, "-o", r.program, workerPackage).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("building the simulation: %w\n%s", err, bytes.TrimSpace(out))
	}
	binary, err := os.ReadFile(r.program)
	if r.Identity = fmt.Sprintf("the server with digest %.8x", sha256.Sum256(binary)); r.Inexact != nil {
		r.Identity = InexactPrefix + r.Identity
	}
	return r, err
}

// sourceDir returns a directory in which the go command finds this module: the current one if it is within a checkout,
// or else the one that this program was built from.
func sourceDir(ctx context.Context) (string, error) {
	_, self, _, _ := runtime.Caller(0)
	for _, dir := range []string{".", filepath.Dir(self)} {
		cmd := exec.CommandContext(ctx, "go", "list", "-find", "-f", "{{.Module.Main}}", workerPackage)
		cmd.Dir = dir
		if out, err := cmd.Output(); errors.Is(err, exec.ErrNotFound) {
			return "", fmt.Errorf("the simulation of the server is built from source, which needs Go: %w", err)
		} else if string(bytes.TrimSpace(out)) == "true" {
			return dir, nil
		}
	}
	return "", errors.New("the simulation of the server is built from source; run this command in a checkout of seaworthy")
}

// CPU returns the CPU time of all runs so far.
func (r *Runner) CPU() time.Duration { return time.Duration(r.cpu.Load()) }

// Run is a finished run.
type Run struct {
	Plan *plan.Plan
	plan.Result
	// Timeline has the steps and the replicas' logs.
	Timeline []byte
	// CPU includes that of a repetition.
	CPU time.Duration
}

// runTimeout is the real time after which a run counts as hung. A run usually takes less than a second.
const runTimeout = 3 * time.Minute

// Run runs a plan. A crash of the worker is a violation of plan.NoCrash.
func (r *Runner) Run(p *plan.Plan) *Run {
	input, _ := json.Marshal(p) // a plan has only numbers and strings
	ctx, cancel := context.WithTimeout(context.Background(), runTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, r.program)
	var stdout, stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(input), &stdout, &stderr
	if cmd.Env = os.Environ(); r.Inexact == nil {
		cmd.Env = append(cmd.Env, toolchain.RunEnvironment...)
	}
	if p.Durable {
		defer giveScratch(cmd)()
	}
	isolate(cmd)
	err := cmd.Run()
	var cpu time.Duration
	if s := cmd.ProcessState; s != nil {
		cpu = s.UserTime() + s.SystemTime()
		r.cpu.Add(int64(cpu))
	}
	out := stdout.Bytes()
	end := bytes.LastIndexByte(bytes.TrimRight(out, "\n"), '\n') + 1
	run := &Run{Plan: p, Timeline: out[:end], CPU: cpu}
	if err = cmp.Or(err, json.Unmarshal(out[end:], &run.Result)); err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("the run has not ended within %v of real time", runTimeout)
		}
		run.Timeline = append(out, stderr.Bytes()...)
		run.Result = plan.Result{Property: plan.NoCrash, Detail: fmt.Sprintf("%v\n%s", err, stderr.Bytes()), Exact: r.Inexact == nil}
	}
	return run
}
