package powerloss

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
)

// A NameOp is a way to change a name.
type NameOp int

// The changes of names.
const (
	Create   NameOp = iota // of a file, directory or link
	Remove                 // of a file or an empty directory
	Rename                 // which may replace its target
	Exchange               // of two names
)

// A NameChange is a call that changes a directory.
type NameChange struct {
	Op NameOp
	// Path is the name that is created, removed or replaced. From is the source of a rename or an exchange.
	Path, From string
	// Inode is the number of the file that gets the name, and Victim that of the file that loses it. Each is zero if
	// there is none, or if it is a directory.
	Inode, Victim uint64
	By            Origin
	// Recreated, if not nil, is called when a power loss has put a new directory in the place of one that has lost Path.
	Recreated func()
}

type nameChange struct {
	NameChange
	at Time
	// spare is a name in the attic. If saved is set, it is a link to Victim.
	spare string
	saved bool
	// directory is the mode of the directory that has lost the name, or zero.
	directory fs.FileMode
	// synced means that it is durable, although earlier changes may not be. That needs Options.POSIX.
	synced bool
}

// ChangeName calls perform, and remembers the change if that reports success.
func (d *Disk) ChangeName(change NameChange, perform func() bool) {
	c := nameChange{NameChange: change, at: d.tick()}
	c.spare = filepath.Join(d.attic, fmt.Sprint(c.at))
	if c.Op == Rename && (c.From == c.Path || (c.Inode != 0 && c.Inode == c.Victim)) { // such a rename does nothing
		perform()
		return
	}

	if c.Op == Remove || c.Op == Rename {
		if info, err := os.Lstat(c.Path); err == nil && info.IsDir() {
			c.directory = info.Mode()
		} else if err == nil {
			d.check(os.Link(c.Path, c.spare))
			c.saved = true
			d.hidden[c.Victim]++
		}
	}
	if !perform() {
		d.forget(c)
		return
	}

	if f := d.files[c.Inode]; f != nil && c.Op != Exchange {
		f.path = c.Path
	}
	d.names = append(d.names, c)
	if len(d.names) > namesMax {
		d.commitNames(namesMax / 4)
	}
}

// HiddenLinks returns the number of links to a file that only the Disk knows.
func (d *Disk) HiddenLinks(inode uint64) int { return d.hidden[inode] }

// commitNames makes the oldest n changes durable.
func (d *Disk) commitNames(n int) {
	for _, c := range d.names[:n] {
		d.forget(c)
	}
	d.names = slices.Delete(d.names, 0, n)
}

func (d *Disk) forget(c nameChange) {
	if !c.saved {
		return
	}
	d.check(removeIfPresent(c.spare))
	d.hidden[c.Victim]--
	if d.hidden[c.Victim] > 0 {
		return
	}

	delete(d.hidden, c.Victim)
	if f := d.files[c.Victim]; f != nil && f.unlinked() { // no power loss can bring it back
		f.commit(len(f.changes))
	}
}

// undoLatestNames undoes the changes from a random one on, and returns them, latest first.
func (d *Disk) undoLatestNames(r *rand.Rand) (undone []NameChange) {
	kept := [...]int{len(d.names), len(d.names), 0, r.IntN(len(d.names) + 1)}[r.IntN(4)]
	for _, c := range slices.Backward(d.names[kept:]) {
		d.check(c.undo())
		undone = append(undone, c.NameChange)
	}
	return undone
}

// undo takes back the latest change that is still in effect.
func (c nameChange) undo() error {
	defer allowChanges(c.Path)()
	defer allowChanges(c.From)()

	var err error
	switch c.Op {
	case Create:
		err = os.RemoveAll(c.Path) // another process may have added files, which were not announced
	case Rename:
		err = os.Rename(c.Path, c.From)
	case Exchange:
		err = errors.Join(os.Rename(c.Path, c.spare), os.Rename(c.From, c.Path), os.Rename(c.spare, c.From))
	}

	switch {
	case err != nil:
	case c.saved:
		err = os.Rename(c.spare, c.Path)
	case c.directory != 0:
		err = errors.Join(os.Mkdir(c.Path, 0o700), os.Chmod(c.Path, c.directory))
		if err == nil && c.Recreated != nil {
			c.Recreated()
		}
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) { // likewise, or removed them, or taken the name
		return nil
	}
	return err
}

// allowChanges makes the directory of a name writable, in case the program has since made it read-only.
func allowChanges(path string) (restore func()) {
	dir := filepath.Dir(path)
	info, err := os.Lstat(dir)
	if path == "" || err != nil || info.Mode()&0o200 != 0 {
		return func() {}
	}
	_ = os.Chmod(dir, info.Mode()|0o200) // if this fails, so does the change
	return func() { _ = os.Chmod(dir, info.Mode()) }
}

func (d *Disk) describe(c NameChange) string {
	path, from := d.relative(c.Path), d.relative(c.From)
	switch c.Op {
	case Create:
		return "the creation of " + path
	case Remove:
		return "the removal of " + path
	case Rename:
		return "the rename of " + from + " to " + path
	}
	return "the exchange of " + from + " and " + path
}
