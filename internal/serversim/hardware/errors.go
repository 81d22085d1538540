package hardware

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Nearly all file operations come from a few places that write and sync the log, so an error at a random operation
// rarely tests any other place. A Failure therefore chooses by call site, which is the stack of the operation: the nth
// call from a site fails with a probability of 1/(Odds·n²).

// A Failure describes how operations fail.
type Failure struct {
	// Disk limits the failure to one disk, and Volume to some of the paths within the data directory. Both may be nil.
	Disk   *Disk
	Volume func(path string) bool
	// Err is syscall.EIO, ENOSPC or EMFILE. The last two strike only operations that allocate or open. If Err is zero,
	// operations block instead; that needs Options.WaitAnywhere.
	Err    syscall.Errno
	Extent Extent
	Odds   int
	// Rare also counts each site's calls before the failure, at a discount, and thereby spares those that are familiar.
	Rare bool
	// Reads makes only reads from the files of a log fail. Otherwise those never do: the log takes such an error for
	// corruption, which only a replica with healthy peers survives.
	Reads bool
	// Network makes calls of the network fail instead of file operations; see Injector.FailsCall.
	Network bool
}

// Extent says which operations fail after the first.
type Extent int

// The extents.
const (
	Once        Extent = iota
	SameSite           // all from the same call site
	WholeVolume        // all
	OtherSites         // further ones, chosen like the first
)

// An Injector makes operations of the disks and the network of one run fail.
type Injector struct {
	// Counting makes it count calls also while no failure is in effect, for Failure.Rare. That costs a twentieth of a run.
	Counting bool

	report   func(string)
	networks atomic.Int32 // the active failures of the network

	mu     sync.Mutex
	random *rand.Rand
	calls  map[site]int
	active []*injection
}

// familiarCalls is how many earlier calls count as one for Failure.Rare. A site that each replica has passed once, when it
// started, is not familiar yet.
const familiarCalls = 16

// site holds enough return addresses to reach beyond the wrappers of a file, into the code that handles its errors.
type site [10]uintptr

type injection struct {
	Failure
	calls  map[site]int
	first  site
	struck bool
	ended  chan struct{}
}

// NewInjector returns an injector that describes each operation that it has chosen to report.
func NewInjector(random *rand.Rand, report func(string)) *Injector {
	return &Injector{report: report, random: random, calls: map[site]int{}}
}

// Begin starts a failure, which lasts until end is called.
func (in *Injector) Begin(f Failure) (end func()) {
	i := &injection{Failure: f, calls: map[site]int{}, ended: make(chan struct{})}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.active = append(in.active, i)
	if f.Network {
		in.networks.Add(1)
	}

	return func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.active = slices.DeleteFunc(in.active, func(other *injection) bool { return other == i })
		if f.Network {
			in.networks.Add(-1)
		}
		close(i.ended)
	}
}

// FailsCall reports whether the caller's call of the network fails. It is a streams.Options.Fails.
func (in *Injector) FailsCall() bool {
	if in.networks.Load() == 0 {
		return false
	}
	i, _ := in.choose(nil, "a socket", usesNetwork)
	return i != nil
}

