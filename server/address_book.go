package server

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/address"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

// Addresses are part of the membership, and changing that takes a quorum, which replicas that have all moved cannot
// form. So a link also tries addresses from outside the log. That is safe because the handshake verifies who answers.
// Once there is a leader, each replica that has moved updates its own address in the membership.

// addressBook holds peer addresses that may be newer than the membership's.
type addressBook struct {
	mu        sync.Mutex
	given     map[core.ReplicaID]string // by this replica's operator
	announced map[core.ReplicaID]string // by the replica itself, which has moved there; this replica's is included
	reported  map[core.ReplicaID]string // by a third replica
}

func (b *addressBook) init(founders []core.Member) {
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

// Locate gives this replica a peer address at which to look for a member that is not at its address in the membership.
// The addresses in Config.Founding are used in the same way. Locate is needed only if so many replicas have moved at
// once that no leader can be elected. It changes nothing in the cluster, and lasts until the replica stops.
func (s *Server) Locate(id core.ReplicaID, address string) {
	if !s.membership.Load().has(id) {
		return
	}
	s.addresses.mu.Lock()
	defer s.addresses.mu.Unlock()
	s.addresses.given[id] = peerAddress(address)
}

// Address returns the address that this replica was started with; see Config.Address. moving reports that the
// membership does not have it yet.
func (s *Server) Address() (address string, moving bool) { return s.config.Address, s.moving.Load() }

// noteOwnAddress compares Config.Address with that of the previous start, and reports whether the replica has moved.
// An unchanged setting never overrides the membership, which an operator may have updated.
func (s *Server) noteOwnAddress(members *core.Configuration) (moved bool, err error) {
	own, before := s.config.Address, s.dir.Identity().Address
	if founders := s.storage.Founding(); before == "" {
		before = founders.Member(s.config.ID).Address
	}
	switch {
	case own == "" || own == before:
		return false, nil
	case address.IsWildcard(peerAddress(own)),
		membercheck.Address(core.Member{ID: s.config.ID, Address: own}, nil, s.dialsTCP) != nil:
		s.logger.Warn("ignoring this replica's new address, which others cannot dial", "address", own)
		return false, nil
	}
	if check := s.config.env.CheckMove; check != nil {
		if err := check(members); err != nil {
			s.logger.Error("ignoring this replica's new address; correct it and restart", "address", own, "error", err)
			return false, nil
		}
	}
	return true, s.announceMove()
}

// announceMove has the introductions carry this replica's address, until the membership has it.
func (s *Server) announceMove() error {
	s.addresses.announced[s.config.ID] = peerAddress(s.config.Address)
	// The move may be committed just before a crash. If the replica then returns to its old address, that is a move too.
	return s.dir.Update(func(i *datadir.Identity) { i.Address = addressUnsettled })
}

// addressUnsettled is Identity.Address during a move. It equals no Config.Address that a replica can move to.
const addressUnsettled = "\x00"

// moveRetry is the interval between attempts to update this replica's address.
const moveRetry = 200 * time.Millisecond

// move updates this replica's address in the membership.
func (s *Server) move() {
	defer s.moving.Store(false)
	id, own := s.config.ID, s.config.Address
	for s.context.Err() == nil && !s.membership.Load().retired(id) {
		// After the barrier the local membership is current, and not one that a later move has replaced.
		if s.Barrier(s.context) == nil {
			m := s.membership.Load()
			if m.latest.Member(id).Address == own && m.committed.Member(id).Address == own &&
				s.dir.Update(func(i *datadir.Identity) { i.Address = own }) == nil {
				s.logger.Info("the membership has this replica's address", "address", own)
				return
			}
			update := core.Operation{Kind: confchange.Update, ID: id, Address: own, Priority: m.latest.Member(id).Priority}
			if _, err := s.SubmitChange(s.context, core.Change{Operations: []core.Operation{update}}); err != nil {
				s.logger.Debug("cannot update this replica's address yet", "error", err)
			}
		}
		sleep(s.context, moveRetry)
	}
}
