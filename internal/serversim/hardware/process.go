package hardware

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// Process is one process's view of its machine. After Kill, all its operations fail and change nothing.
type Process struct {
	// Damage is the process in the record of damage.
	Damage damage.Subject

	disk *Disk
	dir  string
	dead chan struct{}

	observer func(LogEvent) // or nil
	intruder bool           // see Intrude
	// The disk's lock guards the following fields.
	stateDir     string // see OpenState
	synced       map[*vfs.Mem]*syncedLog
	open         []*handle
	refused      time.Time // when the log directory first lacked space in the current shortage
	stateRefused time.Time // when a Commit last did
	changed      bool      // see Changed
	errors       int       // see Errors
	// segmentsFail and segmentsCorrupt are set by BreakSegments.
	segmentsFail, segmentsCorrupt bool
}

var errDead = errors.New("the process was killed")

// Start starts a process that sees the data directory at dir. The previous one must have been killed.
func (d *Disk) Start(dir string) *Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, log := range d.logs {
		log.Restart()
	}
	return &Process{Damage: d.options.Damage.NewProcess(), disk: d, dir: dir, dead: make(chan struct{})}
}

// Kill ends the process, with or without a power loss. Only the first call has an effect.
func (p *Process) Kill(powerLoss bool) {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	if p.isDead() {
		return
	}
	close(p.dead)
	p.keepState()
	if powerLoss {
		p.disk.losePower()
	}
}

func (p *Process) isDead() bool {
	select {
	case <-p.dead:
		return true
	default:
		return false
	}
}

// Open returns the number of files and directories that the process has not closed.
func (p *Process) Open() int {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return len(p.open)
}

// OpenPaths returns the paths of those files and directories. After Kill, an attempt to close one still counts.
func (p *Process) OpenPaths() (paths []string) {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	for _, h := range p.open {
		paths = append(paths, h.name)
	}
	return paths
}

// RefusedFor returns how long ago a write to the log directory first failed in the current shortage, or zero.
// It is zero too if the state machine waits for space, because the replica then stops writing to its log.
func (p *Process) RefusedFor() time.Duration {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	if !p.refused.After(p.disk.relieved) || p.stateRefused.After(p.disk.relieved) {
		return 0
	}
	return time.Since(p.refused)
}

// An effect is a property of an operation that decides which faults apply to it.
type effect uint16

const (
	opens effect = 1 << iota
	allocates
	overwrites
	renames // it changes a directory
	syncs
	syncsLog
	readsLog
	closes
	usesNetwork

	// waits has the effects that can block.
	waits = opens | changes
	// changes has the effects that alter what a power loss leaves behind.
	changes = allocates | overwrites | renames | syncs | syncsLog
)

// do runs an operation under the disk's lock, unless a fault makes it fail.
func (p *Process) do(path string, e effect, op func() error) error {
	d, name := p.disk, filepath.Base(path)
	var rare bool
	defer func() { // after the lock is released
		if rare && e&changes != 0 {
			p.observe(Rare, nil)
		}
	}()
	d.mu.Lock()
	defer d.mu.Unlock()
	if e&syncsLog != 0 || (d.options.WaitAnywhere && e&waits != 0) {
		p.wait(e, d.options.WaitAnywhere && e&allocates != 0 && strings.HasPrefix(name, "snapshot-"))
	}
	if trap := d.trap; e&renames != 0 && trap != nil {
		d.trapIn--
		if d.trapIn <= 0 {
			d.trap = nil
			d.mu.Unlock()
			trap()
			d.mu.Lock()
		}
	}
	var late bool
	var err error
	shared := !inStorage(p.local(path)) // it shares the shortages of the data directory
	switch {
	case p.isDead():
		err = errDead
	case shared && e&opens != 0 && d.short[NoDescriptors] > 0:
		err = syscall.EMFILE
	case shared && e&allocates != 0 && d.short[Full] > 0, shared && e&(allocates|overwrites) != 0 && d.short[FullCopyOnWrite] > 0:
		spare := name == "log-new" // the log prepares its next segment early, and does without if that fails
		err = errors.Join(vfs.ErrFull, syscall.ENOSPC)
		if e&syncs == 0 && !spare && !p.refused.After(d.relieved) {
			p.refused = time.Now()
		}
	case e&allocates != 0 && d.short[NearlyFull] > 0 && strings.HasPrefix(name, "snapshot-"):
		err = errors.Join(vfs.ErrFull, syscall.ENOSPC)
	default:
		var i *injection
		i, rare = d.options.Injector.choose(d, p.local(path), e)
		late, err = p.inject(i, e)
	}
	if late {
		_ = op() // the injected error replaces its own
	}
	if err != nil {
		p.noteError(e, err)
		return &fs.PathError{Op: "access", Path: path, Err: err}
	}
	p.changed = p.changed || e&(allocates|overwrites|renames) != 0
	return op()
}

// noteError records a failed operation. The caller holds the disk's lock.
func (p *Process) noteError(e effect, err error) {
	p.errors++
	switch {
	case errors.Is(err, errDead):
	case errors.Is(err, syscall.ENOSPC):
		p.Damage.Note(damage.NoSpace)
	case errors.Is(err, syscall.EMFILE):
		p.Damage.Note(damage.NoDescriptors)
	case e&readsLog != 0:
		p.Damage.Note(damage.Unreadable)
	default:
		p.Damage.Note(damage.IOError)
	}
}