// choose returns the injection that strikes an operation, or nil, and whether the run has seldom used its call site. It can
// tell that only if it is Counting. in may be nil.
func (in *Injector) choose(d *Disk, path string, e effect) (_ *injection, rare bool) {
	if in == nil {
		return nil, false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(in.active) == 0 && !in.Counting {
		return nil, false
	}

	var s site
	runtime.Callers(3, s[:]) // from the caller of Process.do
	in.calls[s]++
	return in.strike(s, d, path, e), in.Counting && in.calls[s] <= familiarCalls
}

// strike returns the injection that strikes an operation at a site, or nil. The caller holds the lock.
func (in *Injector) strike(s site, d *Disk, path string, e effect) *injection {
	for _, i := range in.active {
		if !i.covers(d, path, e) {
			continue
		}
		if i.struck && i.Extent != OtherSites {
			if i.Extent == WholeVolume || (i.Extent == SameSite && s == i.first) {
				return i
			}
			continue
		}

		i.calls[s]++
		n := int64(i.calls[s])
		if i.Rare {
			n += int64(in.calls[s]-i.calls[s]) / familiarCalls
		}
		if in.random.Int64N(int64(i.Odds)*n*n) == 0 {
			i.first = s
			i.struck = true
			in.report(fmt.Sprintf("an operation on %s fails, in %v", cmp.Or(path, "/"), s))
			return i
		}
	}
	return nil
}

// fills reports whether operations of a disk may lack space. in may be nil.
func (in *Injector) fills(d *Disk) bool {
	if in == nil {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.ContainsFunc(in.active, func(i *injection) bool {
		return i.Err == syscall.ENOSPC && (i.Disk == nil || i.Disk == d)
	})
}

func (f *Failure) covers(d *Disk, path string, e effect) bool {
	switch {
	case f.Network || e == usesNetwork:
		return f.Network && e == usesNetwork
	case f.Disk != nil && f.Disk != d, f.Volume != nil && !f.Volume(path), f.Reads != (e&readsLog != 0):
		return false
	case inStorage(path) && (f.Err == syscall.ENOSPC || f.Err == syscall.EMFILE):
		return false
	case f.Err == syscall.ENOSPC:
		return e&allocates != 0
	case f.Err == syscall.EMFILE:
		return e&opens != 0
	case f.Err == 0:
		return e&waits != 0 && d.options.WaitAnywhere
	}
	return true
}

// closureSuffix is left out of the timeline, whose hash should not depend on how the compiler numbers closures.
var closureSuffix = regexp.MustCompile(`(\.func|\.gowrap|\.deferwrap|-range).*`)

// String names the functions of the site, innermost first.
func (s site) String() string {
	var names []string
	frames := runtime.CallersFrames(s[:])
	for frame, more := frames.Next(); more; frame, more = frames.Next() {
		name := frame.Function[strings.LastIndexByte(frame.Function, '/')+1:]
		names = append(names, closureSuffix.ReplaceAllString(name, ""))
	}
	return strings.Join(names, " < ")
}

// inject returns the error with which i makes an operation fail. i may be nil. If late is set, the operation takes effect
// nevertheless. The caller holds the disk's lock, which inject releases while the operation blocks.
func (p *Process) inject(i *injection, e effect) (late bool, err error) {
	d := p.disk
	if i == nil {
		return false, nil
	}

	switch i.Err {
	case 0:
		d.mu.Unlock()
		select {
		case <-i.ended:
		case <-p.dead:
		}
		d.mu.Lock()
		if p.isDead() {
			return false, errDead
		}
		return false, nil
	case syscall.ENOSPC:
		return false, errors.Join(vfs.ErrFull, i.Err)
	case syscall.EMFILE:
		return false, i.Err
	}

	late = e&closes != 0 || (e&(overwrites|syncs|syncsLog) != 0 && d.random.IntN(3) == 0)
	return late, i.Err
}

// Values of Failure.Volume.

// IsSnapshot reports whether a path is a snapshot or lies in the separate directory for those.
func IsSnapshot(path string) bool {
	return strings.Contains(path, "/snapshot-") || strings.HasPrefix(path, "/"+SnapshotsName)
}

// IsState reports whether a path belongs to a state machine.
func IsState(path string) bool { return strings.Contains(path, statePath) }

// IsLog reports whether a path belongs to a replica's log, apart from its snapshots, or to a host's journal.
func IsLog(path string) bool {
	return (strings.Contains(path+"/", "/log/") && !IsSnapshot(path)) || strings.HasPrefix(path, JournalPath)
}

// IsMetadata reports whether a path is none of the above, such as that of an identity file.
func IsMetadata(path string) bool { return !IsSnapshot(path) && !IsState(path) && !IsLog(path) }
