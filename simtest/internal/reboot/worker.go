package reboot

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// A worker is the simulation of one process, from its start to its crash. Only one goroutine runs at a time, so it needs
// no locks.
type worker struct {
	subject *calls.Subject
	job     *job
	history *history // that of job
	record  *record  // nil for the reference
	result  result

	engine  *engine.World
	process kernel.Process
	aim     *aim
	// ended is closed when the process has been killed. over is set at that time.
	ended chan struct{}
	over  bool

	// active has the calls in progress, oldest first. lastCall is the latest that has begun, and calls counts those.
	active   []string
	lastCall string
	calls    int
	// operations counts the file operations. If wake is not nil, it is closed when they reach wakeAt.
	operations, wakeAt int
	wake               chan struct{}
	// temporary has the files that the process has written in its temporary directory.
	temporary []string
	// output is the end of what it has printed.
	output []byte
}

// The simulated times.
const (
	changeTime = 20 * time.Microsecond
	syncTime   = time.Millisecond
	pauseMax   = 3 * time.Millisecond
	downTime   = 10 * time.Second
	// callTimeMax is how long a boot may go without beginning a call.
	callTimeMax = 10 * time.Minute
)

const (
	pauseOneIn     = 32
	outputBytesMax = 2 << 10
)

// work runs the job in the scratch directory. It returns only if it fails.
func work(t *testing.T, s *calls.Subject) (err error) {
	w := &worker{subject: s}
	w.job, err = load[job](filepath.Join(engine.StableScratch, jobName))
	if err == nil && w.job.Boot > 0 {
		w.record, err = load[record](filepath.Join(engine.StableScratch, recordName))
	}
	if err != nil {
		return err
	}
	w.history = &w.job.History
	if w.history.Visits == nil {
		w.history.Visits = map[place]int{}
	}

	o := kernel.Options{Isolate: true, Moment: w.moment, DiskError: w.operation, Output: w.print, Exit: w.exit}
	if w.job.Plan.Pauses {
		o.Pause = w.pause
	}
	o.ReadOnly, o.Home, err = enterScratch(s.WorkingDir)
	if err != nil {
		return err
	}

	seed := digest.Word(digest.Word(0, w.job.Plan.Seed), uint64(w.job.Boot))
	engine.Run(t, engine.Config{Seed: seed, Kernel: o, Timeline: io.Discard}, func(e *engine.World) engine.Requests {
		w.engine = e
		err = w.simulate()
		if err == nil {
			err = save(filepath.Join(engine.StableScratch, resultName), &w.result)
		}
		if err == nil {
			os.Exit(0) // The goroutines of the killed process never end.
		}
		return engine.Requests{}
	})
	return err
}

// enterScratch changes the working directory to the scratch directory, or to the disk in it. It returns the real name of
// the package's testdata, which stays readable there unless onDisk is set, and the name of the new directory.
func enterScratch(onDisk bool) (testdata, home string, err error) {
	home = engine.StableScratch
	if onDisk {
		home = filepath.Join(home, diskName)
	}

	testdata, err = filepath.Abs("testdata")
	if err != nil {
		return "", "", err
	}
	testdata, _ = filepath.EvalSymlinks(testdata) // The package may have none.
	if testdata != "" {
		err := os.Symlink(testdata, filepath.Join(engine.StableScratch, "testdata"))
		if err != nil && !os.IsExist(err) {
			return "", "", err
		}
	}
	return testdata, home, cmp.Or(os.Chdir(home), os.Setenv("PWD", home))
}

