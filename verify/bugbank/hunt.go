package bugbank

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// HuntOptions configures a hunt.
type HuntOptions struct {
	// Base is the first seed.
	Base uint64
	// Seeds is the maximum number of seeds; 0 means the bug's default.
	Seeds uint64
	// Jobs is the number of workers; 0 means one per core.
	Jobs int
	// Focus gives every scenario the features that the bug needs.
	Focus bool
	// Dir is where failing seeds write their directories.
	Dir string
	// CPU is the CPU time, summed over all cores, after which a hunt gives up between two
	// seeds; 0 means no limit.
	CPU time.Duration
	// Limit bounds the real time of one hunt, because a bug may make a run endless; 0
	// means no limit.
	Limit time.Duration
	// Env holds additional environment variables for the program with the bug.
	Env []string
}

// Detection is the result of a hunt.
type Detection struct {
	Bug  string `json:"row"`  // the bug's ID
	Base uint64 `json:"base"` // the first seed
	// Focus is the value that was passed to simrun's --focus flag.
	Focus string `json:"focus,omitempty"`
	// Found reports whether a seed failed that passes without the bug. If so, Seeds is the number of seeds up to and
	// including that one; otherwise it is the number that were run. Unknown counts the seeds on which the checker gave
	// up. They are not detections, and the hunt continues after them.
	Found      bool    `json:"found"`
	Seeds      uint64  `json:"seeds"`
	Unknown    uint64  `json:"unknown,omitempty"`
	Seed       uint64  `json:"seed,omitempty"`       // the failing seed
	Check      Check   `json:"check"`                // the check that its run failed
	Detail     string  `json:"detail,omitempty"`     // the evidence for the failure
	TraceHash  string  `json:"trace_hash,omitempty"` // the trace hash of the failing run
	ExitCode   int     `json:"exit_code"`            // the exit code of the failing run
	Folder     string  `json:"folder,omitempty"`     // the directory of the failing run
	CPUSeconds float64 `json:"cpu_seconds"`          // the cost of the hunt in CPU time
	Deliveries uint64  `json:"deliveries"`           // its cost in messages and client packets delivered
	// FailsWithoutBug lists the seeds that also fail without the bug, and so prove nothing about it. The hunt gives up
	// after hunt.FailuresMax of them.
	FailsWithoutBug []Failure `json:"fails_without_bug,omitempty"`
}

// Failure is a seed that fails with no bug planted. It shows a real bug in the code or in the simulator.
type Failure struct {
	Seed  uint64 `json:"seed"`  // the failing seed
	Check Check  `json:"check"` // the check that its run failed
	// Repeat is the command that runs it again.
	Repeat string `json:"repeat"`
}

// Hunt runs seeds in program, the result of Build, until it finds one that fails there but passes in unmutated, the
// result of BuildUnmutated.
func (r *Bug) Hunt(ctx context.Context, program, unmutated string, o HuntOptions) (*Detection, error) {
	if o.Seeds == 0 {
		o.Seeds = r.Seeds
	}
	if o.Limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, o.Limit)
		defer cancel()
	}
	f := &Detection{Bug: r.ID, Base: o.Base}
	if o.Focus {
		f.Focus = r.focus()
	}
	for piece := o.firstPiece(); ; piece = o.nextPiece(f, piece) {
		before := f.passedOver()
		if err := r.huntPiece(ctx, program, unmutated, &o, f, piece); err != nil {
			return nil, fmt.Errorf("%s: hunt from %d: %w", r.ID, o.Base, err)
		}
		cut := (o.CPU > 0 && f.CPUSeconds < o.CPU.Seconds()) || (o.CPU == 0 && f.passedOver() != before)
		if f.Found || f.Seeds >= o.Seeds || !cut || len(f.FailsWithoutBug) == hunt.FailuresMax {
			return f, nil
		}
	}
}

// passedOver counts the seeds that stopped the program without being a detection.
func (f *Detection) passedOver() uint64 { return f.Unknown + uint64(len(f.FailsWithoutBug)) }

