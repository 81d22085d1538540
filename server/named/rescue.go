package named

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/vfs/osfs"
)

// Rescue recovers from permanent loss of quorum, like RecoverCluster in hashicorp/raft. dir is the Config.Server.Dir of a
// stopped node. From its next [Start], that node is the only member, and other nodes can join it.
//
// Entries that the node lacks are lost, even if they were acknowledged. Stop all nodes, call Rescue only for the one with the
// most up-to-date log, which [Node.Status] shows, and start that one. Then empty the directories of all the others, and start
// them. Wiped founders that start before the rescued node cannot know of it, and may found a new cluster. If the node was
// still catching up after a removal, Rescue uses its previous replica.
//
// Rescue fails while the node runs, and for the reasons that server.Rescue gives. For a directory that holds no node, the
// error matches fs.ErrNotExist.
func Rescue(dir string) (err error) {
	// Taking the lock would create a directory whose name is mistyped.
	_, err = readRecord(dir)
	if err != nil {
		return fmt.Errorf("named: cannot rescue a node in %s: %w", dir, err)
	}
	lock, err := osfs.Open(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	r, err := readRecord(dir)
	if err != nil {
		return err
	}
	if r.ID == 0 {
		return refuseDir("the node in %s has never had a replica; rescue another node", dir)
	}
	err = r.checkNotSecond(dir)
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
