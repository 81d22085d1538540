package toolchain

// additions are the new files, by their names within GOROOT/src.
var additions = map[string]string{
	"runtime/simulation.go": `package runtime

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
	Poll           func()
	Panic          func(any)
	WallAhead      func() int64
	// Shared precedes the use of a channel that the caller's process has not made. For a send, receiver is the process
	// that waits for the value, if any.
	Shared func(c *SimChannel, send bool, receiver unsafe.Pointer)
	Own    func(key any, inherited bool, create func() any) any

	// WallAheadOf is called when a timer fires, perhaps on the system stack, so it must not allocate or block.
	WallAheadOf func(process unsafe.Pointer) int64

	// Fault is called in the handler of SIGSEGV, so it must not allocate, block or write pointers. If it returns true,
	// the access is retried.
	Fault func(address uintptr) bool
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
//
//go:nosplit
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

// SimStack returns the bounds of the caller's stack.
//
//go:nosplit
func SimStack() (lo, hi uintptr) { return getg().stack.lo, getg().stack.hi }

// SimOwn returns the copy of a package variable that the caller's process has, and calls create for the first one. It
// returns nil if the process uses the variable itself. An inherited variable is one that a parent sets for its children.
func SimOwn(key any, inherited bool, create func() any) any {
	if !simInProcess() {
		return nil
	}
	return Sim.Own(key, inherited, create)
}

// SimChannel is a part of every channel.
type SimChannel struct {
	Maker    uintptr // the Process; the collector does not scan all channels
	InBubble bool
	Orphaned bool // for the hooks' use
}

// SimTimerAhead returns how far the wall clock is ahead in the process that has made a timer's channel.
func SimTimerAhead(channel unsafe.Pointer) int64 {
	c := (*hchan)(channel)
	if c.sim.Maker == 0 {
		return 0
	}
	return Sim.WallAheadOf(*(*unsafe.Pointer)(unsafe.Pointer(&c.sim.Maker)))
}

func simUse(c *hchan, send bool) {
	if c == nil || c.timer != nil || c.sim.Maker == uintptr(getg().sim.Process) {
		return
	}
	var receiver unsafe.Pointer
	if send && c.recvq.first != nil {
		receiver = c.recvq.first.g.sim.Process
	}
	Sim.Shared(&c.sim, send, receiver)
}

// Channels calls f for each channel on which the goroutine is blocked.
func (s *SimGoroutine) Channels(f func(c *SimChannel, inSelect bool)) {
	for sg := s.g().waiting; sg != nil; sg = sg.waitlink {
		if c := sg.c.get(); c != nil {
			f(&c.sim, sg.isSelect)
		}
	}
}

func (s *SimGoroutine) g() *g { return (*g)(unsafe.Add(unsafe.Pointer(s), -int(unsafe.Offsetof(g{}.sim)))) }

// SimPinned reports whether the caller must neither yield nor park.
func SimPinned() bool { return getg().m.locks != 0 }

func SimYield() { goyield() }

// SimPoll precedes a call with which a loop may wait without blocking.
func SimPoll() {
	if simInProcess() {
		Sim.Poll()
	}
}

// simPollSend counts a send as a poll if it will give up at once.
func simPollSend(c *hchan, block bool) {
	if !block && (c == nil || full(c)) {
		Sim.Poll()
	}
}

// simPollReceive counts a receive as a poll if it reads a timer, or will return at once without a value.
func simPollReceive(c *hchan, block bool) {
	if c == nil || c.timer != nil || (empty(c) && (!block || c.closed != 0)) {
		Sim.Poll()
	}
}

// SimPark blocks until Ready is called.
func SimPark() {
	gp := getg()
	gp.sim.exempt = true // gopark must not call Sim.Woken
	gopark(nil, nil, waitReasonSleep, traceBlockSleep, 1)
	gp.sim.exempt = false
}

func (s *SimGoroutine) Ready() { goready(s.g(), 0) }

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

// simKey returns what is hashed instead of a word. For an address in the heap, that is a number that it got when it was
// first hashed, and that it loses when its object is freed. So neither the address nor its reuse has any effect.
func simKey(word uintptr) uintptr {
	if !Sim.Worker || spanOf(word) == nil {
		return word
	}
	if spanOfHeap(word) == nil { // no map has a key that points into a stack
		return 0
	}

	t := &simKeys
	lock(&t.lock)
	if 2*t.used >= t.size {
		t.rebuild(false)
	}
	slot := t.find(word)
	if slot.address == 0 {
		t.used++
		slot.address = word
		if simulated() {
			t.inside++
			slot.number = 2 * t.inside
		} else {
			t.outside++
			slot.number = 2*t.outside + 1
		}
	}
	number := slot.number
	unlock(&t.lock)
	return number
}

// simKeys is a hash table with linear probing. It is not in the heap, and keeps no object alive.
var simKeys simKeyTable

type simKeyTable struct {
	lock            mutex
	slots           uintptr
	size, used      uintptr
	inside, outside uintptr // the numbers given out
}

type simKeySlot struct{ address, number uintptr }

const simKeySlotSize = unsafe.Sizeof(simKeySlot{})

func (t *simKeyTable) find(address uintptr) *simKeySlot {
	for i := uintptr(uint64(address) * 0x9e3779b97f4a7c15 >> 32); ; i++ {
		slot := (*simKeySlot)(unsafe.Pointer(t.slots + i&(t.size-1)*simKeySlotSize))
		if slot.address == address || slot.address == 0 {
			return slot
		}
	}
}

// rebuild doubles the table or, between marking and sweeping, removes the addresses of unmarked objects.
func (t *simKeyTable) rebuild(collect bool) {
	if collect && t.size == 0 {
		return
	}
	old, oldSize := t.slots, t.size
	if !collect {
		t.size = max(2*t.size, 1024)
	}
	t.slots = uintptr(sysAlloc(t.size*simKeySlotSize, &memstats.other_sys, "simulation"))
	if t.slots == 0 {
		throw("out of memory")
	}

	t.used = 0
	for i := range oldSize {
		slot := *(*simKeySlot)(unsafe.Pointer(old + i*simKeySlotSize))
		if slot.address == 0 {
			continue
		}
		if s := spanOfHeap(slot.address); collect && (s == nil || !s.markBitsForIndex(s.objIndex(slot.address)).isMarked()) {
			continue
		}
		*t.find(slot.address) = slot
		t.used++
	}
	if old != 0 {
		sysFree(unsafe.Pointer(old), oldSize*simKeySlotSize, &memstats.other_sys)
	}
}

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

	"sync/simulation.go": `package sync

import (
	"runtime"
	"unsafe"
)

func simOn() bool { return runtime.Sim.On }

func simPoll() { runtime.SimPoll() }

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

	"context/simulation.go": `package context

import "runtime"

func simPoll() { runtime.SimPoll() }
`,

	"time/simulation.go": `package time

import (
	"runtime"
	"unsafe"
)

// simTimerNow returns the time for a timer's channel. A timer fires outside its process, where Now has the true wall clock.
func simTimerNow(c chan Time) Time {
	now := Now()
	ahead := runtime.SimTimerAhead(*(*unsafe.Pointer)(unsafe.Pointer(&c)))
	if ahead == 0 {
		return now
	}
	moved := now.Add(Duration(ahead))
	moved.setMono(now.mono())
	return moved
}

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
// a worker's clock stands at the time at which simulations begin, 2030-01-01.
func simNow(sec int64, nsec int32, mono int64) (int64, int32, int64) {
	if mono != 0 && runtime.Sim.Worker {
		return 1893456000, 0, 0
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

	"crypto/internal/sysrand/simulation.go": `package sysrand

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

	"syscall/simulation.go": `package syscall

import (
	"runtime"
	"unsafe"
)

// SimSocket is the descriptor of a simulated socket within the callback of a RawConn.
const SimSocket = 1 << 30

// Sim holds the hooks. Socket fails once Read is set.
var Sim struct {
	Read, Write func([]byte) (int, error)
	// Environment returns nil if the caller uses the real one.
	Environment func(change bool) SimEnvironment
	// Trap replaces the system calls of Linux that a simulated goroutine makes with Syscall and Syscall6. It replaces
	// those in Always on any goroutine, and also with RawSyscall.
	Trap   func(SimCall) (r1, r2 uintptr, err Errno)
	Always [512]bool
}

type SimEnvironment interface {
	Get(key string) (string, bool)
	All() []string
	Set(key, value string) error
	Unset(key string)
	Clear()
}

func simEnvironment(change bool) SimEnvironment {
	if Sim.Environment == nil {
		return nil
	}
	return Sim.Environment(change)
}

// A SimCall is a system call. Its arguments may point into the stack, which moves while the trap runs.
type SimCall struct {
	Number uintptr
	Args   [6]uintptr
	lo, hi uintptr // the bounds of the stack to which Args refer
}

//go:nosplit
//go:norace
func (c *SimCall) relocate() {
	lo, hi := runtime.SimStack()
	for i := range c.Args {
		if c.lo <= c.Args[i] && c.Args[i] < c.hi {
			c.Args[i] += hi - c.hi
		}
	}
	c.lo, c.hi = lo, hi
}

// Pointer returns an argument. The result must not be stored in the heap.
//
//go:nosplit
//go:norace
//go:nocheckptr
func (c *SimCall) Pointer(i int) unsafe.Pointer {
	c.relocate()
	return *(*unsafe.Pointer)(unsafe.Pointer(&c.Args[i]))
}
`,

	"syscall/simulation_linux.go": `package syscall

import "runtime"

//go:nosplit
//go:norace
func simAlways(trap uintptr) bool { return trap < uintptr(len(Sim.Always)) && Sim.Always[trap] }

//go:nosplit
//go:norace
func simTrapped(trap uintptr) bool { return Sim.Trap != nil && (runtime.SimSelf() != nil || simAlways(trap)) }

//go:nosplit
//go:norace
func simTrap(trap, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2 uintptr, err Errno) {
	lo, hi := runtime.SimStack()
	return Sim.Trap(SimCall{trap, [6]uintptr{a1, a2, a3, a4, a5, a6}, lo, hi})
}

// Perform makes the real call.
//
//go:nosplit
//go:norace
func (c *SimCall) Perform() (r1, r2 uintptr, err Errno) {
	c.relocate()
	runtime_entersyscall()
	r1, r2, err = RawSyscall6(c.Number, c.Args[0], c.Args[1], c.Args[2], c.Args[3], c.Args[4], c.Args[5])
	runtime_exitsyscall()
	return
}
`,

	"os/simulation.go": `package os

import (
	"internal/bytealg"
	"internal/poll"
	"runtime"
	"slices"
)

// Sim holds the hooks. Output reports whether it has handled the call. Pipe returns nil for a real pipe.
var Sim struct {
	Hostname func() string
	Boots    func() int // the earlier ones of the caller's machine
	Exit     func(code int)
	Output   func([]byte) bool
	Sync     func(fd int) error
	Pipe     func(fd int) SimPipe
	Opened   func(fd int, f *File)
	Closing  func(fd int)
	ReadOnly func() bool
	Rank     func(name string) uint64
}

type SimPipe interface{ poll.SimSocket }

func (f *File) simOpened(pipe bool) {
	if Sim.Opened != nil {
		Sim.Opened(f.pfd.Sysfd, f)
		if pipe {
			f.pfd.Sim = Sim.Pipe(f.pfd.Sysfd)
		}
	}
}

func simReadOnly() bool { return Sim.ReadOnly != nil && Sim.ReadOnly() }

// simProcessID is above every real ID, so that a signal sent to it reaches no real process.
func simProcessID() int {
	const first = 1<<22 + 1
	if Sim.Boots == nil {
		return first
	}
	return first + Sim.Boots()
}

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
	if !runtime.SimSeeded() {
		return
	}
	slices.SortFunc(entries, func(a, b T) int {
		if Sim.Rank != nil {
			if x, y := Sim.Rank(name(a)), Sim.Rank(name(b)); x < y {
				return -1
			} else if x > y {
				return 1
			}
		}
		return bytealg.CompareString(name(a), name(b))
	})
}
`,

	"os/signal/simulation.go": `package signal

import (
	"os"
	"runtime"
)

// Sim holds the hooks.
var Sim struct {
	Notify func(chan<- os.Signal, []os.Signal)
	Stop   func(chan<- os.Signal)
	Reset  func([]os.Signal)
	Ignore func([]os.Signal)
}

func simulated() bool { return runtime.SimSelf() != nil }
`,

	"flag/simulation.go": `package flag

import (
	"maps"
	"runtime"
)

var simCommandLine *FlagSet

func (f *FlagSet) simOwn() *FlagSet {
	if f != simCommandLine {
		return f
	}
	own, ok := runtime.SimOwn(f, true, func() any {
		own := *f
		own.actual, own.formal, own.undef, own.parsed = maps.Clone(f.actual), maps.Clone(f.formal), maps.Clone(f.undef), false
		return &own
	}).(*FlagSet)
	if !ok {
		return f
	}
	return own
}
`,

	"log/simulation.go": `package log

import "runtime"

var simStandard *Logger

func (l *Logger) simOwn() *Logger {
	if l != simStandard {
		return l
	}
	own, ok := runtime.SimOwn(l, true, func() any { return New(l.Writer(), l.Prefix(), l.Flags()) }).(*Logger)
	if !ok {
		return l
	}
	return own
}
`,

	"log/slog/simulation.go": `package slog

import (
	"runtime"
	"sync/atomic"
)

func simDefault() *atomic.Pointer[Logger] {
	own, ok := runtime.SimOwn(&defaultLogger, true, func() any {
		own := new(atomic.Pointer[Logger])
		own.Store(defaultLogger.Load())
		return own
	}).(*atomic.Pointer[Logger])
	if !ok {
		return &defaultLogger
	}
	return own
}
`,

	"expvar/simulation.go": `package expvar

import "runtime"

func simVars() *Map {
	own, ok := runtime.SimOwn(&vars, true, func() any {
		own := new(Map)
		vars.Do(func(v KeyValue) { own.Set(v.Key, v.Value) })
		return own
	}).(*Map)
	if !ok {
		return &vars
	}
	return own
}
`,

	"net/http/simulation.go": `package http

import (
	"runtime"
	"slices"
)

// simOwn keeps processes from sharing connections. The first one to use a transport gets it, and the others a clone.
func (t *Transport) simOwn() *Transport {
	own, ok := runtime.SimOwn(t, false, func() any {
		if !t.simUsed {
			t.simUsed = true
			return t
		}
		own := t.Clone()
		if own.TLSClientConfig != nil && slices.Contains(own.TLSClientConfig.NextProtos, "h2") {
			own.ForceAttemptHTTP2 = true
		}
		protocols, _ := t.altProto.Load().(map[string]RoundTripper)
		for scheme, p := range protocols {
			if scheme != "https" { // that one has the connections of HTTP/2
				own.RegisterProtocol(scheme, p)
			}
		}
		return own
	}).(*Transport)
	if !ok {
		return t
	}
	return own
}

type simRoute struct {
	pattern string
	handler Handler
}

// simRoutes are those of the shared defaultServeMux.
var simRoutes []simRoute

func (mux *ServeMux) simRegistering(pattern string, handler Handler) {
	if mux == &defaultServeMux && runtime.Sim.Worker {
		simRoutes = append(simRoutes, simRoute{pattern, handler})
	}
}

func (mux *ServeMux) simOwn() *ServeMux {
	if mux != &defaultServeMux {
		return mux
	}
	own, ok := runtime.SimOwn(mux, true, func() any {
		own := new(ServeMux)
		for _, r := range simRoutes {
			own.registerErr(r.pattern, r.handler) // any error has been reported
		}
		return own
	}).(*ServeMux)
	if !ok {
		return mux
	}
	return own
}
`,

	"testing/simulation.go": `package testing

// SimAdopt is a hook. It reports whether it has taken a function that is passed to t.Cleanup.
var SimAdopt func(func()) bool

// SimCleanup calls the functions of t.Cleanup that have not begun yet.
func SimCleanup(t *T) { t.runCleanup(normalPanic) }
`,

	"internal/poll/simulation.go": `package poll

import (
	"syscall"
	"time"
)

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

// simPacketSocket is a SimSocket for UDP. A nil address means the one to which it is connected.
type simPacketSocket interface {
	ReadFrom([]byte) (n int, from syscall.SockaddrInet4, truncated bool, err error)
	WriteTo([]byte, *syscall.SockaddrInet4) (int, error)
}

func (fd *FD) simReadFrom(p []byte, from *syscall.SockaddrInet4) (int, error) {
	n, _, _, err := fd.simReadMsg(p, from)
	return n, err
}

func (fd *FD) simReadMsg(p []byte, from *syscall.SockaddrInet4) (n, oob, flags int, err error) {
	var truncated bool
	if n, *from, truncated, err = fd.Sim.(simPacketSocket).ReadFrom(p); truncated {
		flags = syscall.MSG_TRUNC
	}
	return n, 0, flags, err
}

func (fd *FD) simWriteTo(p []byte, to *syscall.SockaddrInet4) (int, error) {
	return fd.Sim.(simPacketSocket).WriteTo(p, to)
}

func (fd *FD) simWriteMsg(p []byte, to syscall.Sockaddr) (n, oob int, err error) {
	address, _ := to.(*syscall.SockaddrInet4)
	n, err = fd.simWriteTo(p, address)
	return n, 0, err
}

func (fd *FD) simLinger(l *syscall.Linger) error {
	if s, ok := fd.Sim.(interface{ SetResetOnClose(bool) }); ok {
		s.SetResetOnClose(l.Onoff != 0 && l.Linger == 0)
	}
	return nil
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

	"net/simulation.go": `package net

import (
	"context"
	"internal/poll"
	"net/netip"
	"syscall"
)

// Sim holds the hooks. Open listens if remote is nil, and otherwise dials. Interfaces returns one address for each.
var Sim struct {
	Lookup func(name string) (netip.Addr, bool)
	Open   func(ctx context.Context, network string, local, remote *TCPAddr) (SimSocket, error)

	Interfaces func() ([]Interface, []Addr)
}

// A SimSocket is a connection or a listener.
type SimSocket interface {
	poll.SimSocket
	Accept() (SimSocket, error)
	Addrs() (local, remote Addr)
}

func simOpen(ctx context.Context, network string, laddr, raddr sockaddr) (*netFD, error) {
	return simFD(network)(Sim.Open(ctx, network, simAddr(laddr), simAddr(raddr)))
}

func simAddr(a sockaddr) *TCPAddr {
	if udp, ok := a.(*UDPAddr); ok {
		return (*TCPAddr)(udp)
	}
	tcp, _ := a.(*TCPAddr)
	return tcp
}

func simInterfaceTable(index int) ([]Interface, error) {
	if Sim.Interfaces == nil {
		return interfaceTable(index)
	}
	all, _ := Sim.Interfaces()
	return all, nil
}

func simAddrTable(ifi *Interface) ([]Addr, error) {
	if Sim.Interfaces == nil {
		return interfaceAddrTable(ifi)
	}
	all, addrs := Sim.Interfaces()
	if ifi == nil {
		return addrs, nil
	}
	for i := range all {
		if all[i].Index == ifi.Index {
			return addrs[i : i+1], nil
		}
	}
	return nil, errNoSuchInterface
}

func simFD(network string) func(SimSocket, error) (*netFD, error) {
	return func(s SimSocket, err error) (*netFD, error) {
		if err != nil {
			return nil, mapErr(err)
		}
		fd := &netFD{net: network, family: syscall.AF_INET, sotype: syscall.SOCK_STREAM}
		fd.laddr, fd.raddr = s.Addrs()
		if _, ok := fd.laddr.(*UDPAddr); ok {
			fd.sotype, fd.isConnected = syscall.SOCK_DGRAM, fd.raddr != nil
		}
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
