// Package toolchain builds programs against a Go runtime that schedules a testing/synctest bubble deterministically.
//
// The runtime is patched at build time, through the go command's -overlay flag; the installed files never change. Each
// patch names the text that it replaces, so a Go release that has changed that text is detected rather than mispatched.
package toolchain

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// ErrUnsupported means that the installed Go release cannot be patched.
var ErrUnsupported = errors.New("this Go release cannot be made deterministic")

// release is the only Go release whose runtime has been checked for other sources of nondeterminism.
const release = "go1.26"

// An edit inserts code after the single occurrence of a text in a file of GOROOT/src, or replaces that text.
type edit struct{ file, text, insert, replace string }

var edits = []edit{
	// Random numbers: map seeds, hash keys, math/rand, the order of select cases and of simultaneous timers.
	{file: "runtime/rand.go", text: "globalRand.state.Init(*seed)", replace: "globalRand.state.Init([32]byte{1})"},
	{file: "runtime/rand.go", text: "func rand() uint64 {", insert: "if simulated() { return simRand() }"},
	{file: "runtime/select.go", text: "j := cheaprandn(uint32(norder + 1))",
		insert: "if simulated() { j = uint32(simRand() % uint64(norder+1)) }"},
	{file: "runtime/time.go", text: "t.rand = cheaprand()", insert: "if simOn { t.rand = uint32(simRand()) }"},

	// Scheduling depends on the seed alone: not on time slices, slow system calls or goroutines outside the bubble.
	{file: "runtime/proc.go", text: "func retake(now int64) uint32 {", insert: "if simOn { return 0 }"},
	{file: "runtime/proc.go", text: "if pp.schedtick%61 == 0 &&", replace: "if !simOn && pp.schedtick%61 == 0 &&"},
	{file: "runtime/proc.go", text: "func runqput(pp *p, gp *g, next bool) {",
		insert: "if simOn && next { next = gp.bubble != nil && simRand()%2 == 0 }"},
	// A full run queue moves half of its goroutines elsewhere, and those outside the bubble would shift that boundary.
	{file: "runtime/runtime2.go", text: "runq     [256]guintptr", replace: "runq     [1024]guintptr"},
	{file: "runtime/proc.go", text: "batch *[256]guintptr", replace: "batch *[1024]guintptr"},

	{file: "runtime/sema.go", text: "func internal_sync_nanotime() int64 {", insert: "if simulated() { return getg().bubble.now }"},

	// Goroutines also switch between critical sections, and simulated time advances while they wait for a mutex.
	{file: "sync/mutex.go", text: "func (m *Mutex) Lock() {", insert: "simLock()"},
	{file: "runtime/runtime2.go", text: "var isIdleInSynctest = [len(waitReasonStrings)]bool{",
		insert: "waitReasonSyncMutexLock: true, waitReasonSyncRWMutexLock: true, waitReasonSyncRWMutexRLock: true,"},

	// A goroutine belongs to the simulated process of whoever started it, or set its timer. It stops with that process,
	// and reads that process's wall clock. Times get a monotonic reading, as they have outside a bubble.
	{file: "runtime/runtime2.go", text: "fipsOnlyBypass  bool", insert: "simMutexes int32; simProcess *SimulatedProcess"},
	{file: "runtime/proc.go", text: "newg.bubble = callergp.bubble", insert: "newg.simProcess, newg.simMutexes = callergp.simProcess, 0"},
	{file: "runtime/proc.go", text: "mcall(park_m)", insert: "if simOn && reason.isIdleInSynctest() { simStopIfFrozen() }"},
	{file: "sync/mutex.go", text: "func (m *Mutex) Unlock() {", insert: "simUnlock()"},
	{file: "time/sleep.go", text: "func AfterFunc(d Duration, f func()) *Timer {", insert: "f = simBind(f)"},
	{file: "time/time.go", text: "sec, nsec, mono := runtimeNow()", insert: "if mono == 0 { sec, nsec, mono = simNow(sec, nsec) }"},

	// Heap addresses differ between runs, so they must not affect the order of a map. All of them get the same hash,
	// which limits a map with pointer keys to one table of some 7,000 entries.
	{file: "runtime/alg.go", text: "func alginit() {",
		insert: "if simHashes { for i := range hashkey { hashkey[i] = uintptr(bootstrapRand()) }; return }"},
	{file: "runtime/hash64.go", text: "func memhash64Fallback(p unsafe.Pointer, seed uintptr) uintptr {",
		insert: "if spanOf(uintptr(r8(p))) != nil { return mix(m5, seed) }"},
	{file: "internal/runtime/maps/table.go", text: "const maxTableCapacity = 1024", replace: "const maxTableCapacity = 8192"},
}

