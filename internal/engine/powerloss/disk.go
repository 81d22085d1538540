// Package powerloss takes a real directory back to a state in which a power loss could have left it.
//
// The real files play the part of the page cache, so reads, mappings and locks need no simulation. The caller announces
// each change, and a Disk remembers how to undo it until a sync has covered it. The cost therefore follows the amount
// of unsynced data, and not the size of the files. Only a file that gets a writable mapping is read whole, once.
//
// # The model
//
// Names change in order, as in the journals of ext4 and XFS: a power loss keeps a prefix of the creations, links, renames
// and removals, each of which is atomic. A sync of a file makes its own path durable, and a sync of a directory also its
// entries. Either takes all earlier changes of names with it. Neither does anything for the data of other files.
// [Options.POSIX] weakens that.
//
// Each file independently keeps all of its unsynced changes, none, or a prefix that may end inside a write. Or it is
// torn: its size is one that it has had, and each 512-byte sector has a content that it has had, which is zeros beyond
// the old end. Synced bytes are never damaged.
//
// A failed sync loses the file's unsynced writes. Linux marks such pages clean, so a later sync does not write them unless
// they have changed again. They stay readable until they are evicted.
//
// Modes, owners and times are always durable. So are the oldest changes once there are too many, as after a writeback.
package powerloss

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The bounds on what a Disk can undo.
const (
	undoBytesMax  = 64 << 20
	dirtyFilesMax = 512 // each has a descriptor
	namesMax      = 4096
)

// An Origin is the call stack of a change, as from runtime.Callers.
type Origin []uintptr

// A Loss describes something that a power loss has undone.
type Loss struct {
	Text string
	// By is the origin of the first change that was lost.
	By Origin
}

// Options selects among the behaviors of file systems.
type Options struct {
	// POSIX makes a change of a name durable only through a sync of its own directory, and lets changes that do not depend
	// on each other survive in any combination.
	POSIX bool
	// CacheFailedWrites keeps the writes of a failed sync readable until they are evicted, as ext4 and XFS do. Otherwise
	// they vanish at once, as on Btrfs.
	CacheFailedWrites bool
	// RenamesKeepCreations limits POSIX: if an unsynced rename survives, so do all earlier creations. Pebble relies on that
	// when it points to a new manifest.
	RenamesKeepCreations bool
	// PreferTears makes it likely that a write to several sectors survives in part. It allows no other states.
	PreferTears bool
}

// A Disk is a directory with its unsynced changes. It is not safe for concurrent use. Its methods take absolute paths
// without symbolic links.
type Disk struct {
	root, attic string
	options     Options

	clock     Time
	files     map[uint64]*File // those that are held or dirty, by inode number
	dirty     []*File          // in the order of their first changes
	stale     []*File          // those with stale pages, oldest first; each is held
	undoBytes int
	names     []nameChange   // oldest first
	hidden    map[uint64]int // the links in the attic, by inode number
	err       error          // the first failure of the real disk
}

// A Time orders changes and syncs.
type Time uint64

// New returns a Disk whose present content is durable. attic is an empty directory outside root, on the same file
// system. It keeps removed files until their removal is durable.
func New(root, attic string, o Options) *Disk {
	return &Disk{root: root, attic: attic, options: o, files: map[uint64]*File{}, hidden: map[uint64]int{}}
}

// Err returns the first error of the real disk. After one, the model does not hold.
func (d *Disk) Err() error { return d.err }

func (d *Disk) check(err error) { d.err = cmp.Or(d.err, err) }

func (d *Disk) tick() Time {
	d.clock++
	return d.clock
}

// BeginSync returns the time up to which a sync that begins now covers changes. f is nil for a directory.
func (d *Disk) BeginSync(f *File) Time {
	if f != nil {
		f.observeMappings()
	}
	return d.clock
}

// EndSync completes the sync of a file or, if f is nil, of a directory.
func (d *Disk) EndSync(f *File, path string, began Time) {
	if f != nil {
		covered, _ := slices.BinarySearchFunc(f.changes, began+1, func(c change, t Time) int { return cmp.Compare(c.at, t) })
		f.commit(covered)
	}
	if d.options.POSIX {
		if f == nil {
			d.syncEntries(path, began)
		}
		return
	}

	for i, c := range slices.Backward(d.names) {
		leadsToIt := c.Path == path || strings.HasPrefix(path, c.Path+"/") || (f != nil && c.Inode == f.inode)
		isEntry := f == nil && (filepath.Dir(c.Path) == path || filepath.Dir(c.From) == path)
		if c.at <= began && (leadsToIt || isEntry) {
			d.commitNames(i + 1)
			return
		}
	}
}

// SyncAll makes everything durable.
func (d *Disk) SyncAll() {
	for _, f := range d.mapped() {
		f.observeMappings()
	}
	for len(d.dirty) > 0 {
		d.dirty[0].commit(len(d.dirty[0].changes))
	}
	d.commitNames(len(d.names))
}

// mapped returns the files with writable mappings, in any order.
func (d *Disk) mapped() (all []*File) {
	for _, f := range d.files {
		if len(f.mappings) > 0 {
			all = append(all, f)
		}
	}
	return all
}

// LosePower undoes a random part of the unsynced changes, and makes the rest durable. All mappings must have ended.
func (d *Disk) LosePower(r *rand.Rand) (lost []Loss) {
	lost = d.Evict()
	total := r.IntN(3) == 0
	for _, f := range d.dirty {
		fate := loseAll
		if !total {
			fate = fates[r.IntN(len(fates))]
		}
		if !total && d.options.PreferTears && len(f.tearable()) > 0 && r.IntN(2) == 0 {
			fate = tearOneWrite
		}
		if loss, ok := fate(f, r); ok {
			loss.Text = d.relative(f.path) + " " + loss.Text
			lost = append(lost, loss)
		}
	}

	var undone []NameChange
	if d.options.POSIX {
		undone = d.undoAnyNames(r)
	} else {
		undone = d.undoLatestNames(r)
	}
	for _, c := range slices.Backward(undone) {
		lost = append(lost, Loss{Text: d.describe(c) + " is undone", By: c.By})
	}

	d.SyncAll()
	return lost
}

// relative hides the path of the root, which differs between runs.
func (d *Disk) relative(path string) string {
	if path == d.root {
		return "the whole directory"
	}
	return strings.TrimPrefix(path, d.root+"/")
}

// removeIfPresent removes a file that undo may have moved away.
func removeIfPresent(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("emptying the attic: %w", err)
	}
	return nil
}
