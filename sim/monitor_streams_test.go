package sim

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A leader may give up a transfer if it has the next entry that the peer needs, or had it after the previous turn.
func TestTransferMayEndIfThePeerCanContinueWithEntries(t *testing.T) {
	const snapshotIndex, peerMatch = 80, 49
	for _, c := range []struct {
		name                string
		firstStoredPrevious core.Index
		firstStored         core.Index
		want                string // the violated property, if any
	}{
		{"the leader has the entry", 50, 50, ""},
		{"the leader has lost the entry in this turn", 50, 51, ""},
		{"the leader lacks the entry", 51, 51, propertySnapshotProgress.Name},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, _ := quietWorld(t, 1, nil)
			leader := &w.hosts[w.leader()]
			peer := core.Progress{ID: leader.id%3 + 1, State: core.ProgressProbe, Match: peerMatch}

			transfers := snapshotTransferCheck{host: leader}
			transfers.enterTerm(1)
			transfers.peers[peer.ID-1] = peerTransfer{inProgress: true, snapshot: core.EntryID{Term: 1, Index: snapshotIndex}}
			transfers.previous = leaderTurn{snapshot: snapshotIndex, firstStored: c.firstStoredPrevious}
			transfers.checkEndHasCause(&peer, &leaderTurn{snapshot: snapshotIndex, firstStored: c.firstStored})

			got := ""
			if w.failure != nil {
				got = w.failure.Property
			}
			if got != c.want {
				t.Errorf("the end of the transfer violates %q, want %q", got, c.want)
			}
		})
	}
}

// An older snapshot that has lost its receiver may displace the latest one for the rest of that tick, and no longer.
func TestOlderSnapshotCountsAsKeptUntilTheNextTick(t *testing.T) {
	w, _ := quietWorld(t, 1, nil)
	leader := &w.hosts[w.leader()]
	status := leader.replica.Core().Status()
	latest := status.Snapshot.Index
	turnWithNewSnapshot := leaderTurn{snapshot: latest + 1}

	transfers := snapshotTransferCheck{host: leader}
	transfers.enterTerm(status.Term)
	transfers.previous.mayKeepOlder = true

	transfers.afterTurn(status.Term) // no peer is receiving a snapshot
	if !transfers.displacedByNewSnapshot(latest, &turnWithNewSnapshot) {
		t.Error("the older snapshot is forgotten within the same tick")
	}

	leader.clock.Delivered++
	transfers.afterTurn(status.Term)
	if transfers.displacedByNewSnapshot(latest, &turnWithNewSnapshot) {
		t.Error("the older snapshot still counts in the next tick")
	}
}
