// Package membercheck checks the members that an operator gives, in the settings or in a change, against each other and
// against the membership.
package membercheck

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/internal/host/address"
)

// ErrAddress is server.ErrAddress.
var ErrAddress = errors.New("server: invalid member address")

// PeerAddress returns the part of a member's address that peers dial.
func PeerAddress(address string) string {
	peers, _, _ := strings.Cut(address, " ")
	return peers
}

// Address validates the address of m beside those of the other members. Unless tcp is set, addresses need not be
// HOST:PORT.
func Address(m core.Member, members []core.Member, tcp bool) error {
	own := PeerAddress(m.Address)
	if own == "" {
		return nil
	}
	if strings.ContainsFunc(own, unicode.IsControl) {
		return fmt.Errorf("%w: %q contains control characters", ErrAddress, own)
	}
	if err := address.CheckSyntax(own); err != nil && tcp {
		return fmt.Errorf("%w: replica %d: %w", ErrAddress, m.ID, err)
	}
	// A wildcard leads every replica to its own machine, which works only if they all share one.
	remote := func(a string) bool { return a != "" && !address.IsLoopback(a) && !address.IsWildcard(a) }
	for _, other := range members {
		switch theirs := PeerAddress(other.Address); {
		case other.ID == m.ID:
		case address.Same(own, theirs):
			return fmt.Errorf("%w: replicas %d and %d would both have %q; give each its own, or remove the old one first",
				ErrAddress, other.ID, m.ID, own)
		case address.IsWildcard(own) && remote(theirs):
			return fmt.Errorf("%w: replica %d: %w", ErrAddress, m.ID, address.Check(own))
		case address.IsWildcard(theirs) && remote(own) && !slices.ContainsFunc(members, func(o core.Member) bool {
			return o.ID == m.ID
		}):
			return fmt.Errorf("%w: first update replica %d: %w", ErrAddress, other.ID, address.Check(theirs))
		}
	}
	return nil
}

// Founders validates the addresses of a new cluster. Nothing dials a sole founder, so its address may be anything.
func Founders(founders []core.Member, tcp bool) error {
	for _, m := range founders {
		if err := Address(m, founders, tcp); err != nil && len(founders) > 1 {
			return err
		}
	}
	return nil
}

// Failover refuses a founder without an address if only one of at least three founders has one. The others could talk only to that
// one, so the cluster would work until it fails.
func Failover(self core.ReplicaID, founders []core.Member) error {
	var reachable []core.ReplicaID
	for _, m := range founders {
		if PeerAddress(m.Address) != "" {
			reachable = append(reachable, m.ID)
		}
	}
	if len(founders) < 3 || len(reachable) != 1 || reachable[0] == self {
		return nil
	}
	return fmt.Errorf("%w: only founder %d has an address, so the others could not replace it; give every founder its address",
		ErrAddress, reachable[0])
}

// Change validates the addresses that a change sets in c. announcedBy returns where a member says it has moved to.
func Change(c *core.Configuration, change *core.Change, tcp bool, announcedBy func(core.ReplicaID) string) error {
	members := slices.Clone(c.Members)
	var changed []core.Member
	for _, op := range change.Operations {
		m := core.Member{ID: op.ID, Address: op.Address}
		at := slices.IndexFunc(members, func(m core.Member) bool { return m.ID == op.ID })
		switch op.Kind {
		case confchange.Remove:
			if at >= 0 {
				members = slices.Delete(members, at, at+1)
			}
		case confchange.AddLearner, confchange.AddVoter:
			if !c.Has(op.ID) && !c.Retired(op.ID) { // otherwise the core refuses the ID
				changed = append(changed, m)
			}
		case confchange.Update:
			if at >= 0 {
				members[at] = m
			}
			// A replica that has moved may be at the former address of another one that has moved too.
			own := PeerAddress(op.Address)
			if c.Has(op.ID) && own != PeerAddress(c.Member(op.ID).Address) && own != announcedBy(op.ID) {
				changed = append(changed, m)
			}
		}
	}
	for _, m := range changed {
		if len(m.Address) > confchange.AddressBytesMax {
			continue // the core refuses it
		}
		if err := Address(m, members, tcp); err != nil {
			return err
		}
		members = append(members, m)
	}
	return nil
}
