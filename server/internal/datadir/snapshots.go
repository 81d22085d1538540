package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/host/system"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// The log would take a missing snapshot for corruption, and would remove another replica's as orphans. A separate
// snapshot directory is therefore opened only if its owner file matches the identity. The snapshots are wherever that file
// is: an operator may move it with them to another directory, or back into the log.

// placement says where a use of the data directory finds its snapshots.
type placement struct {
	path   string
	record system.SnapshotDir // for the identity
	data   string             // for the owner file
	moved  bool               // one of the two directories has changed its path since the last start
}

// place checks the snapshot directory, and changes nothing. It returns nil if the snapshots are simply in the log.
func (d *Dir) place(c *Claim) (*placement, error) {
	kept, p := d.identity.Snapshots, &placement{path: d.name(logName)}
	switch {
	case d.given != "" && (c != nil || kept != nil): // only a start adopts a new directory
		p.path = d.given
	case kept == nil:
		return nil, nil
	case c == nil:
		p.path = kept.In(d.path)
	}
	var pathErr, dataErr error
	p.record.Path, pathErr = filepath.Abs(p.path)
	p.data, dataErr = filepath.Abs(d.path)
	if within, err := filepath.Rel(p.data, p.record.Path); err == nil && filepath.IsLocal(within) {
		p.record.Path = within
		if within == logName || !linksOut(p.data, within) { // a copy of the data directory has its own snapshots
			p.data = ""
		}
	}
	owner, data, err := system.ReadOwner(p.path)
	err = errors.Join(pathErr, dataErr, err)
	switch {
	case err != nil || (kept == nil && p.record.Path == logName):
		return nil, err
	case kept != nil && owner != kept.Owner:
		return nil, refusef("%s has kept its snapshots in %s, and they are not in %s, which is missing, empty or another "+
			"replica's. Mount the right directory, and give it as the snapshot directory; to change it, move all its files "+
			"first. If a volume was mounted there after the replica had started, look under the mount. "+
			"If they are lost, replace replica %d by one with a new id, or restore a backup",
			d.path, kept.In(d.path), p.path, d.identity.ID)
	case kept != nil:
		p.record.Owner, p.moved = owner, p.record.Path != kept.Path || p.data != data
		return p, d.checkOwner(p, data)
	}
	// An interrupted start of this replica may have left an owner file, but no snapshot.
	own := fmt.Sprintf("cluster %016x, replica %d, ", uint64(c.Cluster), c.ID)
	p.record.Owner = fmt.Sprintf("%s%016x", own, rand.Uint64())
	files, err := system.At(p.path).ReadDir(p.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if (owner != "" && (!strings.HasPrefix(owner, own) || data != p.data)) || slices.ContainsFunc(files, func(f system.Entry) bool {
		return f.Name != "LOCK" && f.Name != "lost+found" && f.Name != system.OwnerName && f.Name != system.OwnerName+".new"
	}) {
		return nil, refusef("the snapshot directory %s holds other files, or belongs to another data directory; give each "+
			"replica an empty one of its own", p.path)
	}
	return p, nil
}

// linksOut reports whether a symbolic link leads from a path within a directory to the outside.
func linksOut(dir, within string) bool {
	root, rootErr := filepath.EvalSymlinks(dir)
	for ; rootErr == nil && within != "."; within = filepath.Dir(within) {
		if target, err := filepath.EvalSymlinks(filepath.Join(dir, within)); err == nil {
			relative, err := filepath.Rel(root, target)
			return err != nil || !filepath.IsLocal(relative)
		}
	}
	return false
}

// checkOwner refuses the snapshots of the original to a copy of a data directory, whose identity matches them just as
// well. last is the data directory that the owner file names.
func (d *Dir) checkOwner(p *placement, last string) error {
	kept := d.identity.Snapshots
	if last == "" && filepath.IsAbs(p.record.Path) && !filepath.IsAbs(kept.Path) { // they were within their data directory
		last = strings.TrimSuffix(p.record.Path, kept.Path)
	}
	own, err := filepath.Abs(d.path)
	if err != nil || last == "" || p.record.Path == logName || system.SameDir(last, own) {
		return err
	}

	// The original may merely be unmounted, so only the operator can say that it has moved.
	if d.given == "" {
		return refusef("the snapshots in %s belong to the data directory %s. If %s is a copy of that, name its own copy of "+
			"the snapshots (--snapshot-dir, or server.Offline); if it was moved, name these", p.path, last, d.path)
	}

	other, err := ReadIdentity(last)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && system.SameDir(kept.In(last), p.path) {
		return refusef("the snapshots in %s belong to the data directory %s, which cannot be examined (%v). If %s is to "+
			"replace it, rename, unmount or remove it first", p.path, last, err, d.path)
	}
	if err != nil || other.Snapshots == nil || other.Snapshots.Owner != kept.Owner || !system.SameDir(other.Snapshots.In(last), p.path) {
		return nil // no replica there can start with these snapshots
	}
	return refusef("the snapshots in %s belong to the data directory %s, of which %s is a copy, possibly an outdated copy. "+
		"Give it its own copy of the snapshots. If it is to replace the original, rename or remove that first", p.path, last, d.path)
}

// joinSnapshots locks the snapshot directory, and adds it to the log's files. A start records where it is.
func (d *Dir) joinSnapshots(c *Claim) error {
	p, err := d.place(c)
	if err != nil || p == nil {
		return err
	}
	log, snapshots := d.files, d.files
	if p.record.Path != logName {
		snapshots, err = system.At(p.path).OpenLog(p.path)
		if err != nil {
			return err
		}
		d.snapshotsPin = system.NewPin(p.path)
		d.paired = &pairedDir{LogDir: snapshots, log: log, advancing: make(chan struct{}, 1)}
		d.files = system.JoinSnapshots(log, d.paired)
		if p, err = d.place(c); err != nil { // only what was read under the lock counts
			return err
		}
	}
	if d.identity.Snapshots != nil {
		v, err := wal.Verify(d.files)
		if err != nil {
			return err
		}
		known, err := system.CheckGeneration(log, snapshots, p.path, uint64(v.Boot))
		if errors.Is(err, system.ErrOutdated) || errors.Is(err, system.ErrUnpaired) {
			return refusef("%s: %w", d.path, err)
		} else if err != nil {
			return err
		}
		if err := d.checkCurrent(p, v, known); err != nil {
			return err
		}
	}
	sys, ownerFile := system.At(p.path), filepath.Join(p.path, system.OwnerName)
	switch {
	case c == nil || (d.identity.Snapshots != nil && !p.moved):
		return nil
	case p.record.Path == logName:
		if err := d.Update(func(i *Identity) { i.Snapshots = nil }); err != nil {
			return err
		}
		return sys.RemoveAll(ownerFile) // the identity no longer refers to it
	}
	if err := sys.ReplaceFile(ownerFile, []byte(p.record.Owner+"\n"+p.data+"\n")); err != nil || d.isNew {
		d.identity.Snapshots = &p.record // the first Update saves it
		return err
	}
	return d.Update(func(i *Identity) { i.Snapshots = &p.record })
}

// checkCurrent refuses an incomplete move, and an outdated copy of either directory. If neither has moved, a snapshot that
// is newer than the log's may instead mean that the log is damaged, which a leader can repair. That takes evidence:
// either the damage, or logIsCurrent, which says that the generations rule out a copy.
func (d *Dir) checkCurrent(p *placement, v *wal.Verdict, logIsCurrent bool) error {
	names, err := d.files.Names()
	if err != nil {
		return err
	}

	isSnapshot := func(name string) bool { return strings.HasPrefix(name, "snapshot-") }
	inSegment := func(f wal.Damage) bool { return strings.HasPrefix(f.File, "log") }
	recordMayBeLost := !p.moved && (logIsCurrent || slices.ContainsFunc(v.Damage, inSegment))
	missing := func(f wal.Damage) bool {
		return isSnapshot(f.File) && !slices.ContainsFunc(names, func(name string) bool {
			newer := cmp.Or(len(name)-len(f.File), strings.Compare(name, f.File)) > 0 // the names end in decimal numbers
			return name == f.File || (recordMayBeLost && isSnapshot(name) && newer)
		})
	}
	surplus := len(v.Unclaimed) > 0 || (p.moved && v.Snapshot == nil && len(v.Unpublished) > 0)
	if slices.ContainsFunc(v.Damage, missing) || (surplus && !logIsCurrent) {
		return refusef("the snapshots in %s do not match the log in %s. One of the two is an incomplete or outdated copy; "+
			"start the replica on the originals, at their previous paths", p.path, d.path)
	}
	// v0.3.0 records no lineage, but no damage turns one intact snapshot into another.
	replaced := func(f wal.Damage) bool { return v.Snapshot != nil && f.File == v.Snapshot.File }
	if slices.ContainsFunc(v.Damage, replaced) && !slices.ContainsFunc(v.Damage, inSegment) {
		return refusef("the snapshots in %s belong to another copy of this replica that has run too; start the replica in "+
			"%s on its own snapshot directory", p.path, d.path)
	}
	if logIsCurrent {
		return nil
	}

	// Without a generation, nothing tells an interrupted publication from one that only a later log records.
	for _, name := range v.Unpublished {
		if err := d.files.Rename(name, system.UnclaimedPrefix+name); err != nil {
			return err
		}
	}
	return nil
}
