package system

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/vfs"
)

// A log cannot tell that it is an earlier copy of itself. Beside the current snapshot directory, it would remove the
// snapshot that the current log needs. The two directories therefore share a counter, the generation, which rises first
// in the log's directory and then in the other. No crash gives the log the lower one, so such a log is outdated.
//
// Two more counters in the snapshot directory cover what the generation cannot see. The boot number exposes old files that
// were copied over the log, which leaves its generation in place. The bound on the snapshots' numbers exposes a snapshot
// from a build that does not count generations.
//
// Counters cannot tell apart two copies that have both run. So the directories also share a random number, the lineage,
// which changes with the generation. The log records the current and the next one before the other directory changes.
//
// Each counter is the number in the name of an empty file, so that it can change on a full disk. Builds that do not know
// the files ignore them.
const (
	logGeneration      = "generation-"
	snapshotGeneration = OwnerName + ".generation-"
	lastBoot           = OwnerName + ".boot-"
	snapshotBound      = OwnerName + ".below-"

	logLineage      = "lineage-"
	previousLineage = "previous-lineage-"
	snapshotLineage = OwnerName + ".lineage-"

	snapshotPrefix = "snapshot-"
)

// ErrOutdated means that a snapshot directory has been used with a later version of a log.
var ErrOutdated = errors.New("the log is an outdated copy")

// ErrUnpaired means that a snapshot directory was not last used with a log.
var ErrUnpaired = errors.New("the log and the snapshots do not match")

// CheckGeneration returns an error that matches ErrOutdated or ErrUnpaired unless the snapshot directory at path may be the
// log's own. boot is the log's boot number, or zero if that is unknown. known is false if the directory proves nothing,
// because it has no generation, or a snapshot that was not counted.
func CheckGeneration(log, snapshots vfs.Dir, path string, boot uint64) (known bool, err error) {
	logNames, logErr := log.Names()
	names, err := snapshots.Names()
	if err := errors.Join(logErr, err); err != nil {
		return false, err
	}

	theirs := highest(names, snapshotGeneration)
	if theirs == 0 {
		return false, nil
	}
	if highest(logNames, logGeneration) < theirs || (boot != 0 && boot < highest(names, lastBoot)) {
		return true, fmt.Errorf("%w: the snapshots in %s have been used with a later one. Start the replica on its current "+
			"data directory. If that is lost, replace the replica by one with a new id, or restore a backup. To use this "+
			"copy nevertheless, although it lacks later writes and votes, delete %s", ErrOutdated, path,
			filepath.Join(path, numbered(snapshotGeneration, theirs)))
	}

	oldest := numbers(logNames, logGeneration)[0]
	if oldest < theirs {
		return true, fmt.Errorf("%w, or was copied over one: it has files from two different times. If the last copy came "+
			"from the current data directory of the stopped replica, delete log/%s. Otherwise replace the replica by one "+
			"with a new id, or restore a backup", ErrOutdated, numbered(logGeneration, oldest))
	}

	if err := checkLineage(logNames, names, path); err != nil {
		return true, err
	}
	return highest(names, snapshotPrefix) < highest(names, snapshotBound), nil
}

// checkLineage returns an error if the snapshot directory at path was not last used with this log. The arguments are the
// names in both. Copying one directory over another leaves several lineages, of which one must match.
func checkLineage(log, snapshots []string, path string) error {
	own := append(numbers(log, logLineage), numbers(log, previousLineage)...)
	theirs := numbers(snapshots, snapshotLineage)
	if len(theirs) == 0 || slices.ContainsFunc(theirs, func(n uint64) bool { return slices.Contains(own, n) }) {
		return nil
	}
	return fmt.Errorf("%w: the snapshots in %s are an outdated copy, or belong to another copy of this replica that has "+
		"run too. Start the replica on its own pair of directories. If its snapshot directory is lost, and no other copy "+
		"needs this one, delete %s", ErrUnpaired, path, filepath.Join(path, numbered(snapshotLineage, theirs[0])))
}

// AdvanceGeneration durably raises the generation of both directories, and gives them a new lineage. Calls that change
// counters must not overlap.
func AdvanceGeneration(log, snapshots vfs.Dir) error {
	logNames, logErr := log.Names()
	names, err := snapshots.Names()
	if err := errors.Join(logErr, err); err != nil {
		return err
	}

	generation, lineage := highest(logNames, logGeneration)+1, rand.Uint64()>>1
	for _, c := range []struct {
		dir    vfs.Dir
		prefix string
		value  uint64
	}{
		{log, logGeneration, generation},
		{snapshots, snapshotGeneration, generation},
		{log, previousLineage, highest(names, snapshotLineage)},
		{log, logLineage, lineage},
		{snapshots, snapshotLineage, lineage},
	} {
		if err := setCounter(c.dir, c.prefix, c.value); err != nil {
			return err
		}
	}
	return nil
}

// RecordBoot records that the log with this boot number has accepted all the snapshots in the directory.
func RecordBoot(snapshots vfs.Dir, boot uint64) error {
	names, err := snapshots.Names()
	if err != nil {
		return err
	}

	if err := setCounter(snapshots, lastBoot, boot); err != nil {
		return err
	}
	return setCounter(snapshots, snapshotBound, highest(names, snapshotPrefix)+1)
}

// AnnounceSnapshot records that a snapshot file of that name is about to be created.
func AnnounceSnapshot(snapshots vfs.Dir, name string) error {
	names, err := snapshots.Names()
	if err != nil {
		return err
	}

	bound := highest([]string{name}, snapshotPrefix) + 1
	return setCounter(snapshots, snapshotBound, max(bound, highest(names, snapshotBound)))
}

func numbered(prefix string, n uint64) string { return prefix + strconv.FormatUint(n, 10) }

// numbers returns the numbers that follow a prefix in names, in ascending order.
func numbers(names []string, prefix string) (all []uint64) {
	for _, name := range names {
		n, err := strconv.ParseUint(strings.TrimPrefix(name, prefix), 10, 63)
		if err == nil && name == numbered(prefix, n) {
			all = append(all, n)
		}
	}
	slices.Sort(all)
	return all
}

// highest returns the last of those numbers, or zero.
func highest(names []string, prefix string) uint64 {
	return slices.Max(append(numbers(names, prefix), 0))
}

// setCounter durably makes n the only value of a counter. Copying one directory over another leaves several.
func setCounter(dir vfs.Dir, prefix string, n uint64) error {
	names, err := dir.Names()
	if err != nil {
		return err
	}

	values := numbers(names, prefix)
	if len(values) == 0 {
		f, err := dir.Create(numbered(prefix, n))
		if err != nil {
			return err
		}
		return errors.Join(f.Close(), dir.Sync())
	}

	for _, old := range values {
		if old == n {
			continue
		}
		if err := dir.Rename(numbered(prefix, old), numbered(prefix, n)); err != nil {
			return err
		}
	}
	return dir.Sync()
}
