package server

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server/internal/transport"
)

// An empty data directory means either a first start or lost data, and the replica itself cannot tell which. Its peers
// can: they remember the directory ID (wal.Life) of every member. Any replica stops if a peer knows it with another
// directory, and an empty one never takes silence for permission:
//
//   - A founder neither votes nor campaigns until every other founder has accepted it, and has thereby recorded its directory.
//     Otherwise founders 2 and 3 could lose their disks while 1 is down, and elect one of themselves with an empty log. With this
//     rule, a second founding needs the loss of every founder's disk.
//   - A founder that a leader or a candidate with entries has reached waits only for foundingGrace. The cluster exists, and that
//     peer has accepted the founder's directory. Without this exception, a founder that was cut off during the founding would
//     never help to replace one that has died since.
//   - A replica without the list of founders has no one to ask. While it is empty, it votes only for an empty log, as a founder
//     without the list has to. A member that has joined is promoted with a log, so a request for any other vote suggests that it
//     has lost its disk, and with it entries that the candidate may lack.
//
// The founding configuration is not in the log. A founder that starts without it votes and takes entries like a replica that joins,
// but would never learn the members, and so never campaign. A leader that has met one appends the configuration to the log.

const (
	// foundingGrace is how long a founder tries the others before it reports those that do not answer, or proceeds without them if
	// it is vouched for.
	foundingGrace = 2 * time.Second
	// soleFounderWait is how long the only founder waits for members of an earlier cluster to dial it.
	soleFounderWait = transport.RedialUnreachableMax + 150*time.Millisecond
)

// founding tracks which peers a founder with an empty directory waits for, and whether a peer lacks the list of founders. Until
// begin, it waits for none.
type founding struct {
	logger   *slog.Logger
	unlisted atomic.Bool // an admitted founder has started without the list

	// Only the loop uses these three.
	withheldVote bool // see noteWithheldVote
	vouched      bool // a peer has shown that the cluster exists, or the caller of Start rules out a second founding
	reported     int  // the number of silent founders in the latest warning

	mu      sync.Mutex
	untried map[core.ReplicaID]bool // no connection attempt has finished yet
	silent  map[core.ReplicaID]bool // they have not accepted this replica yet
}

func (f *founding) begin(self core.ReplicaID, founders *core.Configuration) {
	f.untried, f.silent = map[core.ReplicaID]bool{}, map[core.ReplicaID]bool{}
	for _, id := range founders.Voters {
		if id != self && founders.Member(id).Address != "" {
			f.untried[id], f.silent[id] = true, true
		}
	}
}

func (f *founding) tried(id core.ReplicaID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.untried, id)
}

func (f *founding) welcomedBy(id core.ReplicaID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.silent, id)
}

// over reports whether the replica may vote and serve at this uptime.
func (f *founding) over(uptime time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.silent) == 0 || (f.vouched && len(f.untried) == 0 && uptime >= foundingGrace)
}

// noteMessage examines a message that the replica drops because it is still waiting.
func (f *founding) noteMessage(m *core.Message) {
	// The sender has accepted this replica, even if it runs at an address that this one cannot dial.
	f.welcomedBy(m.From)
	if m.Kind == core.KindAppendEntries || m.Kind == core.KindInstallSnapshot || isCandidateWithEntries(m) {
		f.vouched = true
	}
}

func isCandidateWithEntries(m *core.Message) bool {
	return m.Kind == core.KindRequestVote && m.RequestVote.Last.Index > 0
}

// noteWithheldVote reports, once, that a blank replica has ignored a candidate.
func (f *founding) noteWithheldVote(candidate core.ReplicaID) {
	if f.withheldVote {
		return
	}
	f.withheldVote = true
	f.logger.Warn("this replica is empty and has no list of founders, so it may have lost its disk, and does not vote until a "+
		"leader has reached it. Start the other voters. If it has lost its disk, replace it by one with a new id", "candidate", candidate)
}

// maybeReport says for which founders the replica waits, once they have had time to answer, and again when one of them has.
func (f *founding) maybeReport(uptime time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.vouched || uptime < foundingGrace || len(f.silent) == 0 || len(f.silent) == f.reported {
		return
	}
	f.reported = len(f.silent)
	f.logger.Warn("the data directory is empty, so this replica waits until all founders "+
		"have accepted it; start them. If the cluster has run before, this replica has lost its disk: replace it by one with a new "+
		"id. If it has never run, and a founder cannot start or was refused, begin again: stop all founders, delete all their "+
		"directories, and list only those that can start", "waiting_for", slices.Sorted(maps.Keys(f.silent)))
}

// awaitEarlierCluster delays the only founder, which has no peer to ask. Requests wait meanwhile.
func awaitEarlierCluster(founders *core.Configuration, closed <-chan struct{}) {
	if len(founders.Voters) != 1 || len(founders.Members) == 0 {
		return
	}
	wait := time.NewTimer(soleFounderWait)
	defer wait.Stop()
	select {
	case <-wait.C:
	case <-closed:
	}
}
