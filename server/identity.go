package server

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/system"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// identityName is the file that records which replica owns the data directory.
const identityName = "replica.json"

// logName is the directory of the write-ahead log, within the data directory.
const logName = "log"

// identity is the content of the identity file.
type identity struct {
	dir string
	mu  sync.Mutex
	identityFile
}

type identityFile struct {
	Format  int            `json:"format"`
	Cluster core.ClusterID `json:"cluster"`
	ID      core.ReplicaID `json:"id"`
	// Met holds the directory IDs (wal.Life) of the peers that this replica has talked to. A peer that returns with
	// another ID has lost its disk, and with it its votes.
	Met map[core.ReplicaID]string `json:"met,omitempty"`
	// Version is the cluster version that a build must support to open the directory; zero: 1.
	Version uint32 `json:"version,omitempty"`
	// Fork is pending after a restore or a recovery, until the next start. Recovery is the one that this replica
	// follows.
	Fork     *forkPlan `json:"fork,omitempty"`
	Recovery recovery  `json:"recovery,omitzero"`
	// Tick is the unit of the log's times, or zero if that is not known yet.
	Tick time.Duration `json:"tick_ns,omitempty"`
	// Address is the Config.Address of an earlier start; see noteOwnAddress.
	Address string `json:"address,omitempty"`
	// Markers is set once the log may depend on the state machine's own files.
	Markers bool `json:"markers,omitempty"`
	// Storage is set if the log is in a Config.Storage. The record is replaced, never modified.
	Storage *storageRecord `json:"storage,omitempty"`
}

// The file has a later format only while it holds something that earlier builds must not ignore, so that a replica can
// be rolled back until it uses a new feature.
const (
	identityFormat        = 1
	identityFormatVersion = 2
	identityFormatStorage = 3
)

// openIdentity reads the identity file, or returns an unsaved identity for a new directory.
func openIdentity(dir string, cluster core.ClusterID, id core.ReplicaID) (i *identity, isNew bool, err error) {
	i, err = readIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		file := identityFile{Format: identityFormat, Cluster: cluster, ID: id}
		return &identity{dir: dir, identityFile: file}, true, nil
	case err != nil:
		return nil, false, err
	case i.ID != id:
		return nil, false, fmt.Errorf("%s belongs to replica %d, not %d: each replica needs its own directory", dir, i.ID, id)
	case i.Cluster != cluster:
		return nil, false, fmt.Errorf("%s belongs to cluster %016x, not %016x: check the cluster name", dir, uint64(i.Cluster), uint64(cluster))
	}
	return i, false, nil
}

// readIdentity reads the identity file in dir.
func readIdentity(dir string) (*identity, error) {
	i := &identity{dir: dir}
	text, err := system.At(dir).ReadFile(filepath.Join(dir, identityName))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &i.identityFile); err != nil {
		return nil, fmt.Errorf("%s in %s cannot be read: %w", identityName, dir, err)
	}
	if i.Format < identityFormat || i.Format > identityFormatStorage {
		return nil, fmt.Errorf("%s was written by a newer version (format %d): run that version", dir, i.Format)
	}
	return i, nil
}

// recordPeer records a peer's directory ID. It returns false if a different one is already known.
func (i *identity) recordPeer(id core.ReplicaID, life wal.Life) (same bool, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	text := lifeText(life)
	if known, met := i.Met[id]; met {
		return known == text, nil
	}
	if i.Met == nil {
		i.Met = map[core.ReplicaID]string{}
	}
	i.Met[id] = text
	if err := i.save(); err != nil {
		delete(i.Met, id)
		return true, err
	}
	return true, nil
}

// newLife returns the ID for a new directory. It must be unique, not secret, so it comes from the generator that a
// simulation can seed.
func newLife() (life wal.Life) {
	for i := range life {
		life[i] = byte(rand.Uint32())
	}
	return life
}

func lifeText(life wal.Life) string { return hex.EncodeToString(life[:]) }

// contradicts reports whether a different directory ID is known for a replica.
func (i *identity) contradicts(id core.ReplicaID, life wal.Life) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	known, met := i.Met[id]
	return met && known != lifeText(life)
}

// known returns the directory IDs of the replicas that wanted selects, and the latest recovery.
func (i *identity) known(wanted func(core.ReplicaID) bool) (map[core.ReplicaID]string, recovery) {
	i.mu.Lock()
	defer i.mu.Unlock()
	lives := maps.Clone(i.Met)
	maps.DeleteFunc(lives, func(id core.ReplicaID, _ string) bool { return !wanted(id) })
	return lives, i.Recovery
}

// learn adopts the directory IDs that a peer knows, so that replicas that joined while a member was down still detect
// that it was wiped.
func (i *identity) learn(lives map[core.ReplicaID]string, self core.ReplicaID) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.Met
	i.Met = map[core.ReplicaID]string{}
	if len(before) < linksMax {
		maps.Copy(i.Met, lives)
		delete(i.Met, self)
	}
	maps.Copy(i.Met, before)
	if len(i.Met) == len(before) {
		return nil
	}
	err := i.save()
	if err != nil {
		i.Met = before
	}
	return err
}

// require durably records that only builds that support a cluster version may open the directory.
func (i *identity) require(version uint32) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.Version
	if version <= max(before, 1) {
		return nil
	}
	i.Version = version
	err := i.save()
	if err != nil {
		i.Version = before
	}
	return err
}

// update durably changes the tick, the address, the use of markers or the storage record.
func (i *identity) update(change func(*identityFile)) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := i.identityFile
	if change(&i.identityFile); i.Tick == before.Tick && i.Address == before.Address &&
		i.Markers == before.Markers && i.Storage == before.Storage {
		return nil
	}
	err := i.save()
	if err != nil {
		i.identityFile = before
	}
	return err
}

// save durably replaces the identity file.
func (i *identity) save() error {
	i.Format = identityFormat
	if i.Version > 1 || i.Fork != nil {
		i.Format = identityFormatVersion
	}
	if i.Markers || i.Storage != nil {
		i.Format = identityFormatStorage
	}
	text, err := json.MarshalIndent(&i.identityFile, "", "  ")
	if err != nil {
		return err
	}
	return system.At(i.dir).ReplaceFile(filepath.Join(i.dir, identityName), append(text, '\n'))
}

// isForeignLog reports whether dir holds anything other than a write-ahead log. A partly created log consists of the
// lock file, which is created first, and log files.
func isForeignLog(dir string) bool {
	files, _ := system.At(dir).ReadDir(dir) // opening the log reports what else is wrong
	locked, others := false, false
	for _, f := range files {
		switch name := f.Name; {
		case name == "vote-0" || name == "vote-1":
			return false
		case name == "LOCK":
			locked = true
		case name != "founding" && name != "log-new" && !strings.HasPrefix(name, "log-0") && !strings.HasPrefix(name, "snapshot-"):
			others = true
		}
	}
	return others || len(files) > 0 && !locked
}
