package hashicorp

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// latestSnapshot returns the snapshot with the highest index, or an error if the store may have had a later one.
func latestSnapshot(store raft.SnapshotStore) (latest *raft.SnapshotMeta, err error) {
	all, err := store.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	if len(all) > 0 {
		latest = slices.MaxFunc(all, func(a, b *raft.SnapshotMeta) int { return cmp.Compare(a.Index, b.Index) })
	}
	for _, dir := range directoriesOf(reflect.ValueOf(store), 0) {
		if err := checkDirectory(dir, latest); err != nil {
			return nil, err
		}
	}
	if latest == nil {
		return nil, errors.New("the store has no snapshot; call Snapshot on the old cluster's leader")
	}
	return latest, nil
}

// directoriesOf returns the directory of a raft.FileSnapshotStore, which has no method for it, or those of the stores
// that v wraps.
func directoriesOf(v reflect.Value, depth int) (dirs []string) {
	const wrappersMax = 4
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct || depth > wrappersMax {
		return nil
	}
	if v.Type() == reflect.TypeFor[raft.FileSnapshotStore]() {
		return []string{v.FieldByName("path").String()} // If the field is renamed, this directory cannot be read.
	}
	store := reflect.TypeFor[raft.SnapshotStore]()
	for _, field := range v.Fields() {
		if t := field.Type(); t.Implements(store) || reflect.PointerTo(t).Implements(store) {
			dirs = append(dirs, directoriesOf(field, depth+1)...)
		}
	}
	return dirs
}

// checkDirectory returns an error unless the names in a file store's directory confirm that latest, which may be nil,
// is its latest snapshot. A name is TERM-INDEX-MILLISECONDS, so it survives any damage to the files.
func checkDirectory(dir string, latest *raft.SnapshotMeta) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	for _, entry := range entries {
		name, path, problem := entry.Name(), filepath.Join(dir, entry.Name()), ""
		var term, index uint64
		_, unnamed := fmt.Sscanf(name, "%d-%d-", &term, &index)
		switch isLatest := latest != nil && name == latest.ID; {
		case unnamed != nil:
			if _, err := os.Stat(filepath.Join(path, "state.bin")); err == nil && !isLatest {
				problem = "has been renamed, and may be the latest"
			}
		case isLatest && (index != latest.Index || term != latest.Term):
			problem = fmt.Sprintf("is damaged: its meta.json says term %d and index %d", latest.Term, latest.Index)
		case latest != nil && index <= latest.Index:
		case strings.HasSuffix(name, ".tmp"):
			problem = "is later than any complete one, but was not finished"
		default:
			problem = "is later than any that the store lists, so its meta.json is damaged or of an unknown version"
		}
		if problem != "" {
			return fmt.Errorf("the snapshot %s %s; take a new snapshot or import another server's or, to accept the loss of "+
				"its writes, move it out of that directory", path, problem)
		}
	}
	return nil
}
