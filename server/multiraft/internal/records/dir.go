// Package records reads and writes the files in which a multiraft host describes itself and its groups. A host's
// directory holds:
//
//	host.json          the Identity
//	catalog.json       this host's copy of the catalog
//	journal/           the journal, and the lock of the whole directory
//	groups/NAME.json   a Record, which outlives the replica
//	groups/NAME/       a data directory of package server
//	groups/_restoring/ the backups that are being read
//	groups/_removed/   the replicas that are set aside; see package trash
package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/catalog"
)

const (
	identityName = "host.json"
	catalogName  = "catalog.json"
	stagingName  = "_restoring"
	journalName  = "journal"
	groupsName   = "groups"
	recordSuffix = ".json"
	// format is the version of the identity and of the records. Each release ignores the fields that it does not know.
	format = 1
)

// A name is a directory on every operating system, and safe in a URL, a log line and a metric's label.
var (
	validName  = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,63}$`)
	deviceName = regexp.MustCompile(`^(con|prn|aux|nul|(com|lpt)[0-9])$`)
)

// IsName reports whether a group may have this name.
func IsName(name string) bool { return validName.MatchString(name) && !deviceName.MatchString(name) }

// Refusef returns an error that matches server.ErrDirectory.
func Refusef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", server.ErrDirectory, fmt.Errorf(format, args...))
}

// Dir is a host's directory. Calls that concern different files may be concurrent.
type Dir struct {
	path    string
	cluster core.ClusterID
	system  system.System
	pin     system.Pin
}

// NewDir returns the directory of a host of the given cluster. It does no I/O.
func NewDir(path string, cluster core.ClusterID) *Dir {
	return &Dir{path: path, cluster: cluster, system: system.At(path)}
}

// Pin notes which directory is at the path. The caller holds the directory's lock, and has written nothing yet.
func (d *Dir) Pin() { d.pin = system.NewPin(d.path) }

// CheckPath returns an error if the path no longer leads to the directory that was pinned.
func (d *Dir) CheckPath() error { return d.pin.Check() }

// JournalPath returns the journal's directory.
func (d *Dir) JournalPath() string { return filepath.Join(d.path, journalName) }

// GroupsPath returns the directory of the records and data directories.
func (d *Dir) GroupsPath() string { return filepath.Join(d.path, groupsName) }

// DataPath returns a group's data directory.
func (d *Dir) DataPath(name string) string { return filepath.Join(d.GroupsPath(), name) }

// RecordPath returns the file of a group's record.
func (d *Dir) RecordPath(name string) string { return d.DataPath(name) + recordSuffix }

// StagingPath returns where a restore prepares its data directory. List deletes what is left there.
func (d *Dir) StagingPath(name string, cluster core.ClusterID) string {
	return filepath.Join(d.GroupsPath(), stagingName, fmt.Sprintf("%s.%016x", name, uint64(cluster)))
}

func writeJSON[T Identity | Record](path string, content *T) error {
	text, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	return system.At(path).ReplaceFile(path, append(text, '\n'))
}

// ReadIdentity refuses a directory that is not of this cluster, and returns its identity, which is zero if it has none.
func (d *Dir) ReadIdentity() (i Identity, _ error) {
	text, err := d.system.ReadFile(filepath.Join(d.path, identityName))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := datadir.ReadIdentity(d.path); err == nil {
			return i, Refusef("%s is the data directory of a single replica; move it to %s", d.path, d.DataPath("NAME"))
		}
		return i, nil
	}
	if err != nil {
		return i, err
	}

	err = json.Unmarshal(text, &i)
	switch {
	case err != nil:
		return i, Refusef("%s in %s cannot be read; if Cluster is right, delete that file: %w",
			identityName, d.path, err)
	case i.Format != format:
		return i, Refusef("%s was written by a newer version (format %d): run that version", d.path, i.Format)
	case i.Cluster != d.cluster:
		return i, Refusef("%s belongs to cluster %016x, not %016x", d.path, uint64(i.Cluster), uint64(d.cluster))
	}
	return i, nil
}

// WriteIdentity makes an identity durable. It supplies the format and the cluster.
func (d *Dir) WriteIdentity(i Identity) error {
	i.Format = format
	i.Cluster = d.cluster
	return writeJSON(filepath.Join(d.path, identityName), &i)
}

// List returns the sorted names that have a record or a directory. It also deletes the copies of backups whose restores
// were interrupted, so no restore may be in progress.
func (d *Dir) List() (names []string, _ error) {
	if err := d.system.MakeDir(d.GroupsPath()); err != nil {
		return nil, err
	}
	entries, err := d.system.ReadDir(d.GroupsPath())
	if err != nil {
		return nil, err
	}

	for _, e := range entries {
		path := filepath.Join(d.GroupsPath(), e.Name)
		name, isRecord := strings.CutSuffix(e.Name, recordSuffix)
		switch {
		case e.Name == stagingName:
			_ = d.system.RemoveAll(path) // the next start tries again
		case !IsName(name):
		case isRecord || e.IsDir || d.isDirectory(path):
			names = append(names, name)
		}
	}
	return addrs.Union(names, nil), nil
}

// isDirectory follows symbolic links.
func (d *Dir) isDirectory(path string) bool {
	_, err := d.system.ReadDir(path)
	return err == nil
}

// Read returns a group's record, which is zero if there is none. With an error, the record's State is Damaged. The
// error matches server.ErrDirectory unless it may pass.
func (d *Dir) Read(name string) (Record, error) {
	var r Record
	path := d.RecordPath(name)
	text, err := d.system.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return r, nil
	case err != nil:
	case json.Unmarshal(text, &r) != nil || r.Format != format ||
		!slices.Contains([]State{New, Held, Running, Stopped, Left, Removed}, r.State):
		err = Refusef("%s is damaged, or was written by a newer version. Run that version, or delete the file: the "+
			"host then rebuilds it from the data directory, if there is one", path)
	case r.Name != "" && r.Name != name: // it was copied or renamed together with a directory
		return Record{}, nil
	default:
		return r, nil
	}

	i, _ := datadir.ReadIdentity(d.DataPath(name)) // without it, nothing can prove the replica obsolete
	return Record{State: Damaged, Cluster: i.Cluster, ID: i.ID}, err
}

// Write makes a group's record durable. It supplies the format and the name.
func (d *Dir) Write(name string, r Record) error {
	if err := d.CheckPath(); err != nil {
		return err
	}
	r.Format = format
	r.Name = name
	return writeJSON(d.RecordPath(name), &r)
}

// Delete deletes a group's record.
func (d *Dir) Delete(name string) error {
	if err := d.CheckPath(); err != nil {
		return err
	}
	return d.system.RemoveAll(d.RecordPath(name))
}

// ReadCatalog returns the stored facts. A damaged file is set aside: the replicas and the other hosts fill a new one.
func (d *Dir) ReadCatalog(logger *slog.Logger) (catalog.Facts, error) {
	path := filepath.Join(d.path, catalogName)
	text, err := d.system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return catalog.Facts{}, nil
	}
	if err != nil {
		return catalog.Facts{}, err
	}

	facts, err := catalog.Decode(text)
	if err != nil {
		aside := fmt.Sprintf("%s.damaged-%d", path, time.Now().Unix())
		logger.Warn("the catalog cannot be read, and is rebuilt from the other hosts", "kept", aside, "error", err)
		return catalog.Facts{}, d.system.Rename(path, aside)
	}
	return facts, nil
}

// WriteCatalog makes an encoded catalog durable.
func (d *Dir) WriteCatalog(text []byte) error {
	if err := d.CheckPath(); err != nil {
		return err
	}
	return d.system.ReplaceFile(filepath.Join(d.path, catalogName), text)
}
