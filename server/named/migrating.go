package named

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
)

// A ported program may start in the directory of its hashicorp/raft node. Without Config.Import it would found an empty
// cluster, and its NewMachine would discard the old state's files. Package server cannot see that data from a replica's
// subdirectory.
//
// Programs choose the names and formats of their logs, so the search relies on the one name that the library chooses:
// NewFileSnapshotStore creates a directory called snapshots, long before it stores the first one. The search opens no file,
// because closing one would release the POSIX locks that the process holds on it.

// searchDepth is how many levels of subdirectories are searched. It reaches the files in data/raft/NAME/log.
const searchDepth = 4

// snapshotName matches the directories in a FileSnapshotStore: term, index and Unix time in milliseconds.
var snapshotName = regexp.MustCompile(`^[0-9]+-[0-9]+-[0-9]{13}(\.tmp)?$`)

// checkNotMigrating refuses to found an empty cluster beside the data of hashicorp/raft.
func checkNotMigrating(dir string) error {
	found := findHashicorpData(os.DirFS(dir))
	if found == "" {
		return nil
	}
	return refuseDir("%s has %q, which looks like data of hashicorp/raft, and a new cluster would start without that data. "+
		"Set Config.Import, or choose another directory, such as a subdirectory", dir, found)
}

// findHashicorpData returns the path of evidence for a node of hashicorp/raft, or "". It ignores what it cannot read,
// because a refusal needs something that was seen.
func findHashicorpData(dir fs.FS) string {
	// A program with a snapshot store of its own is recognized only if its log has a customary name.
	if exists(dir, "raft.db") {
		return "raft.db"
	}
	if exists(dir, "logs.dat") && exists(dir, "stable.dat") {
		return "logs.dat"
	}

	var snapshot, emptyStore string
	hasOtherData := false
	_ = fs.WalkDir(dir, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		_, isReplica := parseReplicaDir(name)
		if isReplica && entry.IsDir() {
			return fs.SkipDir
		}

		if entry.Name() == "snapshots" {
			finished, isStore := examineSnapshotStore(dir, name)
			if finished != "" {
				snapshot = finished
				return fs.SkipAll
			}
			if isStore {
				emptyStore = name
			}
		}
		if entry.Type().IsRegular() && !strings.HasPrefix(name, recordName) { // ReplaceFile may leave a temporary record
			info, err := entry.Info()
			hasOtherData = hasOtherData || (err == nil && info.Size() > 0)
		}

		if entry.IsDir() && strings.Count(name, "/") >= searchDepth {
			return fs.SkipDir
		}
		return nil
	})

	// A store without a snapshot only shows that the other files may be a log. If there are none, nothing can be lost.
	if snapshot == "" && hasOtherData {
		return emptyStore
	}
	return snapshot
}

// examineSnapshotStore returns a finished snapshot of hashicorp/raft in the directory name, if there is one. Otherwise it
// reports whether that directory has nothing that a FileSnapshotStore would not have.
func examineSnapshotStore(dir fs.FS, name string) (finished string, isStore bool) {
	entries, err := fs.ReadDir(dir, name)
	isStore = err == nil
	for _, entry := range entries {
		meta := path.Join(name, entry.Name(), "meta.json")
		switch {
		case !snapshotName.MatchString(entry.Name()):
			isStore = false
		case !strings.HasSuffix(entry.Name(), ".tmp") && exists(dir, meta):
			return meta, true
		}
	}
	return "", isStore
}

func exists(dir fs.FS, name string) bool {
	_, err := fs.Stat(dir, name)
	return err == nil
}