// simulate runs the process until it ends, and leaves the disk as that end would.
func (w *worker) simulate() error {
	h := w.history
	time.Sleep(h.Elapsed + downTime)
	disk, err := kernel.NewDisk(filepath.Join(engine.StableScratch, diskName), filepath.Join(engine.StableScratch, atticName),
		powerloss.Options{POSIX: w.job.Plan.Theme == rebuilt.POSIX, RenamesKeepCreations: true, PreferTears: true})
	if err != nil {
		return err
	}
	if h.Unsynced != nil {
		disk.Import(h.Unsynced)
		h.Unsynced = nil
	}

	w.process = kernel.Process{Name: "replica", EarlierBoots: w.job.Boot, Disk: disk}
	w.aim = newAim(w.job, w.record, w.engine.NewRandom())
	w.ended = make(chan struct{})
	go func() {
		w.process.Enter()
		setModificationTimes(h.Modified)
		if w.job.Boot == 0 {
			runReference(w)
		} else {
			runBoot(w)
		}
		w.end()
	}()
	w.awaitEnd()

	if w.result.Crash != "" {
		w.finishCrash(disk)
		h.FailedStarts = 0 // The crash may have left new empty files.
	}
	h.Killed = h.Unsynced != nil
	h.Elapsed = w.engine.Now()
	h.Modified = modificationTimes()
	w.result.History = *h
	return nil
}

// awaitEnd waits for the end of the process, and fails it if it hangs.
func (w *worker) awaitEnd() {
	for {
		before := w.calls
		select {
		case <-w.ended:
			return
		case <-time.After(callTimeMax):
		}
		if w.calls != before {
			continue
		}

		var stacks []string
		for _, g := range w.process.Stacks() {
			if text := stackText(g.Stack); text != "" && !slices.Contains(stacks, text) && len(stacks) < differencesShown {
				stacks = append(stacks, text)
			}
		}
		w.stop(func() {
			w.result.Failure = fmt.Sprintf("%s has not returned after %v of simulated time\n  a goroutine is in:\n%s",
				strings.Join(w.active, " or "), callTimeMax, strings.Join(stacks, "  a goroutine is in:\n"))
		})
	}
}

// finishCrash completes the story of a crash, and takes the disk to the state that it leaves.
func (w *worker) finishCrash(disk *kernel.Disk) {
	r := &w.result
	if !w.aim.losesPower() {
		r.Ending[0] = "the process is killed " + r.Ending[0]
		if w.job.Plan.Theme == rebuilt.AfterKill { // In the other themes, the cache reaches the disk before the next boot.
			w.history.Unsynced = disk.Export()
		}
		return
	}

	r.Ending[0] = "the power fails " + r.Ending[0]
	lost := disk.LosePower(w.engine.NewRandom())
	r.Losses = len(lost)
	for _, loss := range lost[:min(len(lost), lossesShown)] {
		r.Ending = append(r.Ending, "  "+printable(loss.Text), "    written by "+sourceOf(loss.By))
	}
	if len(lost) > lossesShown {
		r.Ending = append(r.Ending, fmt.Sprintf("  %d more changes are lost", len(lost)-lossesShown))
	}
}

// stop kills the process, after note has recorded why. Only the first reason counts. A goroutine of the process does
// not return from it.
func (w *worker) stop(note func()) {
	kernel.Outside(func() {
		if w.over {
			return
		}
		w.over = true
		note()
		w.process.Kill()
		close(w.ended)
	})
}

// end ends the process without a crash, after which all its files are durable.
func (w *worker) end() { w.stop(func() {}) }

// fail ends the process because the state machine has done something wrong.
func (w *worker) fail(format string, args ...any) {
	text := printable(fmt.Sprintf(format, args...))
	w.stop(func() { w.result.Failure = text })
}

// refuse ends the process because the state machine cannot be tested.
func (w *worker) refuse(format string, args ...any) {
	text := printable(fmt.Sprintf(format, args...))
	w.stop(func() { w.result.Refusal = text })
}

// check ends the process if an operation on the test's own files has failed.
func (w *worker) check(err error) {
	if err != nil {
		w.refuse("the test's own files have failed: %v", err)
	}
}

// printable replaces the control characters that a terminal would interpret.
func printable(text string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsControl(c) && c != '\n' && c != '\t' {
			return unicode.ReplacementChar
		}
		return c
	}, text)
}

// tell adds a line to the story.
func (w *worker) tell(format string, args ...any) {
	w.result.Story = append(w.result.Story, fmt.Sprintf(format, args...))
}

