package powerloss

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
)

// Unsynced holds the unsynced changes of a Disk, so that another process of the same executable can still lose them.
// It is plain data, for package gob, and leaves out the writes of failed syncs.
type Unsynced struct {
	Clock Time
	Files []exportedFile // in the order of Disk.dirty
	Names []exportedName
	// Code is the address of one function, which moves with all others if the executable is position-independent.
	Code uintptr
}

type exportedFile struct {
	Inode uint64
	// Via is a name that the file has, perhaps in the attic. Path is its name for reports.
	Via, Path string
	Changes   []exportedChange
}

type exportedChange struct {
	At             Time
	Off, End, Size int64
	Old            []exportedExtent
	Cuts           bool
	By             Origin
}

type exportedExtent struct {
	Off  int64
	Data []byte
}

type exportedName struct {
	Change        NameChange
	At            Time
	Spare         string
	Saved, Synced bool
	Directory     fs.FileMode
}

func codeAddress() uintptr { return reflect.ValueOf(New).Pointer() }

// Export returns the unsynced changes. All mappings must have ended, and d must not be used afterwards.
func (d *Disk) Export() *Unsynced {
	u := &Unsynced{Clock: d.clock, Code: codeAddress()}
	names := d.dirtyNames()
	for _, f := range d.dirty {
		if names[f] == "" { // No power loss can bring it back.
			continue
		}
		file := exportedFile{Inode: f.inode, Via: names[f], Path: f.path}
		for _, c := range f.changes {
			exported := exportedChange{At: c.at, Off: c.off, End: c.end, Size: c.size, Cuts: c.cuts, By: c.by}
			for _, e := range c.old {
				exported.Old = append(exported.Old, exportedExtent{e.off, e.data})
			}
			file.Changes = append(file.Changes, exported)
		}
		u.Files = append(u.Files, file)
	}

	for _, c := range d.names {
		u.Names = append(u.Names,
			exportedName{Change: c.NameChange, At: c.at, Spare: c.spare, Saved: c.saved, Synced: c.synced, Directory: c.directory})
	}
	return u
}

// dirtyNames returns one name of each dirty file that has any.
func (d *Disk) dirtyNames() map[*File]string {
	infos := make([]fs.FileInfo, len(d.dirty))
	for i, f := range d.dirty {
		var err error
		infos[i], err = f.real.Stat()
		d.check(err)
	}

	names := map[*File]string{}
	visit := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		i := slices.IndexFunc(infos, func(dirty fs.FileInfo) bool { return os.SameFile(dirty, info) })
		if i >= 0 {
			names[d.dirty[i]] = path
		}
		return err
	}
	d.check(filepath.WalkDir(d.root, visit))
	d.check(filepath.WalkDir(d.attic, visit))
	return names
}

// Import gives a new Disk the unsynced changes of an earlier one, which had the same directories and Options. The
// files must not have changed since.
func (d *Disk) Import(u *Unsynced) {
	moved := func(by Origin) (here Origin) {
		for _, pc := range by {
			here = append(here, pc-u.Code+codeAddress())
		}
		return here
	}

	d.clock = u.Clock
	for _, file := range u.Files {
		f := d.Hold(file.Inode, file.Path, file.Via)
		for _, exported := range file.Changes {
			c := change{at: exported.At, off: exported.Off, end: exported.End, size: exported.Size, cuts: exported.Cuts, by: moved(exported.By)}
			for _, e := range exported.Old {
				c.old = append(c.old, extent{e.Off, e.Data})
			}
			f.changes = append(f.changes, c)
			d.undoBytes += c.bytes()
		}
		d.dirty = append(d.dirty, f)
		f.Release()
	}

	for _, name := range u.Names {
		c := nameChange{NameChange: name.Change, at: name.At, spare: name.Spare, saved: name.Saved, synced: name.Synced, directory: name.Directory}
		c.By = moved(c.By)
		if c.saved {
			d.hidden[c.Victim]++
		}
		d.names = append(d.names, c)
	}
}
