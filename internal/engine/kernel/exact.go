//go:build seaworthy_exact

package kernel

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"
)

// Exact reports whether the Go runtime is patched. If not, runs do not repeat exactly, and package net is real.
const Exact = true

type state struct {
	frozen, killed bool
	wallAhead      time.Duration

	isolation
}

var options Options

// Start begins the simulation. Call it just before the bubble starts. From then on, all real sockets are refused.
func Start(o Options) {
	options, waiting, stopped = o, nil, nil
	r := &runtime.Sim
	r.Locking, r.Waiting, r.Locked, r.Unlocked = locking, waitingFor, locked, unlocked
	r.Woken, r.Channel, r.Gosched, r.Panic, r.WallAhead = woken, usingChannel, gosched, panicked, wallAhead
	os.Sim.Hostname, os.Sim.Exit, os.Sim.Output = hostname, func(code int) { exit(code, "") }, output
	os.Sim.Opened, os.Sim.Closing, os.Sim.Sync, os.Sim.ReadOnly = opened, closing, syncFile, readOnly
	net.Sim.Lookup, net.Sim.Open = lookup, openSocket
	net.Sim.Interfaces = interfaces
	testing.SimAdopt = adoptCleanup
	r.WallAheadOf = wallAheadOf
	os.Sim.Boots = earlierBoots
	r.Own = own
	r.Poll = polling
	r.Shared = usingShared
	os.Sim.Pipe = openPipe
	os.Sim.Rank = listingRank
	signal.Sim.Notify = notify
	signal.Sim.Stop = stopNotifying
	signal.Sim.Reset = resetSignals
	signal.Sim.Ignore = ignoreSignals
	syscall.Sim.Environment = ownEnvironment
	syscall.Sim.Read, syscall.Sim.Write = rawRead, rawWrite
	trapSystemCalls()
	runtime.SimSeed(o.Seed)
	r.HeapSlack, r.On = 64<<20, true
}

// listingRank orders the entries of a directory for an isolated process. Like ext4, it uses a salted hash of the name.
func listingRank(name string) uint64 {
	if !options.Isolate {
		return 0
	}
	sum := sha256.Sum256(append(binary.LittleEndian.AppendUint64(nil, options.Seed), name...))
	return binary.LittleEndian.Uint64(sum[:])
}

// Current returns the process of the calling goroutine, or nil.
//
//go:norace
func Current() *Process {
	if g := runtime.SimSelf(); g != nil {
		return (*Process)(g.Process)
	}
	return nil
}

// Enter makes the calling goroutine, and all that it starts, part of p, or of no process if p is nil.
//
//go:norace
func (p *Process) Enter() {
	if g := runtime.SimSelf(); g != nil {
		if p != nil && options.Isolate && p.began.IsZero() {
			p.began = time.Now()
			entered = append(entered, p)
		}
		g.Process = unsafe.Pointer(p)
		self().maybeStop()
	}
}

// Outside calls f on behalf of the simulation: f belongs to no process, and is not interrupted unless it blocks.
func Outside(f func()) {
	if runtime.SimSelf() == nil {
		f()
	} else {
		outside(f)
	}
}

// MutexWait returns the longest time for which a goroutine of p has been waiting for a mutex.
//
//go:norace
func (p *Process) MutexWait() (longest time.Duration) {
	for g := waiting; g != nil; g = g.nextWaiting {
		if g.process() == p {
			longest = max(longest, time.Since(g.waitingSince))
		}
	}
	return longest
}

// SetFrozen stops or resumes the goroutines.
//
//go:norace
func (p *Process) SetFrozen(frozen bool) {
	p.frozen = frozen
	if !frozen {
		resume()
	}
}

// SetWallClock puts the process's wall clock ahead of the bubble's.
//
//go:norace
func (p *Process) SetWallClock(ahead time.Duration) { p.wallAhead = ahead }

//go:norace
func wallAhead() int64 {
	polling()
	return int64(Current().wallAhead)
}

// entered keeps the isolated processes alive, because the collector does not see the references that channels have to them.
var entered []*Process

// wallAheadOf implements runtime.Sim.WallAheadOf. A process that is not isolated may have been collected.
//
//go:norace
func wallAheadOf(process unsafe.Pointer) int64 {
	if !options.Isolate {
		return 0
	}
	return int64((*Process)(process).wallAhead)
}

// Kill stops the goroutines permanently, and closes the sockets and files, which releases their locks. The files of
// a Parent stay open, because the functions of Cleanup may still use them.
//
//go:norace
func (p *Process) Kill() {
	p.killed = true
	outside(func() {
		if p.Host != nil {
			p.Host.Kill(false)
		}
		if !p.Parent {
			closeFiles(p)
		}
		if options.Isolate && !p.Parent {
			p.releaseFiles()
		}
		if options.Isolate {
			p.orphanChannels()
		}
	})
}

// Stacks returns the goroutines of p, or those of no process if p is nil, oldest first and without the caller.
func (p *Process) Stacks() (all []Goroutine) {
	if p != nil && p.killed {
		return nil
	}
	found := map[uint64]Goroutine{}
	runtime.SimEach(func(id uint64, handle *runtime.SimGoroutine) {
		if (*Process)(handle.Process) == p {
			found[id] = describe(handle)
		}
	})
	if len(found) == 0 {
		return nil
	}
	text := make([]byte, 1<<20)
	n := runtime.Stack(text, true)
	for ; n == len(text); n = runtime.Stack(text, true) {
		text = make([]byte, 4*len(text))
	}
	for stack := range strings.SplitSeq(string(text[:n]), "\n\n") {
		var id uint64
		_, _ = fmt.Sscanf(stack, "goroutine %d", &id) // no goroutine has the ID 0
		if g, ok := found[id]; ok {
			g.Stack = stack
			found[id] = g
		}
	}
	for _, id := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[id])
	}
	return all
}

// describe returns a goroutine without its stack.
func describe(handle *runtime.SimGoroutine) (d Goroutine) {
	if g := (*goroutine)(handle.State); g != nil && g.wants != nil {
		d.MutexWait = time.Since(g.waitingSince)
	}
	handle.Channels(func(c *runtime.SimChannel, inSelect bool) {
		d.Orphaned = d.Orphaned || (isOrphaned(c) && !inSelect)
		d.Global = d.Global || !c.InBubble
	})
	return d
}

func hostname() string {
	if p := Current(); p != nil {
		return p.Name
	}
	return ""
}

//go:norace
func earlierBoots() int {
	if p := Current(); p != nil {
		return p.EarlierBoots
	}
	return 0
}

func output(b []byte) bool {
	p := Current()
	if p == nil || options.Output == nil {
		return false
	}
	if !p.killed {
		outside(func() { options.Output(p, b) })
	}
	return true
}

func panicked(value any) { exit(2, fmt.Sprintf("panic: %v\n\n%s", value, debug.Stack())) }

// exit ends the caller's process. It returns if the whole program should end instead.
func exit(code int, crash string) {
	p := Current()
	if p == nil || (options.Exit == nil && !p.killed) {
		return
	}
	if !p.killed {
		outside(func() {
			p.Kill()
			options.Exit(p, code, crash)
		})
	}
	select {}
}

// report passes a moment of the caller's process to the simulation.
func report(m Moment) {
	if p := Current(); p != nil && !p.killed && options.Moment != nil {
		var d time.Duration
		outside(func() { d = options.Moment(p, m) })
		sleep(d)
	}
}
