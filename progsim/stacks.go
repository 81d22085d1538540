package progsim

import (
	"cmp"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
)

// A place identifies a call stack within one run.
type place uint64

func here() place {
	var pcs [32]uintptr
	var hash uint64
	for _, pc := range pcs[:runtime.Callers(2, pcs[:])] {
		hash = digest.Word(hash, uint64(pc))
	}
	return place(hash)
}

// plumbing matches the functions of the simulation, and the standard ones through which a program reaches it.
// Repeat and Eventually are never inlined, because their closures would then be named after the caller.
var plumbing = regexp.MustCompile(`^((runtime|runtime/debug|sync|time|context|os|io|io/ioutil|bufio|fmt|net|syscall|internal/.*|golang\.org/x/sys/unix)\.|` +
	`github\.com/seaworthy-raft/seaworthy/(progsim\.|internal/engine[./]))`)

// callers returns the current stack.
func callers() []uintptr {
	var pcs [64]uintptr
	return pcs[:runtime.Callers(2, pcs[:])]
}

// caller names the innermost function of the program on the current stack.
func caller() string { return callSite(callers()) }

// programFrames returns the program's part of a stack from runtime.Callers, innermost first.
func programFrames(stack []uintptr) (found []runtime.Frame) {
	frames := runtime.CallersFrames(stack)
	for more := len(stack) > 0; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if !plumbing.MatchString(f.Function) {
			found = append(found, f)
		}
	}
	return found
}

func frameText(f runtime.Frame) string {
	return fmt.Sprintf("%s at %s:%d", path.Base(f.Function), path.Base(f.File), f.Line)
}

// callSite names the innermost function of the program in a stack from runtime.Callers.
func callSite(stack []uintptr) string {
	frames := programFrames(stack)
	if len(frames) == 0 {
		return "the simulation's own code"
	}
	return frameText(frames[0])
}

// chainFrames is the number of innermost functions that callChain names. The first is usually a wrapper of all such calls.
const chainFrames = 3

// callChain is like callSite, but also names the next callers, and the innermost function of the test's own module.
func (w *World) callChain(stack []uintptr) string {
	var chain []string
	ownShown := false
	for i, f := range programFrames(stack) {
		own := strings.HasPrefix(f.Function, w.module)
		if i < chainFrames || (own && !ownShown) {
			chain = append(chain, frameText(f))
			ownShown = ownShown || own
		}
	}
	if len(chain) == 0 {
		return callSite(stack)
	}
	return strings.Join(chain, " < ")
}

var (
	stackState = regexp.MustCompile(`^goroutine [^\[]*\[([^,(\]]*)`)
	stackFrame = regexp.MustCompile(`(?m)^(created by \S+|\S+?)(?:\([^()]*\)| in goroutine \d+)?\n\t(.*:\d+)`)
)

// frames returns the program's part of a stack from runtime.Stack, without the addresses that differ between runs.
func frames(stack string) string {
	var b strings.Builder
	for _, m := range stackFrame.FindAllStringSubmatch(stack, -1) {
		name, created := strings.CutPrefix(m[1], "created by ")
		if plumbing.MatchString(name) || name == "panic" {
			continue
		} else {
			name = path.Base(name)
			if created {
				name = "created by " + name
			}
		}
		fmt.Fprintf(&b, "    %s at %s\n", name, path.Base(m[2]))
	}
	return b.String()
}

// inCall reports whether a stack from runtime.Stack is within a call of Repeat or Eventually.
func inCall(stack string) bool { return strings.Contains(stack, "progsim.(*boot).call(") }

var hexNumber = regexp.MustCompile(`\b0x[0-9a-f]{9,12}\b`)

// heapSpan exceeds the memory of a run.
const heapSpan = 1 << 34

// withoutPointers masks the heap addresses in a log line, because they differ between runs. Other numbers remain.
func (w *World) withoutPointers(line string) string {
	heap := uint64(reflect.ValueOf(w).Pointer())
	return hexNumber.ReplaceAllStringFunc(line, func(number string) string {
		if n, _ := strconv.ParseUint(number, 0, 64); max(n, heap)-min(n, heap) < heapSpan { // the pattern makes it valid
			return "0xPOINTER"
		}
		return number
	})
}

// crashText shortens the stack of a panic.
func crashText(crash string) string {
	if i := strings.LastIndex(crash, "\n\ngoroutine "); i >= 0 {
		return crash[:i] + "\n" + frames(crash[i:])
	}
	return crash
}

// stacks describes the goroutines of machines, each distinct stack once. Those that wait for a mutex come first, and
// then the calls of Repeat and Eventually.
func (w *World) stacks(machines ...*machine) string {
	type group struct {
		state, frames string
		rank, count   int
		on            []*machine
	}
	var groups []*group
	for _, m := range machines {
		if m.current == nil {
			continue
		}
		for _, goroutine := range m.current.process.Stacks() {
			g := &group{state: "running", frames: frames(goroutine.Stack), rank: 2}
			if state := stackState.FindStringSubmatch(goroutine.Stack); state != nil {
				g.state = strings.TrimSpace(state[1])
			}
			if goroutine.MutexWait > 0 {
				g.rank = 0
			} else if inCall(goroutine.Stack) {
				g.rank = 1
			}
			if i := slices.IndexFunc(groups, func(o *group) bool { return o.state == g.state && o.frames == g.frames }); i >= 0 {
				g = groups[i]
			} else if g.frames != "" {
				groups = append(groups, g)
			}
			g.count++
			if !slices.Contains(g.on, m) {
				g.on = append(g.on, m)
			}
		}
	}
	// A stack that few machines have is more likely to be the unusual one.
	slices.SortStableFunc(groups, func(a, b *group) int { return cmp.Or(a.rank-b.rank, len(a.on)-len(b.on)) })
	var b strings.Builder
	for _, g := range groups {
		fmt.Fprintf(&b, "%d in %s on %s:\n%s", g.count, g.state, names(g.on), g.frames)
	}
	return b.String()
}
