package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/vfs"
)

// The functions in this file change a host's disk or address, and tell the model.

// handle stops a node, and keeps it down and other steps away from it until release is called.
func (f *fleet) handle(n *node, how serversim.Ending) (release func()) {
	m := &f.machines[n.Slot]
	for {
		var taken bool
		f.locked(func() {
			taken = m.handled
			m.handled = true
		})
		if !taken || !sleep(f.Context(), serversim.RestartDelay) {
			break
		}
	}

	up := n.Down(how)
	for _, g := range f.allGroups() {
		f.membership(g)
	}
	return func() {
		up()
		f.locked(func() { m.handled = false })
	}
}

// diskImage is a copy of a host's disk, and what the model knew of it.
type diskImage struct {
	hardware.Image
	retained []string
	groups   map[*group]groupState
}

// image copies a node's disk, as a snapshot of its volume would.
func (f *fleet) image(n *node) diskImage {
	i := diskImage{retained: f.machine(n).retained, groups: map[*group]groupState{}}
	for _, g := range f.allGroups() {
		f.membership(g)
		i.groups[g] = f.read(g)
	}
	i.Image = n.CurrentDisk().Image()

	// Another step may be replacing the disk. It checks the backups before it does.
	all := slices.Collect(maps.Keys(i.Files))
	i.retained = slices.DeleteFunc(slices.Clone(i.retained), func(file string) bool { return !hasFile(all, file) })
	return i
}

// edit changes the files of a node that is down.
func edit(n *node, change func(diskImage)) {
	disk := n.CurrentDisk()
	image := diskImage{Image: disk.Image()}
	change(image)
	disk.SetFiles(image.Files)
	disk.SetLogs(image.Logs)
}

// deleteBelow deletes the files whose paths have a prefix.
func (i diskImage) deleteBelow(prefix string) {
	maps.DeleteFunc(i.Files, func(path string, _ []byte) bool { return strings.HasPrefix(path, prefix) })
	maps.DeleteFunc(i.Logs, func(path string, _ *vfs.Mem) bool { return strings.HasPrefix(path, prefix) })
}

// wipe empties the disk of a node that is down.
func (f *fleet) wipe(n *node) {
	f.Logf("%v is wiped", n)
	f.checkRetained(n)
	n.CurrentDisk().Wipe()

	groups := f.allGroups()
	f.locked(func() {
		f.forget(n)
		f.machines[n.Slot].retained = nil
		for _, g := range groups {
			f.damage(g, n)
			placed := &g.replicas[n.Slot]
			placed.gone = placed.ran
			placed.lost = true
		}
	})
}

// loseEntries notes that a node's replica of a group loses the end of its log, and knows that.
func (f *fleet) loseEntries(g *group, n *node) {
	f.locked(func() {
		f.damage(g, n)
		if f.involves(g, n) && len(g.committed.Voters) == 1 { // nobody else has those entries
			g.makeVoid()
		}
	})
}

// damageFile flips a bit in one file of a directory.
func (f *fleet) damageFile(dir *vfs.Mem) {
	names, _ := dir.Names()
	if len(names) == 0 {
		return
	}

	name := serversim.AnyOf(f.World, names)
	if content, _ := dir.Read(name); len(content) > 0 {
		content[f.IntN(len(content))] ^= 0x10
		dir.Put(name, content)
	}
}

// rollBack replaces the disk of a node that is down with an earlier image. A rolled-back replica votes with what it has left,
// which Raft tolerates only if the others have everything. The groups for which that cannot be shown become void.
func (f *fleet) rollBack(n *node, image diskImage) {
	var tolerant []*group
	var writes sync.WaitGroup
	for _, g := range f.allGroups() {
		writes.Go(func() {
			if f.outlasts(g, n, image.groups[g]) {
				f.locked(func() { tolerant = append(tolerant, g) })
			}
		})
	}
	writes.Wait()

	f.Logf("%v is rolled back, which %v must tolerate", n, tolerant)
	f.checkRetained(n)
	for _, name := range f.allNames() { // its step may have ended
		image.deleteBelow("/groups/" + name.text + copySuffix)
	}
	n.CurrentDisk().Load(image.Image)

	groups := f.allGroups()
	f.locked(func() {
		f.forget(n)
		f.machines[n.Slot].retained = image.retained
		for _, g := range groups {
			if !f.involves(g, n) {
				continue
			}
			g.rolledBack = true
			f.damage(g, n)
			if !slices.Contains(tolerant, g) {
				g.makeVoid()
			}

			placed := &g.replicas[n.Slot]
			placed.ran = image.groups[g].replicas[n.Slot].ran
			placed.gone = image.groups[g].replicas[n.Slot].gone
			placed.lost = true
		}
	})
}

// outlasts reports whether a group commits a write while a node is down, and the node's earlier replica cannot find a quorum
// among former members.
func (f *fleet) outlasts(g *group, n *node, earlier groupState) bool {
	var involved bool
	f.locked(func() { involved = f.involves(g, n) })
	if !involved || len(earlier.committed.Voters) < 3 || f.certain(g.name) != g {
		return false
	}

	for end := f.Now() + 2*patience; f.Now() < end && sleep(f.Context(), serversim.RestartDelay); {
		if f.writeAt(f.pick(without(f.nodes, n)), g) == nil {
			c := f.membership(g)
			return int(c.HighestID()) <= len(c.Members)+1
		}
	}
	return false
}

// rebuildHost calls Drain once, to have a host's damaged replicas rebuilt.
func (f *fleet) rebuildHost(n, at *node) {
	_ = f.callAt(at, fmt.Sprintf("Drain(%v, %[1]v)", n), patience+time.Second, func(ctx context.Context, h *host) error {
		return f.drain(ctx, h, n.Address(), n.Address())
	})
}

// paths returns those of all files and logs on a node's disk, in order.
func paths(n *node) []string {
	disk := n.CurrentDisk()
	return slices.Sorted(slices.Values(append(slices.Collect(maps.Keys(disk.Files())), disk.LogPaths()...)))
}

// setAside returns the names of the directories in which a node keeps removed replicas.
func setAside(n *node) (items []string) {
	for _, path := range paths(n) {
		if rest, ok := strings.CutPrefix(path, "/groups/_removed/"); ok {
			item, _, _ := strings.Cut(rest, "/")
			items = append(items, item)
		}
	}
	return slices.Compact(items)
}

// checkRetained reports a violation if a host has deleted a retained backup.
func (f *fleet) checkRetained(n *node) {
	retained, all := f.machine(n).retained, paths(n)
	for _, file := range retained {
		if !hasFile(all, file) {
			f.Fail(plan.NoLoss, fmt.Sprintf("%v has deleted the retained backup %s", n, file))
		}
	}
}

// hasFile reports whether one of the paths ends in a file name.
func hasFile(paths []string, name string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.HasSuffix(path, "/"+name) })
}