// call runs f, which calls a method of the state machine or a function of the Spec.
func (w *worker) call(method string, f func()) {
	w.calls++
	w.lastCall = method
	w.active = append(w.active, method)
	f()
	i := slices.Index(w.active, method)
	w.active = slices.Delete(w.active, i, i+1)
}

// betweenCalls may crash the process.
func (w *worker) betweenCalls() {
	if w.aim.afterCall(w.lastCall) {
		w.crashBetweenCalls()
	}
}

// crashBetweenCalls crashes the process, unless this boot must not crash.
func (w *worker) crashBetweenCalls() {
	if !w.aim.disarmed {
		w.crash("")
	}
}

// crash kills the process. detail continues a sentence about the moment.
func (w *worker) crash(detail string) {
	w.stop(func() {
		w.result.Crash = "between calls"
		if len(w.active) > 0 {
			w.result.Crash = "in " + w.active[len(w.active)-1]
		}
		w.result.Ending = []string{w.result.Crash + detail}
	})
}

// operation implements kernel.Options.DiskError, which precedes each change and each sync. None fails.
func (w *worker) operation(_ *kernel.Process, op kernel.FileCall) (allowed int, err syscall.Errno) {
	w.operations++
	if w.wake != nil && w.operations >= w.wakeAt {
		close(w.wake)
		w.wake = nil
	}

	if w.aim.beforeOperation(op) {
		what := "a change of"
		if op.Kind == kernel.Sync {
			what = "a sync of"
		} else if op.Size > 0 {
			what = "a write to"
		}
		var pcs [64]uintptr
		source := sourceOf(pcs[:runtime.Callers(1, pcs[:])])
		w.crash(fmt.Sprintf(", before %s %s by %s", what, printable(op.File()), source))
	}
	return op.Size, 0
}

// moment implements kernel.Options.Moment. File operations take time, so that other goroutines run meanwhile.
func (w *worker) moment(_ *kernel.Process, m kernel.Moment) time.Duration {
	switch m.Kind {
	case kernel.Changing:
		return changeTime/2 + w.below(changeTime)
	case kernel.Syncing:
		return syncTime/2 + w.below(syncTime)
	case kernel.Bypassing:
		w.noteBypass(m.Path)
	}
	return 0
}

// pause implements kernel.Options.Pause.
func (w *worker) pause(*kernel.Process) time.Duration {
	if w.job.Boot == 0 || w.engine.IntN(pauseOneIn) > 0 {
		return 0
	}
	return w.below(pauseMax)
}

func (w *worker) below(d time.Duration) time.Duration { return time.Duration(w.engine.IntN(int(d))) }

// idle lets time pass, for the state machine's timers. It often returns in the middle of the work that they start, so
// that the next call overlaps that.
func (w *worker) idle(r *rand.Rand) {
	longest := time.Duration(pick(r, 20, 300, 300, 3000, 3000, 70_000)) * time.Millisecond
	wake := make(chan struct{})
	w.wake = wake
	w.wakeAt = w.operations + pick(r, 1, 1, 2, 3, 5, 50)
	began, before := time.Now(), w.operations
	select {
	case <-wake:
	case <-time.After(longest):
	}

	if w.operations > before {
		w.lastCall = ""
		w.tell("%v pass, in which files change in the background", time.Since(began).Round(time.Millisecond))
		w.betweenCalls()
	}
}

// print implements kernel.Options.Output.
func (w *worker) print(_ *kernel.Process, text []byte) {
	w.output = append(w.output, text...)
	w.output = w.output[max(0, len(w.output)-outputBytesMax):]
}

// exit implements kernel.Options.Exit.
func (w *worker) exit(_ *kernel.Process, code int, crash string) {
	during := "between calls"
	if len(w.active) > 0 {
		during = "in " + strings.Join(w.active, " or ")
	}
	if crash != "" {
		w.fail("the process crashes %s: %s", during, panicText(crash))
	} else {
		w.fail("the process exits with code %d %s, and its output ends with:\n%s", code, during, bytes.TrimSpace(w.output))
	}
}
