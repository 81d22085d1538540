package powerloss

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
)

// This file has the rules for names under Options.POSIX. Each change holds the paths of its own time, so both walks go
// backward through the changes, and translate paths wherever a directory has moved.

// syncEntries makes the changes of a directory's entries durable, up to a time.
func (d *Disk) syncEntries(dir string, began Time) {
	for i := range slices.Backward(d.names) {
		c := &d.names[i]
		if c.at <= began && (filepath.Dir(c.Path) == dir || (filepath.Dir(c.From) == dir && c.Op != Create)) {
			d.forget(*c)
			c.saved = false
			c.synced = true
		}
		dir = c.pathBefore(dir)
	}

	for len(d.names) > 0 && d.names[0].synced {
		d.commitNames(1)
	}
}

// undoAnyNames undoes random changes on which no surviving change depends, and returns them, latest first. Undoing the
// creation of a directory takes its entries with it, even if those were synced.
func (d *Disk) undoAnyNames(r *rand.Rand) (undone []NameChange) {
	losesAll := r.IntN(2) == 0
	later := dependencies{}
	var moves []nameChange // the surviving moves of directories, latest first
	keepsCreations := false

	for _, c := range slices.Backward(d.names) {
		needed := c.synced || later.include(c) || (keepsCreations && c.Op == Create)
		survives := needed || (!losesAll && r.IntN(2) == 0)
		if c.movesDirectory() {
			later = later.before(c)
		}

		if survives {
			later.add(c)
			keepsCreations = keepsCreations || (d.options.RenamesKeepCreations && c.Op == Rename && !c.synced)
			if c.movesDirectory() {
				moves = append(moves, c)
			}
			continue
		}

		for _, move := range slices.Backward(moves) {
			c.Path = move.pathAfter(c.Path)
			c.From = move.pathAfter(c.From)
		}
		d.check(c.undo())
		undone = append(undone, c.NameChange)
	}
	return undone
}

// dependencies holds the names whose earlier changes must survive. A value of true extends that to all names below.
type dependencies map[string]bool

// add records what a surviving change depends on.
func (d dependencies) add(c nameChange) {
	// A directory can only have been removed or replaced once it was empty.
	d[c.Path] = d[c.Path] || c.directory != 0
	if c.From != "" {
		d.addName(c.From)
	}

	// A sync promises nothing about the path to its directory.
	if c.synced && !c.movesDirectory() {
		return
	}
	for _, path := range []string{c.Path, c.From} {
		for parent := filepath.Dir(path); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
			d.addName(parent)
		}
	}
}

func (d dependencies) addName(path string) {
	if _, known := d[path]; !known {
		d[path] = false
	}
}

// include reports whether a change must survive.
func (d dependencies) include(c nameChange) bool {
	for _, path := range []string{c.Path, c.From} {
		if _, known := d[path]; known {
			return true
		}
		for parent := filepath.Dir(path); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
			if d[parent] {
				return true
			}
		}
	}
	return false
}

// before returns the same dependencies under the paths that they had before a move.
func (d dependencies) before(move nameChange) dependencies {
	earlier := dependencies{}
	for path, below := range d {
		path = move.pathBefore(path)
		earlier[path] = earlier[path] || below
	}
	return earlier
}

func (c nameChange) movesDirectory() bool {
	return (c.Op == Rename && c.Inode == 0) || (c.Op == Exchange && (c.Inode == 0 || c.Victim == 0))
}

// pathBefore returns the path that a file had before the change, and pathAfter does the reverse.
func (c nameChange) pathBefore(path string) string { return c.translate(path, c.Path, c.From) }
func (c nameChange) pathAfter(path string) string  { return c.translate(path, c.From, c.Path) }

func (c nameChange) translate(path, from, to string) string {
	switch {
	case !c.movesDirectory():
	case strings.HasPrefix(path+"/", from+"/"):
		return to + path[len(from):]
	case c.Op == Exchange && strings.HasPrefix(path+"/", to+"/"):
		return from + path[len(to):]
	}
	return path
}
