package hardware

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A state machine's own files are real, because libraries such as bbolt need a descriptor. Each process gets a private
// copy, which the disk reads back when the process dies. Whatever its goroutines do afterwards reaches no successor.

// statePath stands for the real directory in errors and volumes.
const statePath = "/state/"

// Files holds the content of files by name. The content is never modified.
type Files map[string][]byte

// State returns the state machine's own files, as the latest process has left them.
func (d *Disk) State() Files {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.state)
}

// SetState replaces the state machine's own files. No process may be running.
func (d *Disk) SetState(files Files) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state = files
	d.options.Damage.End(damage.Corrupted)
	d.options.Damage.Begin(damage.Replaced)
}

// CorruptState is like SetState, for files with content that no state machine has written.
func (d *Disk) CorruptState(files Files) {
	d.SetState(files)
	d.options.Damage.Begin(damage.Corrupted)
}

// OpenState creates the real directory dir with the state machine's own files, and mounts it, so that
// system.System.Commit meets the disk's faults there. release ends the process, and removes the directory.
func (p *Process) OpenState(dir string) (release func(), err error) {
	if err := p.do(statePath, opens, func() error {
		mustWork(os.Mkdir(dir, 0o700))
		for name, content := range p.disk.state {
			mustWork(os.WriteFile(filepath.Join(dir, name), content, 0o600))
		}
		p.stateDir = dir
		return nil
	}); err != nil {
		return nil, err
	}
	unmount := system.Mount(dir, stateSystem{p: p})
	return func() {
		p.Kill(false)
		unmount()
		_ = os.RemoveAll(dir) // Windows refuses while a file is open; the run removes its parent too
	}, nil
}

// keepState reads the state machine's files back. The disk's lock keeps commits out, but not renames.
func (p *Process) keepState() {
	for err := fs.ErrNotExist; p.stateDir != "" && errors.Is(err, fs.ErrNotExist); {
		entries, failed := os.ReadDir(p.stateDir)
		mustWork(failed)
		p.disk.state, err = Files{}, nil
		for i := 0; i < len(entries) && err == nil; i++ {
			p.disk.state[entries[i].Name()], err = os.ReadFile(filepath.Join(p.stateDir, entries[i].Name()))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			mustWork(err)
		}
	}
}

// mustWork ends the program if the real disk fails, which says nothing about the code under test.
func mustWork(err error) {
	if err != nil {
		panic("the simulation cannot use its temporary directory: " + err.Error())
	}
}

// stateSystem is the system of a real directory on a simulated disk.
type stateSystem struct {
	system.OS
	p *Process
}

func (s stateSystem) SegmentBytes() int64 { return s.p.SegmentBytes() }

func (s stateSystem) Commit(path string, write func() error) error { return s.p.Commit(path, write) }

// Commit implements system.System. write is atomic: a fault strikes before or after it. A full disk always strikes
// before it, like a refused write, which is the only failure after which an engine may repeat its commit.
func (p *Process) Commit(path string, write func() error) error {
	e := syncs | renames
	if p.disk.options.WaitAnywhere { // an engine waits for space while it holds its mutex
		e |= allocates
	}
	err := p.do(statePath+filepath.Base(path), e, write)
	if errors.Is(err, vfs.ErrFull) {
		p.disk.mu.Lock()
		defer p.disk.mu.Unlock()
		p.stateRefused = time.Now()
	}
	return err
}

// AccessState stands for an operation on the state machine's own files that only an Injector can make fail.
func (p *Process) AccessState() error { return p.do(statePath, 0, func() error { return nil }) }