// wait releases the lock for the duration of an operation.
func (p *Process) wait(e effect, snapshot bool) {
	d := p.disk
	if e&(syncs|syncsLog) != 0 {
		duration := d.options.SyncTime/2 + time.Duration(d.random.Int64N(int64(d.options.SyncTime)+1))
		timer := time.NewTimer(duration)
		defer timer.Stop()
		d.mu.Unlock()
		select {
		case <-timer.C:
		case <-p.dead:
		}
		d.mu.Lock()
	}
	for (d.short[Stalled] > 0 || (snapshot && d.short[SlowSnapshots] > 0)) && !p.isDead() {
		resumed := d.resumed
		d.mu.Unlock()
		select {
		case <-resumed:
		case <-p.dead:
		}
		d.mu.Lock()
	}
}

// local returns a path relative to the data directory, with a leading slash, or "" for the directory itself.
func (p *Process) local(path string) string { return filepath.ToSlash(strings.TrimPrefix(path, p.dir)) }

// SegmentBytes implements system.System.
func (p *Process) SegmentBytes() int64 { return p.disk.options.SegmentBytes }

// ClockOffset implements system.System.
func (p *Process) ClockOffset() time.Duration {
	return time.Since(p.disk.began) * time.Duration(p.disk.options.FastPPM) / 1e6
}

// DiskFree implements system.System.
func (p *Process) DiskFree(path string) int64 {
	d := p.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.short[Full]+d.short[FullCopyOnWrite] > 0 || d.options.Injector.fills(d) {
		p.Damage.Note(damage.NoSpace)
		return 1
	}

	free := d.free(p.local(path))
	if free < d.options.SegmentBytes {
		p.Damage.Note(damage.NoSpace)
	}
	return max(free, 1)
}

// OpenLog implements system.System.
func (p *Process) OpenLog(path string) (dir system.LogDir, err error) {
	err = p.do(path, opens, func() error {
		logs, name := p.disk.logs, p.local(path)
		if logs[name] == nil {
			logs[name] = vfs.NewMem()
		}
		if err := p.lock(logs[name]); err != nil {
			return err
		}
		dir = &logDir{p, name, logs[name], p.newHandle(name)}
		return nil
	})
	return dir, err
}

// MakeDir implements system.System. Directories exist only through their content.
func (p *Process) MakeDir(path string) error { return p.do(path, 0, func() error { return nil }) }

// CheckPin decides system.Pin.Check. No mount changes, but the check can fail like any operation.
func (p *Process) CheckPin(path string) error { return p.do(path, 0, func() error { return nil }) }

// SyncDir implements system.System.
func (p *Process) SyncDir(path string) error {
	return p.do(path, opens|syncs, func() error { return nil })
}

// ReadDir implements system.System.
func (p *Process) ReadDir(path string) (entries []system.Entry, err error) {
	err = p.do(path, 0, func() error {
		d, prefix, isDir := p.disk, p.local(path)+"/", map[string]bool{}
		if log := d.logs[p.local(path)]; log != nil {
			names, _ := log.Names()
			for _, name := range append(names, "LOCK") {
				isDir[name] = false
			}
		}
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(d.files)), maps.Keys(d.logs)) {
			if rest, ok := strings.CutPrefix(name, prefix); ok {
				first, _, nested := strings.Cut(rest, "/")
				isDir[first] = nested || d.logs[name] != nil
			}
		}
		for _, name := range slices.Sorted(maps.Keys(isDir)) {
			entries = append(entries, system.Entry{Name: name, IsDir: isDir[name]})
		}
		return nil
	})
	return entries, err
}

// ReadFile implements system.System.
func (p *Process) ReadFile(path string) (content []byte, err error) {
	err = p.do(path, opens, func() error {
		if content = bytes.Clone(p.disk.files[p.local(path)]); content == nil {
			return &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
		}
		return nil
	})
	return content, err
}

// ReplaceFile implements system.System.
func (p *Process) ReplaceFile(path string, content []byte) error {
	return p.do(path, opens|allocates|renames|syncs, func() error {
		p.disk.files[p.local(path)] = bytes.Clone(content)
		return nil
	})
}

// Rename implements system.System.
func (p *Process) Rename(from, to string) error {
	return p.do(from, renames, func() error {
		logs := renameBelow(p.disk.logs, p.local(from), p.local(to))
		files := renameBelow(p.disk.files, p.local(from), p.local(to))
		if !logs && !files {
			return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
		}
		return nil
	})
}

// renameBelow moves the entries at or below a path, and reports whether there are any.
func renameBelow[T *vfs.Mem | []byte](entries map[string]T, from, to string) (found bool) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if strings.HasPrefix(name+"/", from+"/") {
			entries[to+name[len(from):]] = entries[name]
			delete(entries, name)
			found = true
		}
	}
	return found
}

// RemoveAll implements system.System.
func (p *Process) RemoveAll(path string) error {
	return p.do(path, renames, func() error {
		within := func(name string) bool { return strings.HasPrefix(name+"/", p.local(path)+"/") }
		maps.DeleteFunc(p.disk.logs, func(name string, _ *vfs.Mem) bool { return within(name) })
		maps.DeleteFunc(p.disk.files, func(name string, _ []byte) bool { return within(name) })
		return nil
	})
}
