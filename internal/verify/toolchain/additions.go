package toolchain

// additions are the new files, by package. Each is called simulation.go.
var additions = map[string]string{
	"runtime": `package runtime

import (
	"internal/abi"
	"unsafe"
)

// Sim holds the hooks. They are called on goroutines of the bubble, once On is set. The program must have one processor.
var Sim struct {
	On        bool
	Worker    bool   // the program runs one simulation, and its initialization is deterministic too
	HeapSlack uint64 // the garbage, beyond the size of the live heap, at which it is collected

	Locking, Gosched          func()
	Waiting, Locked, Unlocked func(mutex unsafe.Pointer)

	// These are only called on a goroutine with a Process.
	Woken, Channel func()
	Panic          func(any)
	WallAhead      func() int64
}

func init() { Sim.Worker = gogetenv("` + workerVariable + `") != "" }

// SimGoroutine is a part of every goroutine. New goroutines inherit Process.
type SimGoroutine struct {
	Process, State unsafe.Pointer

	entry  *funcval
	exempt bool // from the hooks and the seed, while it collects garbage or is parked
}

//go:nosplit
func simulated() bool {
	gp := getg()
	return Sim.On && gp.bubble != nil && gp == gp.m.curg && !gp.sim.exempt
}

//go:nosplit
func simInProcess() bool { return getg().sim.Process != nil && simulated() }

// SimSelf returns the calling goroutine, or nil if it is not simulated.
func SimSelf() *SimGoroutine {
	if !simulated() {
		return nil
	}
	return &getg().sim
}

// SimEach calls f for the other goroutines of the caller's bubble, except its root.
func SimEach(f func(id uint64, g *SimGoroutine)) {
	self := getg()
	for _, gp := range allGsSnapshot() {
		if gp.bubble == self.bubble && gp != self && gp != self.bubble.root {
			f(gp.goid, &gp.sim)
		}
	}
}

// SimPinned reports whether the caller must neither yield nor park.
func SimPinned() bool { return getg().m.locks != 0 }

func SimYield() { goyield() }

// SimPark blocks until Ready is called.
func SimPark() {
	gp := getg()
	gp.sim.exempt = true // gopark must not call Sim.Woken
	gopark(nil, nil, waitReasonSleep, traceBlockSleep, 1)
	gp.sim.exempt = false
}

func (s *SimGoroutine) Ready() { goready((*g)(unsafe.Add(unsafe.Pointer(s), -int(unsafe.Offsetof(g{}.sim)))), 0) }

// simInherit makes a new goroutine of a process begin in simStart.
func simInherit(gp, parent *g, fn *funcval) {
	if gp.sim.Process = parent.sim.Process; gp.sim.Process != nil {
		gp.sim.entry, gp.sched.pc = fn, abi.FuncPCABIInternal(simStart)
	}
}

func simStart() {
	gp := getg()
	f := *(*func())(unsafe.Pointer(&gp.sim.entry))
	if gp.sim.entry = nil; simInProcess() {
		Sim.Woken()
	}
	f()
}

var simState, simOutsideState uint64

// SimSeed seeds all later scheduling decisions and random numbers of bubbles.
func SimSeed(seed uint64) { simState = simNext(&seed) }

// SimSeeded reports whether the caller's random numbers come from SimRandom.
//
//go:nosplit
func SimSeeded() bool { return simulated() || Sim.Worker && getg() == getg().m.curg }

//go:nosplit
func SimRandom() uint64 {
	if simulated() {
		return simNext(&simState)
	}
	return simNext(&simOutsideState)
}

// simNext is SplitMix64.
//
//go:nosplit
func simNext(state *uint64) uint64 {
	*state += 0x9e3779b97f4a7c15
	x := (*state ^ *state>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func simInHeap(p uintptr) bool { return spanOf(p) != nil }

// simKept lists the targets of weak pointers.
var simKept *simKeep

type simKeep struct {
	p    unsafe.Pointer
	next *simKeep
}

func simCollect() {
	if Sim.On && gcController.heapLive.Load() > 2*gcController.heapMarked+Sim.HeapSlack {
		simGC()
	}
}

// simGC ignores the calls of processes, because other goroutines would run for as long as the collection takes.
func simGC() {
	if gp := getg(); gp.sim.Process == nil {
		gp.sim.exempt = true
		GC()
		gp.sim.exempt = false
	}
}
`,

	"sync": `package sync

import (
	"runtime"
	"unsafe"
)

func simOn() bool { return runtime.Sim.On }

func (m *Mutex) simLock() {
	if simLocking(); !m.mu.TryLock() {
		m.simWaiting()
		m.mu.Lock()
	}
	m.simLocked()
}

func simLocking() {
	if runtime.SimSelf() != nil {
		runtime.Sim.Locking()
	}
}

func (m *Mutex) simWaiting() {
	if runtime.SimSelf() != nil {
		runtime.Sim.Waiting(unsafe.Pointer(m))
	}
}

func (m *Mutex) simLocked() bool {
	if runtime.SimSelf() != nil {
		runtime.Sim.Locked(unsafe.Pointer(m))
	}
	return true
}

func (m *Mutex) simUnlocked() {
	if runtime.SimSelf() != nil {
		runtime.Sim.Unlocked(unsafe.Pointer(m))
	}
}
`,

	"time": `package time

import "runtime"

func simBind(f func()) func() {
	g := runtime.SimSelf()
	if g == nil || g.Process == nil {
		return f
	}
	p := g.Process
	return func() {
		runtime.SimSelf().Process = p
		runtime.Sim.Woken()
		f()
	}
}

// simNow gives times in the bubble a monotonic reading, and the wall clock of the caller's process. Outside the bubble,
// a worker's clock stands at the time at which bubbles begin.
func simNow(sec int64, nsec int32, mono int64) (int64, int32, int64) {
	if mono != 0 && runtime.Sim.Worker {
		return 946684800, 0, 0
	} else if mono != 0 || !runtime.Sim.On {
		return sec, nsec, mono
	}
	now := sec*1e9 + int64(nsec)
	wall := now
	if g := runtime.SimSelf(); g != nil && g.Process != nil {
		wall += runtime.Sim.WallAhead()
	}
	return wall / 1e9, int32(wall % 1e9), now + startNano
}
`,

	"crypto/internal/sysrand": `package sysrand

import "runtime"

func simRead(b []byte) bool {
	if !runtime.SimSeeded() {
		return false
	}
	for i := range b {
		b[i] = byte(runtime.SimRandom())
	}
	return true
}
`,

	"syscall": `package syscall

// SimSocket is the descriptor of a simulated socket within the callback of a RawConn.
const SimSocket = 1 << 30

// Sim holds the hooks. Socket fails once Read is set.
var Sim struct {
	Read, Write func([]byte) (int, error)
	// Traps replace system calls of Linux, by number. The stack may move, so their arguments must not be pointers.
	Traps [512]func(a1 uintptr) (r1, r2 uintptr, err Errno)
}
`,

	"os": `package os

import (
	"internal/bytealg"
	"runtime"
	"slices"
)

// Sim holds the hooks. Output and Sync report whether they have handled the call.
var Sim struct {
	Hostname func() string
	Exit     func(code int)
	Output   func([]byte) bool
	Sync     func(fd int) bool
	Opened   func(fd int, f *File)
	Closing  func(fd int)
	ReadOnly func() bool
}

func simReadOnly() bool { return Sim.ReadOnly != nil && Sim.ReadOnly() }

// simPID is above every real ID, so that a signal sent to it reaches no process.
const simPID = 1<<22 + 1

func simWorker() bool { return runtime.Sim.Worker }

func simHostname() (name string) {
	if Sim.Hostname != nil {
		name = Sim.Hostname()
	}
	if name == "" && simWorker() {
		return "localhost"
	}
	return name
}

func simSort[T any](entries []T, name func(T) string) {
	if runtime.SimSeeded() {
		slices.SortFunc(entries, func(a, b T) int { return bytealg.CompareString(name(a), name(b)) })
	}
}
`,

	"os/signal": `package signal

import "runtime"

func simulated() bool { return runtime.SimSelf() != nil }
`,

	"internal/poll": `package poll

import "time"

type SimSocket interface {
	Read([]byte) (int, error)
	Write([]byte) (int, error)
	Close() error
	Shutdown(how int) error
	SetDeadline(t time.Time, read, write bool) error
	RawControl(func(uintptr)) error
	RawRead(func(uintptr) bool) error
	RawWrite(func(uintptr) bool) error
}

func simWritev(s SimSocket, v *[][]byte) (int64, error) {
	size := 0
	for _, b := range *v {
		size += len(b)
	}
	all := make([]byte, 0, size)
	for _, b := range *v {
		all = append(all, b...)
	}
	n, err := s.Write(all)
	consume(v, int64(n))
	return int64(n), err
}
`,

	"net": `package net

import (
	"context"
	"internal/poll"
	"net/netip"
	"syscall"
)

// Sim holds the hooks. Open listens if remote is nil, and otherwise dials.
var Sim struct {
	Lookup func(name string) (netip.Addr, bool)
	Open   func(ctx context.Context, network string, local, remote *TCPAddr) (SimSocket, error)
}

// A SimSocket is a connection or a listener.
type SimSocket interface {
	poll.SimSocket
	Accept() (SimSocket, error)
	Addrs() (local, remote Addr)
}

func simOpen(ctx context.Context, network string, laddr, raddr sockaddr) (*netFD, error) {
	local, _ := laddr.(*TCPAddr)
	remote, _ := raddr.(*TCPAddr)
	return simFD(network)(Sim.Open(ctx, network, local, remote))
}

func simFD(network string) func(SimSocket, error) (*netFD, error) {
	return func(s SimSocket, err error) (*netFD, error) {
		if err != nil {
			return nil, mapErr(err)
		}
		fd := &netFD{net: network, family: syscall.AF_INET, sotype: syscall.SOCK_STREAM}
		fd.laddr, fd.raddr = s.Addrs()
		fd.pfd.Sim, fd.pfd.Sysfd = s, -1
		return fd, nil
	}
}

func simLookupIP(host string) ([]IPAddr, error) {
	ip, ok := Sim.Lookup(host)
	if !ok {
		return nil, newDNSError(errNoSuchHost, host, "")
	}
	return []IPAddr{{IP: IP(ip.AsSlice()).To16()}}, nil
}

func simLookupHost(host string) ([]string, error) {
	ips, err := simLookupIP(host)
	if err != nil {
		return nil, err
	}
	return []string{ips[0].String()}, nil
}
`,
}
