//go:build seaworthy_exact

package kernel

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

// isolation is what a process does not share with others; see Options.Isolate.
type isolation struct {
	environment *environment // nil until it is changed
	args        []string     // its value of os.Args while another process runs
	singletons  map[any]any
	handlers    []handler
	ignored     []os.Signal
	cleanups    []func()
	// listens means that it has opened a socket, or asked for a signal.
	listens bool
	usesUDP bool
	wakeups int
	// foreign are channels that it has used and not made.
	foreign  []*runtime.SimChannel
	lostSend []uintptr
	// began is the time of its first goroutine.
	began time.Time

	fileState
}

// killed holds the isolated processes that have been killed.
var killed []*Process

// isolated returns the caller's process if processes are isolated, and otherwise nil.
//
//go:norace
func isolated() *Process {
	if !options.Isolate {
		return nil
	}
	return Current()
}

// own returns the caller's copy of a singleton of the standard library, or nil.
func own(key any, inherited bool, create func() any) any {
	p := isolated()
	if p == nil || (inherited && p.Parent) {
		return nil
	}
	if p.singletons == nil {
		p.singletons = map[any]any{}
	}
	if _, ok := p.singletons[key]; !ok {
		outside(func() { p.singletons[key] = create() })
	}
	return p.singletons[key]
}

// argsOwner is the process whose value os.Args has, and parentArgs is the value with which a process begins.
var (
	argsOwner  *Process
	parentArgs []string
)

// takeArgs gives os.Args the value of a process whose goroutine is about to run. A variable has no methods to patch.
//
//go:norace
func (p *Process) takeArgs() {
	if p == argsOwner || p == nil || !options.Isolate {
		return
	}
	if argsOwner == nil || argsOwner.Parent {
		parentArgs = os.Args
	} else {
		argsOwner.args = os.Args
	}

	argsOwner = p
	switch {
	case p.Parent:
		os.Args = parentArgs
	case p.args == nil:
		os.Args = slices.Clone(parentArgs)
	default:
		os.Args = p.args
	}
}

func adoptCleanup(f func()) bool {
	p := isolated()
	if p == nil || p.Parent {
		return false
	}
	p.cleanups = append(p.cleanups, f)
	return true
}

// Cleanup calls the functions that the process has passed to t.Cleanup, unless they have begun. For a Parent, those
// include the ones from before the simulation.
func (p *Process) Cleanup(t *testing.T) {
	if p.Parent {
		testing.SimCleanup(t)
	}
	for len(p.cleanups) > 0 {
		last := len(p.cleanups) - 1
		f := p.cleanups[last]
		p.cleanups = p.cleanups[:last]
		f()
	}
}

// HasCleanups reports whether Cleanup has any function left that the process itself has passed to t.Cleanup.
func (p *Process) HasCleanups() bool { return len(p.cleanups) > 0 }

// An environment has entries of the form key=value.
type environment []string

func ownEnvironment(change bool) syscall.SimEnvironment {
	p := isolated()
	if p == nil || p.Parent || (p.environment == nil && !change) {
		return nil
	}
	if p.environment == nil {
		outside(func() { p.environment = new(environment(syscall.Environ())) })
	}
	return p.environment
}

func (e *environment) All() []string { return slices.Clone(*e) }
func (e *environment) Clear()        { *e = nil }

func (e *environment) Get(key string) (string, bool) {
	for _, entry := range *e {
		if name, value, _ := strings.Cut(entry, "="); name == key {
			return value, true
		}
	}
	return "", false
}

func (e *environment) Set(key, value string) error {
	if key == "" || strings.ContainsAny(key, "=\x00") || strings.Contains(value, "\x00") {
		return syscall.EINVAL
	}
	e.Unset(key)
	*e = append(*e, key+"="+value)
	return nil
}

func (e *environment) Unset(key string) {
	*e = slices.DeleteFunc(*e, func(entry string) bool { return strings.HasPrefix(entry, key+"=") })
}

// foreignMax bounds the list of a process that shares a channel per request with others.
const foreignMax = 256

// usingShared precedes the use of a channel that the caller's process has not made.
func usingShared(c *runtime.SimChannel, send bool, receiver unsafe.Pointer) {
	p := isolated()
	if p == nil || (c.InBubble && c.Maker == 0) { // the latter belong to the simulation
		return
	}
	if len(p.foreign) < foreignMax && !slices.Contains(p.foreign, c) {
		p.foreign = append(p.foreign, c)
	}
	if r := (*Process)(receiver); send && p.lostSend == nil && ((r != nil && r.killed) || madeByKilled(c)) {
		p.lostSend = callers()
	}
}

// orphanChannels marks the channels from which a killed process may have taken something that it never returns.
func (p *Process) orphanChannels() {
	p.noteQuietChannels()
	for _, c := range p.foreign {
		c.Orphaned = true
	}
	killed = append(killed, p)
}

// quiet holds the channels for which a healthy process has waited during most of its life, such as one that announces the
// end of the test. It is no sign of damage if the next process waits for them too. They are found in an order that can
// differ between runs, so neither this nor killed is a map, which would number their addresses in that order.
var quiet []*runtime.SimChannel

// quietWaitMin is the shortest wait that makes a channel quiet.
const quietWaitMin = time.Second

func (p *Process) noteQuietChannels() {
	now := time.Now()
	long := max(quietWaitMin, now.Sub(p.began)/2)

	runtime.SimEach(func(_ uint64, handle *runtime.SimGoroutine) {
		g := (*goroutine)(handle.State)
		if g == nil || g.process() != p || now.Sub(g.channelAt) < long {
			return
		}
		handle.Channels(func(c *runtime.SimChannel, _ bool) {
			if !isOrphaned(c) {
				quiet = append(quiet, c)
			}
		})
	})
}

// madeByKilled reports whether a killed process has made a channel.
func madeByKilled(c *runtime.SimChannel) bool {
	return slices.ContainsFunc(killed, func(p *Process) bool { return uintptr(unsafe.Pointer(p)) == c.Maker })
}

// isOrphaned reports whether a killed process may have left a channel in a state that blocks others.
func isOrphaned(c *runtime.SimChannel) bool {
	return (c.Orphaned || madeByKilled(c)) && !slices.Contains(quiet, c)
}

// LostSend returns the stack with which the process first sent a value to a killed one, or nil. The channel was in a
// variable that they shared.
func (p *Process) LostSend() []uintptr { return p.lostSend }

// Listens reports whether the process has ever opened a socket, or asked for a signal.
func (p *Process) Listens() bool { return p.listens }

// UsesUDP reports whether the process has ever opened a UDP socket.
func (p *Process) UsesUDP() bool { return p.usesUDP }

// Wakeups counts the times at which goroutines of an isolated process have started or woken up.
func (p *Process) Wakeups() int { return p.wakeups }

// callers returns the caller's stack, as runtime.Callers does.
func callers() []uintptr {
	var pcs [48]uintptr
	return slices.Clone(pcs[:runtime.Callers(3, pcs[:])])
}