// pieceSeeds is the number of seeds in the first piece of a hunt with a limit on CPU
// time. The CPU time of a program is known only when it has ended, so such a hunt is
// done in pieces.
const pieceSeeds = 16

func (o *HuntOptions) firstPiece() uint64 {
	if o.CPU == 0 {
		return o.Seeds
	}
	return min(o.Seeds, pieceSeeds)
}

// nextPiece returns about half as many seeds as there is time for, but at most four times
// as many as before, so that a few quick seeds do not mislead it.
func (o *HuntOptions) nextPiece(f *Detection, before uint64) uint64 {
	if o.CPU == 0 {
		return o.Seeds - f.Seeds
	}
	left := o.CPU.Seconds() - f.CPUSeconds
	per := f.CPUSeconds / float64(f.Seeds)
	n := 4 * before
	if per > 0 {
		n = min(n, uint64(left/per/2))
	}
	return min(max(n, pieceSeeds), o.Seeds-f.Seeds)
}

// huntPiece continues a hunt for some seeds.
func (r *Bug) huntPiece(ctx context.Context, program, unmutated string, o *HuntOptions, f *Detection, seeds uint64) error {
	lines, code, err := r.runSeeds(ctx, program, o, f.Focus, o.Base+f.Seeds, seeds)
	if err != nil {
		return err
	}
	s := lines.summary
	f.Seeds += s.Seeds
	f.CPUSeconds += s.CPUSeconds
	f.Deliveries += s.Deliveries
	f.ExitCode = code
	switch l := lines.failure; {
	case l == nil:
	case l.Verdict == sim.Unknown.String():
		f.Unknown++
	default:
		if l.ExitCode != code {
			return fmt.Errorf("the failing seed %d has exit code %d, but the hunt ended with %d", l.Seed, l.ExitCode, code)
		}
		without, err := r.runWithoutBug(ctx, unmutated, o, f.Focus, l.Seed)
		if err != nil {
			return fmt.Errorf("seed %d without the bug: %w", l.Seed, err)
		}
		if without != nil {
			f.FailsWithoutBug = append(f.FailsWithoutBug, *without)
			f.ExitCode = hunt.ExitPassed
			return nil
		}
		f.Found = true
		f.Seed, f.Detail, f.TraceHash, f.Folder = l.Seed, l.Detail, l.TraceHash, l.Folder
		f.Check = Check{l.Verdict, l.Property}
	}
	return nil
}

// runWithoutBug runs a seed that fails with the bug in the unmutated program, and returns
// how it fails there, or nil if it does not. Any check counts: the bug changes the run of
// the seed, so the same mistake in the code may be detected by another check. If the
// checker gives up, that is not a failure, as in the hunt itself.
func (r *Bug) runWithoutBug(ctx context.Context, unmutated string, o *HuntOptions, focus string, seed uint64) (*Failure, error) {
	one := *o
	one.Dir = "" // Concurrent hunts would write to the same directory.
	one.Env = nil
	lines, _, err := r.runSeeds(ctx, unmutated, &one, focus, seed, 1)
	if err != nil {
		return nil, err
	}
	l := lines.failure
	if l == nil || l.Verdict == sim.Unknown.String() {
		return nil, nil
	}
	return &Failure{l.Seed, Check{l.Verdict, l.Property}, l.Repeat}, nil
}

// runSeeds runs seeds from base on until one fails. It returns what the program wrote,
// which always has a summary, and its exit code.
func (r *Bug) runSeeds(ctx context.Context, program string, o *HuntOptions, focus string, base, seeds uint64) (*lastLines, int, error) {
	args := []string{
		"hunt", "--json", "--failures", "1", "--out", o.Dir, "--shard", "none", "--shrink", "0",
		"--base", fmt.Sprint(base), "--seeds", fmt.Sprint(seeds), "--jobs", strconv.Itoa(o.Jobs),
	}
	if focus != "" {
		args = append(args, "--focus="+focus)
	}
	lines := &lastLines{}
	code, err := runProgram(ctx, program, args, o.Env, lines)
	if err != nil {
		return nil, code, err
	}
	if s := lines.summary; s == nil || s.Seeds == 0 {
		return nil, code, fmt.Errorf("it ended with exit code %d and without a summary", code)
	}
	return lines, code, nil
}

