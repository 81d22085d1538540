package hashicorp

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// Import creates the data directory c.Dir from the latest snapshot in a hashicorp/raft snapshot store, and returns that
// snapshot's description. server.Start(c) then starts the only member of a new cluster, at the given peer address; add
// the others with server.Server.Change. Import uses c.ID, c.Cluster, c.Dir and c.Tick. c.Dir must be empty or not
// exist.
//
// Entries after the snapshot are not imported. So stop the writes to the old cluster, and call Barrier and then
// Snapshot on its leader first. Log indexes and terms continue above the snapshot's.
//
// Import fails if the latest snapshot is damaged or unfinished, because an older one would lose writes. A
// raft.FileSnapshotStore leaves such a snapshot out of its list, so Import also reads that store's directory.
func Import(from raft.SnapshotStore, c server.Config, address string) (*raft.SnapshotMeta, error) {
	if c.ID == 0 || c.Cluster == 0 || c.Dir == "" || c.Tick < 0 {
		return nil, errors.New("hashicorp: an import needs the ID, Cluster and Dir of the server.Config, and a valid Tick")
	}
	latest, err := latestSnapshot(from)
	if err != nil {
		return nil, fmt.Errorf("hashicorp: %w", err)
	}
	meta, content, err := from.Open(latest.ID)
	if err != nil {
		return nil, fmt.Errorf("hashicorp: open snapshot %s: %w", latest.ID, err)
	}
	defer content.Close()
	if meta.Index != latest.Index || meta.Term != latest.Term {
		return nil, fmt.Errorf("hashicorp: the store has opened a snapshot of index %d in place of %s, which has index %d",
			meta.Index, latest.ID, latest.Index)
	}
	last := core.EntryID{Term: core.Term(meta.Term), Index: core.Index(meta.Index)}
	now := uint64(time.Now().UnixNano() / int64(cmp.Or(c.Tick, tickDefault)))
	err = server.Import(c.Dir, c.Cluster, core.Member{ID: c.ID, Address: address}, last, now, &sized{content, meta.Size})
	if err != nil {
		return nil, fmt.Errorf("hashicorp: import snapshot %s: %w", meta.ID, err)
	}
	return meta, nil
}

// sized fails at the end of a stream that does not have the expected size.
type sized struct {
	io.Reader
	left int64
}

// Read implements io.Reader.
func (s *sized) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	s.left -= int64(n)
	if err == io.EOF && s.left != 0 {
		err = errors.New("its size differs from that in its metadata")
	}
	return n, err
}
