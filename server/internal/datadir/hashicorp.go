package datadir

import (
	"path/filepath"
	"regexp"
	"slices"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
)

// hashicorpSnapshot matches the directories of hashicorp/raft's FileSnapshotStore: term, index and Unix time in milliseconds.
var hashicorpSnapshot = regexp.MustCompile(`^[0-9]+-[0-9]+-[0-9]{13}$`)

// findHashicorpData returns the path of a log or a snapshot of hashicorp/raft in dir, or "". ownStorage says that the program keeps
// this replica's log, in files that may have the same names.
//
// It judges by names alone. If it opened and closed another database of the program, the process would lose its POSIX locks on
// that file.
func findHashicorpData(dir string, ownStorage bool) string {
	// The library leaves the names of the log's files to the program. These are the customary ones.
	if !ownStorage && hasFile(dir, "raft.db") {
		return filepath.Join(dir, "raft.db")
	}
	if !ownStorage && hasFile(dir, "logs.dat") && hasFile(dir, "stable.dat") {
		return filepath.Join(dir, "logs.dat")
	}

	snapshots := filepath.Join(dir, "snapshots")
	entries, _ := system.At(snapshots).ReadDir(snapshots) // most directories have none
	for _, e := range entries {
		path := filepath.Join(snapshots, e.Name)
		if hashicorpSnapshot.MatchString(e.Name) && hasFile(path, "meta.json") {
			return path
		}
	}
	return ""
}

func hasFile(dir, name string) bool {
	entries, _ := system.At(dir).ReadDir(dir) // a refusal needs a file that was seen
	return slices.Contains(entries, system.Entry{Name: name})
}