// replay replays a detection from its directory, with additional environment variables. It returns an error unless the
// run and its result are the same.
func (r *Bug) replay(ctx context.Context, program string, env []string, f *Detection) error {
	if f.Folder == "" {
		return fmt.Errorf("%s: seed %d left no directory", r.ID, f.Seed)
	}
	lines := &lastLines{}
	code, err := runProgram(ctx, program, []string{"replay", "--json", f.Folder}, env, lines)
	if err != nil {
		return fmt.Errorf("%s: replay of %s: %w", r.ID, f.Folder, err)
	}
	l := lines.run
	switch {
	case l == nil:
		return fmt.Errorf("%s: replay of %s ended with exit code %d and without an outcome", r.ID, f.Folder, code)
	case l.TraceHash != f.TraceHash:
		return fmt.Errorf("%s: replay of %s has trace hash %s, want %s", r.ID, f.Folder, l.TraceHash, f.TraceHash)
	case (Check{l.Verdict, l.Property}) != f.Check:
		return fmt.Errorf("%s: replay of %s: %s %s, want %s %s", r.ID, f.Folder, l.Verdict, l.Property, f.Check.Verdict, f.Check.Property)
	case code != f.ExitCode:
		return fmt.Errorf("%s: replay of %s ended with exit code %d, but the hunt with %d", r.ID, f.Folder, code, f.ExitCode)
	}
	return nil
}

// runProgram runs a simrun and returns its exit code. An error means that it gave no
// usable result.
func runProgram(ctx context.Context, program string, args, env []string, lines *lastLines) (int, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	// A bug may use any amount of memory; the limit protects the machine.
	cmd.Env = append(append(os.Environ(), "GOMEMLIMIT=1GiB"), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	readErr := lines.read(out)
	err = cmd.Wait()
	if ctx.Err() != nil {
		return 0, fmt.Errorf("stopped before its end: %w", context.Cause(ctx))
	}
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return 0, err
	}
	code := cmd.ProcessState.ExitCode()
	if readErr != nil {
		return code, fmt.Errorf("exit code %d: %w\n%s", code, readErr, tail(stderr.Bytes()))
	}
	if code == hunt.ExitUsage || code < 0 || (lines.summary == nil && lines.run == nil) {
		return code, fmt.Errorf("exit code %d\n%s", code, tail(stderr.Bytes()))
	}
	return code, nil
}

func tail(b []byte) []byte {
	const most = 4 << 10
	return b[max(len(b)-most, 0):]
}

// lastLines keeps what matters from a stream of JSON lines.
type lastLines struct {
	run, failure *hunt.SeedLine
	summary      *hunt.SummaryLine
}

func (l *lastLines) read(r io.Reader) error {
	in := bufio.NewReader(r)
	for {
		line, err := in.ReadBytes('\n')
		if len(bytes.TrimSpace(line)) > 0 {
			if e := l.line(line); e != nil {
				// The program must not block on a full pipe.
				_, _ = io.Copy(io.Discard, in)
				return e
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (l *lastLines) line(text []byte) error {
	var head struct {
		Type string `json:"type"`
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return fmt.Errorf("not a line of JSON: %q: %w", tail(text), err)
	}
	switch head.Type {
	case "run":
		l.run = &hunt.SeedLine{}
		if err := json.Unmarshal(text, l.run); err != nil {
			return err
		}
		if l.failure == nil && l.run.ExitCode != hunt.ExitPassed {
			l.failure = l.run
		}
	case "summary":
		l.summary = &hunt.SummaryLine{}
		return json.Unmarshal(text, l.summary)
	}
	return nil
}
