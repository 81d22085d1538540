package hardware

import (
	"maps"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/vfs"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// Files returns the files of the data directory outside its logs, by their path within it, such as "/replica.json".
func (d *Disk) Files() Files {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.files)
}

// SetFiles replaces the files outside the logs. No process may be running.
func (d *Disk) SetFiles(files Files) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files = maps.Clone(files)
	d.options.Damage.Begin(damage.Replaced)
}

// Logs holds the log directories of a disk, by path.
type Logs map[string]*vfs.Mem

// Logs returns a copy of the logs.
func (d *Disk) Logs() Logs {
	d.mu.Lock()
	defer d.mu.Unlock()
	logs := Logs{}
	for path, log := range d.logs {
		logs[path] = log.Clone()
	}
	return logs
}

// LogPaths returns the paths of the logs, in order.
func (d *Disk) LogPaths() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.logs))
}

// SetLogs replaces the logs, and keeps the argument. No process may be running.
func (d *Disk) SetLogs(logs Logs) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.logs = logs
	d.options.Damage.Begin(damage.Replaced)
}

// Usage returns the bytes of all segments, and the number of snapshots, in the logs below a path.
func (d *Disk) Usage(below string) (segmentBytes int64, snapshots int) {
	for path, log := range d.Logs() {
		if !strings.HasPrefix(path, below+"/") {
			continue
		}

		names, _ := log.Names() // a copy has no faults
		for _, name := range names {
			if strings.HasPrefix(name, "snapshot-") {
				snapshots++
				_ = log.Remove(name)
			}
		}
		segmentBytes += log.Used()
	}
	return segmentBytes, snapshots
}

// An Image is a copy of a disk's files and logs, as a snapshot of its volume would be.
type Image struct {
	Files Files
	Logs  Logs

	origin *Disk
}

// Image copies the disk.
func (d *Disk) Image() Image { return Image{d.Files(), d.Logs(), d} }

// Load replaces the disk's content with a copy of an image. No process may be running.
func (d *Disk) Load(image Image) {
	logs := Logs{}
	for path, log := range image.Logs {
		logs[path] = log.Clone()
	}
	d.replace(maps.Clone(image.Files), logs)

	if image.origin == d {
		d.options.Damage.Note(damage.RolledBack)
		return
	}
	d.options.Damage.Note(damage.Copied)
	image.origin.options.Damage.Note(damage.Copied)
}

// Wipe deletes all files and logs. No process may be running.
func (d *Disk) Wipe() {
	d.replace(Files{}, Logs{})
	d.options.Damage.Note(damage.Wiped)
}

func (d *Disk) replace(files Files, logs Logs) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.files = files
	d.logs = logs
}

// Damage returns the disk's subject in the record of damage.
func (d *Disk) Damage() damage.Subject { return d.options.Damage }

// Intrude starts a second process beside one that has locked a log, and returns nil if there is none. For the new
// process the log stays locked, whatever happens to the first one.
func (d *Disk) Intrude(dir string) *Process {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, holder := range d.locks {
		if !holder.isDead() {
			return &Process{disk: d, dir: dir, dead: make(chan struct{}), intruder: true}
		}
	}
	return nil
}

// lock takes the lock of a log. The caller holds the disk's lock.
func (p *Process) lock(log *vfs.Mem) error {
	if holder := p.disk.locks[log]; p.intruder || (holder != nil && !holder.isDead()) {
		return osfs.ErrLocked
	}
	p.disk.locks[log] = p
	return nil
}

// Changed reports whether the process has written to the disk.
func (p *Process) Changed() bool {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return p.changed
}

// Faulted reports whether a fault, or the death of the process, has made one of its operations fail.
func (p *Process) Faulted() bool { return p.Errors() > 0 }

// Errors returns the number of such operations.
func (p *Process) Errors() int {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return p.errors
}

// Peek returns a file outside the logs, or nil. No fault affects it.
func (p *Process) Peek(path string) []byte {
	p.disk.mu.Lock()
	defer p.disk.mu.Unlock()
	return p.disk.files[p.local(path)]
}
