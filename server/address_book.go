package server

import (
	"maps"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

// Addresses are part of the membership, and changing that takes a quorum, which replicas that have all moved cannot
// form. So a link also tries addresses from outside the log. That is safe because the handshake verifies who answers.
// Once there is a leader, each replica that has moved updates its own address in the membership.

// addressBook holds peer addresses that may be newer than the membership's.
type addressBook struct {
	dialsTCP bool // Config.Dial is the default; never changes

	mu        sync.Mutex
	given     map[core.ReplicaID]string // by this replica's operator
	announced map[core.ReplicaID]string // by the replica itself, which has moved there; this replica's is included
	reported  map[core.ReplicaID]string // by a third replica
}

func (b *addressBook) init(founders []core.Member, dialsTCP bool) {
	b.dialsTCP = dialsTCP
	b.given, b.announced, b.reported = map[core.ReplicaID]string{}, map[core.ReplicaID]string{}, map[core.ReplicaID]string{}
	for _, m := range founders {
		b.given[m.ID] = peerAddress(m.Address)
	}
}

// candidates returns the addresses at which a member may be, the most likely one first.
func (b *addressBook) candidates(id core.ReplicaID, configured string) (all []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, a := range []string{b.announced[id], configured, b.given[id], b.reported[id]} {
		if a != "" && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

func (b *addressBook) announcedBy(id core.ReplicaID) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.announced[id]
}

func (b *addressBook) givenFor(id core.ReplicaID) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.given[id]
}

// give records an address from this replica's operator.
func (b *addressBook) give(id core.ReplicaID, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.given[id] = peerAddress(address)
}

// announceOwn has the introductions carry this replica's new address. It must precede any concurrent use.
func (b *addressBook) announceOwn(self core.ReplicaID, address string) {
	b.announced[self] = peerAddress(address)
}

// movesMax bounds the moves in an introduction, so that it stays within the transport's bound.
const movesMax = 24

// moves returns the announced addresses, for an introduction.
func (b *addressBook) moves(self core.ReplicaID) map[core.ReplicaID]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	moves := map[core.ReplicaID]string{}
	for _, id := range slices.Sorted(maps.Keys(b.announced)) {
		if id == self || len(moves) < movesMax {
			moves[id] = b.announced[id]
		}
	}
	return moves
}

// learn records the moves of members that a peer's introduction lists.
func (b *addressBook) learn(from, self core.ReplicaID, moves map[core.ReplicaID]string, members *membership) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.announced, from)
	for id, a := range moves {
		switch {
		case id == self || !members.has(id) || len(a) > confchange.AddressBytesMax:
		case id == from:
			b.announced[id] = a
		default:
			b.reported[id] = a
		}
	}
}

// learnLeader records where a peer finds the leader. If the leader moved while this replica was down, and this replica
// has moved too, neither has the other's address.
func (b *addressBook) learnLeader(id core.ReplicaID, at string, members *membership) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if members.has(id) && at != "" && len(at) <= confchange.AddressBytesMax && at != peerAddress(members.latest.Member(id).Address) {
		b.reported[id] = at
	}
}

// prune forgets what the committed membership has made obsolete.
func (b *addressBook) prune(members *membership) {
	b.mu.Lock()
	defer b.mu.Unlock()
	obsolete := func(id core.ReplicaID, a string) bool {
		return members.retired(id) || a == peerAddress(members.committed.Member(id).Address)
	}
	maps.DeleteFunc(b.announced, obsolete)
	maps.DeleteFunc(b.reported, obsolete)
}

// checkChange validates the addresses that a change sets in c.
func (b *addressBook) checkChange(c *core.Configuration, change *core.Change) error {
	return membercheck.Change(c, change, b.dialsTCP, b.announcedBy)
}
