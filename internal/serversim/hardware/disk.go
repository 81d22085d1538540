// Package hardware simulates the disk and the clock of a replica's machine in a testing/synctest bubble. A Process
// implements system.System. All methods are safe for concurrent use.
package hardware

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Options describes a machine when no fault is in effect.
type Options struct {
	Seed uint64
	// SyncTime is the mean duration of an fsync.
	SyncTime time.Duration
	// SegmentBytes is the size of the log's segments.
	SegmentBytes int64
	// Volumes, if not nil, gives the disk a capacity; see Volume.
	Volumes []Volume
	// FastPPM is how much faster than true time the clock runs.
	FastPPM int64
	// WaitAnywhere lets every operation take time, not only the fsync of a log file. Callers may then wait while they
	// hold a mutex, which stops the clock of an ordinary bubble.
	WaitAnywhere bool
	// Injector, if not nil, can make operations fail.
	Injector *Injector
	// Damage receives the faults that take effect. It may be zero.
	Damage damage.Subject
}

// A Shortage is a condition in which some operations fail until it ends.
type Shortage int

const (
	// Full means that files cannot be created or grow.
	Full Shortage = iota
	// FullCopyOnWrite is like Full, but overwriting fails too.
	FullCopyOnWrite
	// NoDescriptors means that files cannot be opened.
	NoDescriptors
	// Stalled means that operations block.
	Stalled
	// NearlyFull means that snapshots do not fit, while everything else does.
	NearlyFull
	// SlowSnapshots means that writing a snapshot blocks, while everything else works.
	SlowSnapshots
	shortages
)

// Disk holds one data directory across restarts. Logs are vfs.Mem directories, which lose unsynced data in a power
// loss. Other files are only ever replaced atomically.
type Disk struct {
	options Options
	began   time.Time

	mu       sync.Mutex
	random   *rand.Rand
	logs     map[string]*vfs.Mem // by path within the data directory
	files    map[string][]byte
	state    Files                 // the state machine's own
	locks    map[*vfs.Mem]*Process // the latest holder of each log's lock
	short    [shortages]int
	resumed  chan struct{} // closed when a stall ends
	relieved time.Time     // the end of the latest shortage
	trap     func()
	trapIn   int // operations until trap is called

	largestSnapshot, largestSegment int64 // so far; see Volume
}

// New returns an empty disk.
func New(o Options) *Disk {
	return &Disk{options: o, began: time.Now(), random: rand.New(rand.NewPCG(o.Seed, 2)), logs: map[string]*vfs.Mem{},
		files: map[string][]byte{}, locks: map[*vfs.Mem]*Process{}, resumed: make(chan struct{})}
}

// Begin starts a shortage, which lasts until end is called.
func (d *Disk) Begin(s Shortage) (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.short[s]++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.short[s]--
		d.relieved = time.Now()
		close(d.resumed)
		d.resumed = make(chan struct{})
	}
}

// Has reports whether a shortage is in effect.
func (d *Disk) Has(s Shortage) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.short[s] > 0
}

// Trap calls f just before the nth change to a directory from now. Those come in bursts, around snapshots and new
// segments, and a crash at a random time rarely falls between two of them. A nil f cancels the trap.
func (d *Disk) Trap(n int, f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.trap, d.trapIn = f, n
}

// losePower drops some or all of the unsynced data.
func (d *Disk) losePower() {
	worst := d.random.IntN(2) == 0
	for _, path := range slices.Sorted(maps.Keys(d.logs)) {
		if worst {
			d.logs[path] = d.logs[path].Durable()
		} else {
			d.logs[path] = d.logs[path].Crash(d.random.IntN)
		}
	}
}
