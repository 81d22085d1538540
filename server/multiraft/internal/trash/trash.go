// Package trash sets aside the replicas that a multiraft host has given up, and deletes them when they expire. It never
// deletes a retained backup. Everything moves by renaming, within its own volume:
//
//	groups/NAME           to groups/_removed/NAME.TIME.CLUSTER, with the suffix .fenced or .forked.fenced if it is fenced
//	SNAPSHOTDIR           to SNAPSHOTDIR.removed-TIME
//	groups/NAME/backups   stays until a new replica needs its place, and then moves to groups/NAME.backups-TIME
//	SNAPSHOTDIR/backups   likewise, to SNAPSHOTDIR.backups-TIME
package trash

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

const (
	// AgeMax is how long a replica is kept, and ItemsMax how many are.
	AgeMax   = 24 * time.Hour
	ItemsMax = 1000

	binName      = "_removed"
	backupsName  = "backups"
	fencedSuffix = ".fenced"
	forkedSuffix = ".forked"
	timeLayout   = "20060102T150405.000000000Z"
)

// Item is a replica that is set aside.
type Item struct {
	Group   string
	At      time.Time
	Cluster core.ClusterID
	// Fenced is set if the replica may hold acknowledged writes that its group lacks.
	Fenced bool
	// Forked is set, with Fenced, if its history has lost to a rival one, and no call was meant to end it.
	Forked bool
}

func stamp(t time.Time) string { return t.UTC().Format(timeLayout) }

// String returns the name of the item's directory.
func (i Item) String() string {
	name := fmt.Sprintf("%s.%s.%016x", i.Group, stamp(i.At), uint64(i.Cluster))
	if i.Forked {
		name += forkedSuffix
	}
	if i.Fenced {
		name += fencedSuffix
	}
	return name
}

// Parse is the inverse of Item.String.
func Parse(name string) (Item, bool) {
	rest, fenced := strings.CutSuffix(name, fencedSuffix)
	rest, forked := strings.CutSuffix(rest, forkedSuffix)
	group, rest, _ := strings.Cut(rest, ".")
	when, id, _ := strings.Cut(rest, "Z.")

	// Any error shows in the comparison.
	at, _ := time.Parse(timeLayout, when+"Z")
	cluster, _ := strconv.ParseUint(id, 16, 64)
	item := Item{group, at, core.ClusterID(cluster), fenced, forked}
	return item, item.String() == name
}

// Bin holds the items of one host. Calls for different groups may be concurrent.
type Bin struct {
	// Groups is the directory of the groups' data directories.
	Groups string
}

// Path returns an item's data directory.
func (b Bin) Path(i Item) string { return filepath.Join(b.Groups, binName, i.String()) }

func (b Bin) home(i Item) string { return filepath.Join(b.Groups, i.Group) }

func (i Item) snapshotsSuffix() string { return ".removed-" + stamp(i.At) }

// Put sets a closed replica aside, if it has any files. It can be repeated after a crash.
func (b Bin) Put(i Item) error {
	home := b.home(i)
	if vacant, err := IsVacant(home); vacant || err != nil {
		return err
	}

	// The snapshots go first, because only the data directory tells where they are.
	snapshots, err := b.snapshots(i, home, "")
	if err != nil {
		return err
	}
	if snapshots != "" {
		if err := moveExceptBackups(snapshots, snapshots+i.snapshotsSuffix()); err != nil {
			return err
		}
	}
	return moveExceptBackups(home, b.Path(i))
}

// TakeBack undoes Put.
func (b Bin) TakeBack(i Item) error {
	if vacant, err := IsVacant(b.Path(i)); vacant || err != nil {
		return err
	}

	snapshots, err := b.snapshots(i, b.Path(i), i.snapshotsSuffix())
	if err != nil {
		return err
	}
	if snapshots != "" {
		if err := MoveInto(snapshots, strings.TrimSuffix(snapshots, i.snapshotsSuffix())); err != nil {
			return err
		}
	}
	return MoveInto(b.Path(i), b.home(i))
}

// Unfence renames an item to one that is not fenced.
func (b Bin) Unfence(i Item) error {
	return move(b.Path(i), b.Path(Item{Group: i.Group, At: i.At, Cluster: i.Cluster}))
}

// snapshots returns the separate snapshot directory of the replica in dir, at its recorded path plus suffix. It returns ""
// unless the owner file there names both this replica and this data directory: a copy records the path of the original.
func (b Bin) snapshots(i Item, dir, suffix string) (string, error) {
	identity, err := datadir.ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, datadir.ErrRefused) {
		return "", nil
	}
	if err != nil || identity.Snapshots == nil || !filepath.IsAbs(identity.Snapshots.Path) {
		return "", err
	}

	home, err := filepath.Abs(b.home(i))
	if err != nil {
		return "", err
	}
	path := identity.Snapshots.Path + suffix
	owner, data, err := system.ReadOwner(path)
	if err != nil || owner != identity.Snapshots.Owner || !system.SameDir(data, home) {
		return "", err
	}
	return path, nil
}

// List returns the items, newest first. It ignores other files.
func (b Bin) List() (items []Item, _ error) {
	entries, err := readDir(filepath.Join(b.Groups, binName))
	for _, e := range entries {
		if item, ok := Parse(e.Name); ok {
			items = append(items, item)
		}
	}
	slices.SortStableFunc(items, func(a, b Item) int { return b.At.Compare(a.At) })
	return items, err
}

// Expired returns those of the items, given newest first, that exceed a bound: AgeMax, ItemsMax, or more space than their
// volume has free.
func (b Bin) Expired(items []Item, now time.Time) (expired []Item) {
	var dataBytes, snapshotBytes int64
	exceeds := func(dir string, used *int64) bool {
		if dir == "" {
			return false
		}
		*used += size(dir)
		free := system.At(dir).DiskFree(dir)
		return free > 0 && *used > free
	}

	for n, i := range items {
		snapshots, _ := b.snapshots(i, b.Path(i), i.snapshotsSuffix()) // Delete reports it
		if n >= ItemsMax || now.Sub(i.At) >= AgeMax || exceeds(b.Path(i), &dataBytes) || exceeds(snapshots, &snapshotBytes) {
			expired = append(expired, i)
		}
	}
	return expired
}

// Delete deletes an item that has expired, except for any backups in it. removeData deletes its data directory.
func (b Bin) Delete(i Item, removeData func(path string) error) error {
	dir := b.Path(i)
	snapshots, err := b.snapshots(i, dir, i.snapshotsSuffix())
	if err != nil {
		return err
	}
	if snapshots != "" {
		if err := saveBackups(snapshots, strings.TrimSuffix(snapshots, i.snapshotsSuffix())); err != nil {
			return err
		}
		if err := system.At(snapshots).RemoveAll(snapshots); err != nil {
			return err
		}
	}

	if err := saveBackups(dir, b.home(i)); err != nil {
		return err
	}
	return removeData(dir)
}
