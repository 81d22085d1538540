package system

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A log cannot tell that it is an earlier copy of itself. Beside the current snapshot directory, it would remove the
// snapshot that the current log needs. The two directories therefore share a counter, the generation, which rises first
// in the log's directory and then in the other. No crash gives the log the lower one, so such a log is outdated.
//
// The generation is the number in the name of an empty file, so that it can rise on a full disk. Builds that do not know
// the files ignore them.
const (
	logGeneration      = "generation-"
	snapshotGeneration = OwnerName + ".generation-"
)

// ErrOutdated means that a snapshot directory has been used with a later version of a log.
var ErrOutdated = errors.New("the log is an outdated copy")

// CheckGeneration returns an error that matches ErrOutdated if the snapshot directory at path has the higher one.
// known is false if that directory has no generation, and so proves nothing.
func CheckGeneration(log, snapshots vfs.Dir, path string) (known bool, err error) {
	own, _, logErr := readGeneration(log, logGeneration)
	theirs, name, err := readGeneration(snapshots, snapshotGeneration)
	if err := errors.Join(logErr, err); err != nil {
		return false, err
	}

	if own < theirs {
		return true, fmt.Errorf("%w: the snapshots in %s have been used with a later one. Start the replica on its current "+
			"data directory. If that is lost, replace the replica by one with a new id, or restore a backup. To use this "+
			"copy nevertheless, although it lacks later writes and votes, delete %s", ErrOutdated, path, filepath.Join(path, name))
	}
	return theirs > 0, nil
}

// AdvanceGeneration durably raises the generation of both directories. Calls must not overlap.
func AdvanceGeneration(log, snapshots vfs.Dir) error {
	n, name, err := readGeneration(log, logGeneration)
	if err != nil {
		return err
	}
	next := strconv.FormatUint(n+1, 10)
	if err := writeGeneration(log, name, logGeneration+next); err != nil {
		return err
	}

	_, name, err = readGeneration(snapshots, snapshotGeneration)
	if err != nil {
		return err
	}
	return writeGeneration(snapshots, name, snapshotGeneration+next)
}

// readGeneration returns the highest generation in dir and the name of its file, or zero values.
func readGeneration(dir vfs.Dir, prefix string) (generation uint64, file string, err error) {
	names, err := dir.Names()
	for _, name := range names {
		text, ok := strings.CutPrefix(name, prefix)
		if n, err := strconv.ParseUint(text, 10, 63); ok && err == nil && n > generation {
			generation = n
			file = name
		}
	}
	return generation, file, err
}

func writeGeneration(dir vfs.Dir, old, name string) error {
	if old != "" {
		if err := dir.Rename(old, name); err != nil {
			return err
		}
		return dir.Sync()
	}

	f, err := dir.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), dir.Sync())
}
