package named

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// Rescue recovers from permanent loss of quorum, like RecoverCluster in hashicorp/raft. dir is the Config.Server.Dir of a
// stopped node, and id is the rescue ID that this node has logged, or shown in [Status], while it had no leader. From its
// next [Start], that node is the only member, and other nodes can join it.
//
// An ID names one directory and the end of its log. Rescue changes nothing and reports false for any other directory, even
// an empty or missing one, and once that log has grown, as it does when the rescued node starts. So a program can pass
// the same ID before every Start of every node. A later loss of quorum has another ID.
//
// Entries that the node lacks are lost, even if they were acknowledged. Choose the survivor with the most up-to-date log: an
// ID begins with the term and the index of the last entry. Stop all nodes, make sure that the survivor is among the
// Config.Founders of every node, rescue it and start it. Then empty the directories of all the others, and start them. If
// the survivor was still catching up after a removal, Rescue uses its previous replica.
//
// Rescue fails while the node runs, and for the reasons that server.Rescue gives. It also fails if id does not have the form
// of a rescue ID. That error has the directory's ID, which helps if the node cannot start.
func Rescue(dir, id string) (rescued bool, err error) {
	wanted, wellFormed := parseRescueID(id)
	if !wellFormed {
		return false, errNoRescueID(dir, id)
	}

	// Taking the lock would create a directory whose name is mistyped.
	_, err = readRecord(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	lock, err := osfs.Open(dir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	r, err := readRecord(dir)
	if err != nil {
		return false, err
	}
	applies, err := wanted.appliesTo(dir, r)
	if err != nil || !applies {
		return false, err
	}
	err = r.planRescue(dir)
	return err == nil, err
}

// A rescueID names a replica's directory at one point of its log. Its text is TERM-INDEX-CHECKSUM.
//
// Nothing records that an ID has been used, so no crash can separate such a note from the rescue. Rescue only stores a plan,
// which it may store again. The next start carries it out by writing a snapshot beyond the end of the log, and that same
// write ends the ID. So does any entry from a later leader, in case the cluster has recovered by itself.
type rescueID struct {
	last core.EntryID
	// checksum covers last and the replica's identity. That includes the random ID of its log, because a rescued cluster
	// can issue a replica ID again.
	checksum uint32
}

func newRescueID(identity *datadir.Identity, last core.EntryID) rescueID {
	text := fmt.Appendf(nil, "%d %d %s %d %d", uint64(identity.Cluster), uint64(identity.ID), identity.LogID, uint64(last.Term),
		uint64(last.Index))
	return rescueID{last: last, checksum: crc32.Checksum(text, castagnoli)}
}

func (id rescueID) String() string {
	return fmt.Sprintf("%d-%d-%08x", uint64(id.last.Term), uint64(id.last.Index), id.checksum)
}

// parseRescueID is the inverse of rescueID.String.
func parseRescueID(text string) (id rescueID, ok bool) {
	_, _ = fmt.Sscanf(text, "%d-%d-%x", &id.last.Term, &id.last.Index, &id.checksum) // the comparison finds any error
	return id, text == id.String()
}

// appliesTo reports whether the stopped node with the record r has issued id, and has got no entry since. Its log may end
// earlier, because a crash loses entries that were not synced.
func (id rescueID) appliesTo(dir string, r record) (bool, error) {
	if r.ID == 0 {
		return false, nil
	}
	path := r.path(dir, raftName)
	identity, err := datadir.ReadIdentity(path)
	if err != nil {
		return false, err
	}
	if newRescueID(&identity, id.last) != id {
		return false, nil
	}

	// A finished rescue is known without the log, which may be large, or may have lost its entries to corruption. An
	// empty replica is exempt, because it adopts its cluster's recovery before it has any entry.
	if id.last.Index != 0 && identity.Recovery.Index > id.last.Index {
		return false, nil
	}
	last, err := lastEntry(path)
	if err != nil {
		return false, err
	}
	return last.Term <= id.last.Term && last.Index <= id.last.Index, nil
}

// lastEntry returns the end of a stopped replica's log. The term is zero if no entry follows the snapshot.
func lastEntry(path string) (last core.EntryID, err error) {
	err = server.Offline{Dir: path}.Scan(func(c server.Contents) error {
		last.Index = c.SnapshotIndex
		for e, err := range c.All() {
			if err != nil {
				return err
			}
			last = e.EntryID
		}
		return nil
	})
	return last, err
}

// rescueID returns the ID of the replica r, whose log ends with last.
func (r record) rescueID(dir string, last core.EntryID) (string, error) {
	identity, err := datadir.ReadIdentity(r.path(dir, raftName))
	if err != nil {
		return "", err
	}
	return newRescueID(&identity, last).String(), nil
}

// storedRescueID returns the ID of a stopped node.
func storedRescueID(dir string) (string, error) {
	r, err := readRecord(dir)
	if err != nil {
		return "", err
	}
	if r.ID == 0 {
		return "", errors.New("it has never had a replica")
	}
	last, err := lastEntry(r.path(dir, raftName))
	if err != nil {
		return "", err
	}
	return r.rescueID(dir, last)
}

func errNoRescueID(dir, text string) error {
	problem := fmt.Sprintf("named: %q is not a rescue ID, which a node logs while it has no leader", text)
	id, err := storedRescueID(dir)
	if err != nil {
		return fmt.Errorf("%s; the node in %s has none: %w", problem, dir, err)
	}
	return fmt.Errorf("%s; if the quorum is lost, the node in %s can be rescued with the ID %s", problem, dir, id)
}

// planRescue has the node's next start recover from its newest replica that has data.
func (r record) planRescue(dir string) error {
	err := r.checkNotSecond(dir)
	if err != nil {
		return err
	}
	candidates, err := r.rescueCandidates(dir)
	if err != nil {
		return err
	}

	// A replica can be rescued only if it has the entry that has added it, and so all that its predecessors have committed.
	var refusals []error
	for _, candidate := range candidates {
		path := candidate.path(dir, raftName)
		_, err := server.Rescue(path, nil)
		if err == nil {
			return nil
		}
		refusals = append(refusals, err)

		// A replica that cannot be read may have more than its predecessor.
		if (server.Offline{Dir: path}).Scan(func(server.Contents) error { return nil }) != nil {
			break
		}
	}
	return errors.Join(refusals...)
}

// rescueCandidates returns the replicas that may hold the node's newest data, the latest first. The first one is r.
func (r record) rescueCandidates(dir string) ([]record, error) {
	if r.Voted { // anything else is what an interrupted deletion has left
		return []record{r}, nil
	}
	earlier, err := storedReplicas(dir)
	earlier = slices.DeleteFunc(earlier, func(other record) bool { return other.Cluster != r.Cluster || other.ID >= r.ID })
	slices.SortFunc(earlier, func(a, b record) int { return cmp.Compare(b.ID, a.ID) })
	return append([]record{r}, earlier...), err
}

// followRescue returns the record with which the node starts. That is r, unless only an earlier replica has been rescued. The
// record then names that replica again, durably, because the replica's start ends its rescue.
func (r record) followRescue(dir string) (record, error) {
	candidates, err := r.rescueCandidates(dir)
	if err != nil {
		return r, err
	}

	at := slices.IndexFunc(candidates, func(candidate record) bool {
		identity, err := datadir.ReadIdentity(candidate.path(dir, raftName))
		return err == nil && identity.Fork != nil
	})
	if at <= 0 {
		return r, nil
	}
	rescued := r
	rescued.ID = candidates[at].ID
	rescued.Voted = true
	return rescued, rescued.save(dir)
}

// checkRescuedFounder refuses to carry out the rescue of a node that is no founder. The procedure empties all other
// directories, so no founder would have the cluster, and they would found a second one unless this node reached them in time.
func (n *Node[M]) checkRescuedFounder() error {
	if n.config.soleFounder || n.config.isFounder(n.config.Name) {
		return nil
	}
	identity, err := datadir.ReadIdentity(n.record.path(n.config.Server.Dir, raftName))
	if err != nil || identity.Fork == nil || identity.Fork.Restored { // the replica's start reports an unreadable identity
		return nil
	}
	return fmt.Errorf("named: the rescued node %q is not among its Founders, so founders with empty directories could found a "+
		"second cluster. Add %[1]q to Config.Founders of every node, and start this one again", n.config.Name)
}