// additions are new files of GOROOT/src.
var additions = map[string]string{
	"runtime/simulation.go": `package runtime

import "internal/runtime/math"

const simHashes = true

var (
	simOn    bool
	simState uint64
)

// SeedSimulation seeds all later scheduling decisions and random numbers of synctest bubbles.
func SeedSimulation(seed uint64) { simOn, simState = true, seed }

// SimulateLock precedes the locking of a mutex. It sometimes lets other goroutines of the bubble run.
func SimulateLock() {
	if !simulated() {
		return
	}
	if getg().m.locks == 0 {
		if simRand()%32 == 0 {
			goyield()
		}
		simStopIfFrozen()
	}
	getg().simMutexes++
}

// SimulateUnlock precedes the unlocking of a mutex.
func SimulateUnlock() {
	if gp := getg(); gp.simMutexes > 0 {
		gp.simMutexes--
	}
}

// A SimulatedProcess is a set of goroutines in a bubble. The program must run on one processor.
type SimulatedProcess struct {
	frozen  bool
	wall    int64
	stopped gQueue
}

// CurrentSimulatedProcess returns the process of the calling goroutine, or nil.
func CurrentSimulatedProcess() *SimulatedProcess { return getg().simProcess }

// Enter makes the calling goroutine part of p, or of no process if p is nil.
func (p *SimulatedProcess) Enter() {
	getg().simProcess = p
	simStopIfFrozen()
}

// SetFrozen stops or resumes the goroutines.
func (p *SimulatedProcess) SetFrozen(frozen bool) {
	for p.frozen = frozen; !frozen && !p.stopped.empty(); {
		goready(p.stopped.pop(), 0)
	}
}

// SetWallClock puts the wall clock that many nanoseconds ahead of the bubble's.
func (p *SimulatedProcess) SetWallClock(ahead int64) { p.wall = ahead }

// simStopIfFrozen is called when a goroutine wakes up or is about to lock a mutex. A goroutine that holds one continues
// for now, because it may be a mutex that all processes share, such as the network's.
func simStopIfFrozen() {
	gp := getg()
	if p := gp.simProcess; p != nil && p.frozen && gp.simMutexes == 0 {
		p.stopped.pushBack(gp)
		gopark(nil, nil, waitReasonSleep, traceBlockSleep, 1)
	}
}

// SimulatedWallClock returns how far the caller's wall clock is ahead of the bubble's, and whether a simulation runs.
func SimulatedWallClock() (ahead int64, ok bool) {
	if p := getg().simProcess; p != nil {
		ahead = p.wall
	}
	return ahead, simOn
}

//go:nosplit
func simulated() bool {
	gp := getg()
	return simOn && gp.bubble != nil && gp == gp.m.curg
}

//go:nosplit
func simRand() uint64 {
	simState += 0x9e3779b97f4a7c15
	hi, lo := math.Mul64(simState^simState>>31, 0xbf58476d1ce4e5b9)
	hi, lo = math.Mul64(hi^lo, 0x94d049bb133111eb)
	return hi ^ lo
}
`,
	"sync/simulation.go": `package sync

import "runtime"

func simLock()   { runtime.SimulateLock() }
func simUnlock() { runtime.SimulateUnlock() }
`,
	"time/simulation.go": `package time

import "runtime"

func simBind(f func()) func() {
	p := runtime.CurrentSimulatedProcess()
	if p == nil {
		return f
	}
	return func() {
		p.Enter()
		f()
	}
}

func simNow(sec int64, nsec int32) (_ int64, _ int32, mono int64) {
	ahead, ok := runtime.SimulatedWallClock()
	if !ok {
		return sec, nsec, 0
	}
	now := sec*1e9 + int64(nsec)
	return (now + ahead) / 1e9, int32((now + ahead) % 1e9), now + startNano
}
`,
}

// patch returns the new content of each changed or added file, by its name within src.
func patch(version, src string) (map[string]string, error) {
	if version != release && !strings.HasPrefix(version, release+".") {
		return nil, fmt.Errorf("%w: it is %s, and only %s is supported", ErrUnsupported, version, release)
	}
	files := map[string]string{}
	for _, e := range edits {
		text, ok := files[e.file]
		if !ok {
			content, err := os.ReadFile(filepath.Join(src, filepath.FromSlash(e.file)))
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
			}
			text = string(content)
		}
		if n := strings.Count(text, e.text); n != 1 {
			return nil, fmt.Errorf("%w: %s of %s contains %q %d times instead of once", ErrUnsupported, e.file, version, e.text, n)
		}
		if e.insert != "" { // on the same line, so that line numbers in stack traces stay right
			e.replace = e.text + "; " + e.insert + ";"
			if strings.HasSuffix(e.insert, ",") {
				e.replace = e.text + e.insert
			}
		}
		files[e.file] = strings.Replace(text, e.text, e.replace, 1)
	}
	for name, text := range additions {
		files[name] = text
	}
	return files, nil
}
