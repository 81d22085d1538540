//go:build seaworthy_exact && (amd64 || arm64)

package kernel

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/seaworthy-raft/seaworthy/internal/engine/powerloss"
)

// Disks reports whether a Disk has any effect. That needs the patched runtime, and Linux on amd64 or arm64.
const Disks = true

// A Disk is a directory whose changes are moments, and can fail or be lost.
type Disk struct {
	root  string          // absolute, and without symbolic links
	model *powerloss.Disk // nil if nothing can be lost
}

// NewDisk returns the disk of an existing directory. If attic is not empty, the disk can lose unsynced changes, and
// keeps removed files in that directory.
func NewDisk(dir, attic string, o powerloss.Options) (*Disk, error) {
	d := &Disk{root: resolve(atCurrent, dir)}
	if d.root == "" {
		return nil, fmt.Errorf("cannot find %s through /proc/self/fd", dir)
	}
	if attic != "" {
		if err := os.MkdirAll(attic, 0o700); err != nil {
			return nil, err
		}
		d.model = powerloss.New(d.root, resolve(atCurrent, attic), o)
	}
	return d, nil
}

// LosePower undoes a part of the unsynced changes. The disk's process must have been killed.
func (d *Disk) LosePower(r *rand.Rand) (lost []powerloss.Loss) {
	d.use(func(m *powerloss.Disk) { lost = m.LosePower(r) })
	return lost
}

// Evict drops from the cache the writes whose sync has failed.
func (d *Disk) Evict() (lost []powerloss.Loss) {
	d.use(func(m *powerloss.Disk) { lost = m.Evict() })
	return lost
}

// use calls f with the model, if there is one. It reports whether there is.
func (d *Disk) use(f func(*powerloss.Disk)) bool {
	if d == nil || d.model == nil {
		return false
	}
	outside(func() {
		f(d.model)
		if err := d.model.Err(); err != nil {
			panic(fmt.Sprint("the real disk beneath the simulated one has failed: ", err))
		}
	})
	return true
}

// contains takes a path from resolve.
func (d *Disk) contains(path string) bool { return d != nil && within(d.root, path) }

// nameOf returns a FileCall.File for a path from resolve or pathOf.
func (d *Disk) nameOf(path string) func() string {
	return func() string {
		switch {
		case strings.HasSuffix(path, " (deleted)"): // the rest may be a real inode number
			return "a file without a name"
		case path == d.root:
			return "the directory"
		}
		return strings.TrimPrefix(path, d.root+"/")
	}
}

// nameOfOpen is nameOf for a descriptor. It saves the system call unless the name is needed.
func (d *Disk) nameOfOpen(fd uintptr) func() string {
	return func() string { return d.nameOf(pathOf(int(fd)))() }
}

// changing precedes a change of a path on the process's disk, and returns its error or zero. Other goroutines may run
// meanwhile.
func (p *Process) changing(kind CallKind, path string) syscall.Errno {
	report(Moment{Kind: Changing})
	_, err := p.admit(FileCall{Kind: kind, File: p.Disk.nameOf(path)})
	return err
}

// admit asks the simulation whether a call succeeds. It returns how many bytes may be written, or an error.
func (p *Process) admit(call FileCall) (allowed int, err syscall.Errno) {
	allowed = call.Size
	if options.DiskError != nil && !p.killed {
		outside(func() { allowed, err = options.DiskError(p, call) })
	}
	if p.killed {
		return 0, syscall.EPERM
	}
	return allowed, err
}

// beginSync notes what a sync of a descriptor covers. end makes that durable, or loses it and returns an error.
//
//go:norace
func beginSync(fd int) (end func() error) {
	p, d := isolated(), descriptorOf(uintptr(fd))
	if p != nil && p.killed { // it may still run, and must not acknowledge what a power loss has taken
		return func() error { return syscall.EPERM }
	}
	if p == nil || d == nil {
		return func() error { return nil }
	}
	if d.disk == nil {
		return p.beginSyncOutside(pathOf(fd))
	}

	sync := p.beginSync(d.disk, d.file, pathOf(fd))
	return func() error {
		err := sync()
		if d.direct && descriptorOf(uintptr(fd)) == d {
			d.evict()
		}
		return d.reportFailures(err)
	}
}

// beginSyncOutside begins a sync of a file that is not on the disk, and therefore never fails. The parent of the disk's
// directory matters, because the process may have removed or created that directory.
func (p *Process) beginSyncOutside(path string) (end func() error) {
	if p.Disk == nil || path != filepath.Dir(p.Disk.root) {
		return func() error { return nil }
	}

	var began powerloss.Time
	p.Disk.use(func(m *powerloss.Disk) { began = m.BeginSync(nil) })
	return func() error {
		if p.killed {
			return syscall.EPERM
		}
		p.Disk.use(func(m *powerloss.Disk) { m.EndSync(nil, path, began) })
		return nil
	}
}

// reportFailures takes the result of a sync. A failed one loses the writes of all descriptors, so Linux reports it once
// to each that was open.
func (d *descriptor) reportFailures(err error) error {
	if d.file == nil {
		return err
	}
	if err != nil {
		d.node.failedSyncs++
	} else if *d.failuresSeen != d.node.failedSyncs {
		err = syscall.EIO
	}
	*d.failuresSeen = d.node.failedSyncs
	return err
}

// beginSync takes a nil file for a directory, and for a disk that loses nothing.
func (p *Process) beginSync(d *Disk, f *powerloss.File, path string) (end func() error) {
	var began powerloss.Time
	d.use(func(m *powerloss.Disk) {
		began = m.BeginSync(f)
		if f != nil {
			f.Hold() // its descriptor may be closed meanwhile
			p.syncing = append(p.syncing, f)
		}
	})

	return func() error {
		_, err := p.admit(FileCall{Kind: Sync, File: d.nameOf(path)})
		if p.killed {
			return err
		}
		d.use(func(m *powerloss.Disk) {
			if err == 0 {
				m.EndSync(f, path, began)
			} else if f != nil {
				f.FailSync()
			}
			if f != nil {
				p.endSync(f)
			}
		})
		if err != 0 {
			return err
		}
		return nil
	}
}

func (p *Process) endSync(f *powerloss.File) {
	i := slices.Index(p.syncing, f)
	p.syncing = slices.Delete(p.syncing, i, i+1)
	f.Release()
}

// syncAll replaces the calls sync and syncfs.
func (p *Process) syncAll() {
	report(Moment{Kind: Syncing, WholeDisk: true})
	if !p.killed {
		p.Disk.use((*powerloss.Disk).SyncAll)
	}
	report(Moment{Kind: Synced})
}
