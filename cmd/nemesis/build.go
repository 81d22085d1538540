package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/cli/gocmd"
	"github.com/seaworthy-raft/seaworthy/verify/bugbank"
)

// buildKVD builds kvd in dir, unless --kvd names a binary. Its wall clock jumps.
func (p *program) buildKVD(ctx context.Context, dir string) error {
	o := &p.options
	if o.Program != "" {
		return nil
	}
	replace, err := jumpingClock(ctx, dir)
	if err != nil {
		fmt.Fprintf(p.stderr, "nemesis: running without wall-clock jumps: %v\n", err)
	}
	if p.bug != "" {
		bug, err := findBug(p.bug)
		if err != nil {
			return err
		}
		patched, err := bug.Replace(dir)
		if err != nil {
			return failure{err}
		}
		maps.Copy(replace, patched)
	}
	o.Program = filepath.Join(dir, "kvd")
	if err := build(ctx, o.Program, replace); err != nil {
		return fmt.Errorf("cannot build kvd; pass a binary with --kvd: %w", err)
	}
	return nil
}

// build builds kvd as the file name, with some source files replaced.
func build(ctx context.Context, name string, replace map[string]string) error {
	overlay := name + "-overlay.json"
	if err := bugbank.WriteOverlay(overlay, replace); err != nil {
		return failure{err}
	}
	_, err := gocmd.Run(ctx, ".", nil, "build", "-o", name, "-overlay", overlay, "github.com/seaworthy-raft/seaworthy/cmd/kvd")
	return err
}

// findBug looks up a bug in the bank, and then among the bugs that only real processes can show.
func findBug(name string) (*bugbank.Bug, error) {
	var bug *bugbank.Bug
	for _, dir := range []string{bugbank.Dir, bugbank.ProcessesDir} {
		bank, err := bugbank.Open(".", filepath.FromSlash(dir))
		if err != nil {
			return nil, fmt.Errorf("%w (--bug works at the root of the source tree)", err)
		}
		if bug, err = bank.Bug(name); err == nil {
			return bug, nil
		}
	}
	return nil, fmt.Errorf("there is no bug %q in %s or %s", name, bugbank.Dir, bugbank.ProcessesDir)
}

// jumpingClock patches time.Now so that the wall clock jumps every five seconds, to up to two hours off, independently
// in each process. The monotonic clock is unaffected.
const (
	rightClock = "	sec, nsec, mono := runtimeNow()\n"
	wrongClock = rightClock + "	sec += (((mono-startNano)/5e9+startNano)%5 - 2) * 3600\n"
)

// jumpingClock returns a build overlay for package time that makes the wall clock jump, as if an operator or NTP had
// set it. LD_PRELOAD tools cannot do that, because Go programs read the clock without libc.
func jumpingClock(ctx context.Context, dir string) (map[string]string, error) {
	none := map[string]string{}
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return none, err
	}
	name := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	text, err := os.ReadFile(name)
	if err != nil {
		return none, err
	}
	changed := strings.Replace(string(text), rightClock, wrongClock, 1)
	if changed == string(text) {
		return none, errors.New("time.Now of this Go version cannot be patched")
	}
	copied := filepath.Join(dir, "time.go")
	if err := os.WriteFile(copied, []byte(changed), 0o644); err != nil {
		return none, err
	}
	return map[string]string{name: copied}, nil
}
