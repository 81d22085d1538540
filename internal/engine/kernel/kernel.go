// Package kernel is the operating system of a simulation: processes that can be paused, frozen and killed, and the
// network beneath package net. It implements the hooks that package toolchain adds to the runtime and the standard
// library. Without that patch, it compiles but has no effect; see [Exact].
//
// Only one goroutine of the simulation runs at a time, until it blocks or calls a hook, so the state here has no locks.
//
// The goroutines of a frozen or killed process stop when they next start, wake up, lock a mutex or use a channel, even
// if they hold mutexes. Processes share package variables, however. So while a goroutine from outside the process waits
// for such a mutex, its holder continues until it has unlocked it. If its process has been killed, package os refuses to
// create, rename, truncate or remove files for it, or to open them for writing; only with Options.Isolate on Linux are os.Root
// and direct system calls covered too. If it waits for another goroutine of that process, see [Unblock].
//
// Files are real, but syncs are not; see [Disk]. The heap is collected while all goroutines are blocked, and a program
// cannot observe that: finalizers never run, and pools and weak pointers keep their values.
package kernel

import (
	"net/netip"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

// Options configures a simulation. Each function may be nil.
//
// The functions that take a Process run on the goroutine concerned, but outside that process, and are not interrupted
// unless they block. If one kills or freezes the process, the goroutine stops when it returns.
type Options struct {
	// Seed determines the order of goroutines and maps, and the numbers of math/rand and crypto/rand.
	Seed uint64
	// Isolate gives each process its own signals, environment, os.Args, HTTP connections, and singletons of the standard library.
	// Where Disks is set, it also gets its own working directory and descriptors, and sees simulated file times.
	// Only with Isolate do the values that timers send follow the process's wall clock.
	Isolate bool
	// Home, if set, is a name of the working directory that is the same in every run.
	Home string
	// ReadOnly, if set, is a directory whose files isolated processes cannot change where Disks is set. The path must be
	// absolute, and without symbolic links.
	ReadOnly string
	// Lookup resolves host names other than localhost.
	Lookup func(name string) (netip.Addr, bool)
	// RealSocket reports that a goroutine without a simulated network has tried to dial, to listen, or to resolve a name
	// that Lookup does not know. The call fails.
	RealSocket func(address string)
	// Pause precedes every lock and channel operation. The goroutine sleeps for the time returned.
	Pause func(*Process) time.Duration
	// Moment reports an event. The goroutine sleeps for the time returned.
	Moment func(*Process, Moment) time.Duration
	// DiskError precedes each change and sync of a process's Disk, and must not block. It returns an error, or the number
	// of bytes that may be written.
	DiskError func(*Process, FileCall) (allowed int, err syscall.Errno)
	// Output receives what a process writes to os.Stdout and os.Stderr. It must not keep b.
	Output func(p *Process, b []byte)
	// Exit reports a call of os.Exit, or a panic with its stack as crash. The process has been killed. If Exit is nil,
	// the whole program ends instead.
	Exit func(p *Process, code int, crash string)
}

// A Moment is an event in a process at which a fault can be aimed.
type Moment struct {
	Kind MomentKind
	// Path is the name with which the file of Syncing, Synced or Bypassing was opened, or empty if that is unknown.
	Path string
	// WholeDisk means that the call of Syncing is sync or syncfs. Those never fail, so Options.DiskError does not see them.
	WholeDisk bool
	// Conn is the process's end of the connection of Dialed or Accepted.
	Conn *streams.Conn
}

// MomentKind says what has happened.
type MomentKind int

// The kinds of moment.
const (
	Syncing   MomentKind = iota // a sync begins: fsync, msync or the like
	Synced                      // that call is about to return
	Dialed                      // an outbound connection has opened
	Accepted                    // an inbound connection has been accepted
	Changing                    // a call is about to change the process's Disk
	Bypassing                   // a process that has a Disk has opened a regular file elsewhere for writing
)

// A FileCall is a system call that a disk can fail.
type FileCall struct {
	Kind CallKind
	// File returns the path of the file within the disk.
	File func() string
	// A write has Size bytes from Offset. The first Allocated of those need no free space.
	Offset          int64
	Size, Allocated int
}

// A CallKind is a class of file calls.
type CallKind int

// The classes of calls.
const (
	Allocate CallKind = iota // it needs free space: it creates a name, or allocates blocks
	Change                   // it overwrites, truncates, renames or removes
	Sync
)

// A Process is a set of goroutines with their files and sockets: one life of a machine. Its fields must not change
// after its first use. The zero value is a process without a network.
type Process struct {
	// Name is the result of os.Hostname.
	Name string
	// EarlierBoots counts the earlier processes of the machine. Each has its own result of os.Getpid.
	EarlierBoots int
	// IP is the machine's IPv4 address. Loopback and unspecified addresses also mean this machine.
	IP netip.Addr
	// Host carries the sockets of package net. If it is nil, they are refused.
	Host *streams.Host
	// Disk may be nil. Only the changes that the process makes there count, and only with Options.Isolate.
	Disk *Disk
	// Parent means that it uses the real environment and singletons, which the others copy when they first need them.
	Parent bool

	state
}

// A Goroutine describes a goroutine that has not ended.
type Goroutine struct {
	// Stack has the format of runtime.Stack. Its addresses and IDs differ between runs.
	Stack string
	// MutexWait is the simulated time for which the goroutine has been waiting for a mutex.
	MutexWait time.Duration
	// Orphaned means that it waits for nothing but a channel that a killed process has made or used, unless that process
	// has itself waited for it during most of its life.
	Orphaned bool
	// Global means that it waits for a channel that was made before the simulation began, perhaps among others.
	Global bool
}
